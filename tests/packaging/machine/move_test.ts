import { playMove } from "../setup/move_story.ts";
import { Gateway } from "./gateway.ts";
import { PHONE_URL } from "./machine.ts";

for (const download of ["archive", "package"]) {
  Deno.test(`the ${download} takes over from mosquitto with one command, and gives way again`, async (t) => {
    await using gateway = new Gateway(download);
    await gateway.boot({});
    await playMove(t, {
      address: "10.0.2.15",
      phoneUrl: PHONE_URL,
      run: (script) => gateway.run(script),
      until: (script) => gateway.until(script),
      install: () => gateway.install(),
      setup: (flags) => gateway.setup(flags),
      async reboot() {
        await gateway.shutDown();
        await gateway.boot({});
        // The machine takes commands before its last unit has started.
        await gateway.attempt("systemctl is-system-running --wait");
      },
    });
  });
}
