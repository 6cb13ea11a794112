import assert from "node:assert/strict";
import { Machine } from "../../packaging/setup/machine.ts";
import { playMove } from "../../packaging/setup/move_story.ts";
import { reboot } from "./mosquitto.ts";
import { eventually } from "./site.ts";

const PHONE = `Deno.serve({ hostname: "127.0.0.1", port: 8099 }, async (request) => {
  Deno.writeTextFileSync("/var/log/phone", await request.text() + "\\n", { append: true });
  return new Response();
});`;

Deno.test("a site moves from mosquitto with one command, and goes back", async (t) => {
  await using machine = await Machine.boot();
  await machine.run(`setsid "$1" eval "$2" >/dev/null 2>&1 &`, Deno.execPath(), PHONE);
  await playMove(t, {
    address: "192.0.2.7",
    phoneUrl: "http://127.0.0.1:8099/alerts",
    run: (script) => machine.run(script),
    until: (script) => eventually(machine, script),
    // The machine has the unpacked archive from its start.
    install: () => Promise.resolve(),
    async setup(flags) {
      const { code, said } = await machine.setup(...flags.split(" "));
      assert.equal(code, 0, said);
      return said;
    },
    reboot: () => reboot(machine),
  });
});
