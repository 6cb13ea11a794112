/** The readers and workers of the manual, run as they are printed, and killed in their work. */
import assert from "node:assert/strict";
import { fill } from "../../bench/support/traffic.ts";
import { example, ROOT } from "../manual/pages.ts";
import { OperatedPlant } from "../operations/plant.ts";
import { until } from "../support/wait.ts";

const PAGE = "rfcs/manual/programs.md";
const CHANNELS = example(PAGE, "Readers and workers to copy", "yaml").replace(
  /^channels:|^ +/gm,
  "",
);
const WAIT_MS = 60_000;
const BATCH = 60;

const RUNNERS = [
  ["MQTT.js", "js", "node"],
  ["paho", "python", "/usr/bin/python3"],
  ["paho", "python", ROOT + ".interop/paho/bin/python"],
];

for (const [library, language, command] of RUNNERS) {
  for (const [role, prefix] of [["reader", "orders"], ["worker", "labels"]]) {
    Deno.test(`05 17.52 the ${role} in ${library} loses nothing (${command.replace(ROOT, "")})`, async () => {
      await using plant = await OperatedPlant.open({ channels: CHANNELS });
      const cwd = plant.broker.directory;
      const file = language === "js" ? "program.mjs" : "program.py";
      Deno.writeTextFileSync(`${cwd}/${file}`, example(PAGE, `A ${role} in ${library}`, language));
      Deno.symlinkSync(ROOT + ".interop/node_modules", `${cwd}/node_modules`);
      Deno.writeTextFileSync(`${cwd}/ledger`, "");
      assert.ok(new Deno.Command("mkfifo", { args: [`${cwd}/stuck`] }).outputSync().success);

      /** With `stuck`, a pipe that nobody reads, the work begins and never ends. */
      const start = (output: "ledger" | "stuck") => {
        Deno.symlinkSync(output, `${cwd}/next`);
        Deno.renameSync(`${cwd}/next`, `${cwd}/done.log`);
        const env = { MQTT_PORT: String(plant.port) };
        const child = new Deno.Command(command, { args: [file], cwd, env, stdin: "null" }).spawn();
        return {
          async [Symbol.asyncDispose]() {
            child.kill("SIGKILL");
            assert.equal((await child.status).signal, "SIGKILL");
          },
        };
      };
      const done = () => new Set(Deno.readTextFileSync(`${cwd}/ledger`).match(/^\S+/gm));
      const sent = async () => (await plant.read("overview")).totals.deliveries_sent;
      let published = 0;
      const publish = () =>
        fill(plant.port, published, published += BATCH, (i) => `${prefix}/${i}`);
      const allDone = () => until("all the work", () => done().size === published, WAIT_MS);

      await publish();
      {
        await using _ = start("stuck");
        await until("the first delivery", async () => await sent() > 0, WAIT_MS);
      }
      assert.equal(done().size, 0);
      for (let kill = 0; kill < 2; kill++) {
        await publish();
        const before = done().size;
        await using _ = start("ledger");
        await until("some work", () => done().size > before, WAIT_MS);
      }
      await using _ = start("ledger");
      await allDone();

      // The same process also outlives its broker.
      await publish();
      await plant.broker.kill();
      await plant.broker.startAgain();
      await publish();
      await allDone();
      assert.deepEqual(
        done(),
        new Set(Array.from({ length: published }, (_, i) => `${prefix}/${i}`)),
      );
      if (role === "worker") await plant.has("queues/labels?list=jobs", 0);
    });
  }
}
