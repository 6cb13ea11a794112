/** The example of the manual's page on presence, typed as it stands there. */
import assert from "node:assert/strict";
import { example } from "../manual/pages.ts";
import { BrokerProcess } from "../support/broker_process.ts";
import { freePort } from "../support/ports.ts";
import { quickstart, run } from "./quickstart.ts";
import { matches, readTour } from "./tour.ts";

const PAGE = "rfcs/manual/presence.md";

Deno.test("the first example of presence.md prints what it says", async () => {
  const switchedOn = example(PAGE, "Presence", "yaml");
  await using broker = await BrokerProcess.start((place) =>
    quickstart(place, freePort()).replace(/^broker:\n/m, switchedOn)
  );
  const steps = readTour(PAGE, "```console\n" + example(PAGE, "Presence", "console") + "```");
  assert.equal(steps.length, 4);
  for (const step of steps) {
    assert.ok("command" in step);
    const options = { cwd: broker.directory, port: broker.port, timeoutMs: 120_000 };
    const { code, stdout, stderr } = await run("bash", ["-c", step.command], options);
    const printed = stdout.split("\n").slice(0, -1);
    assert.ok(code === 0 && matches(printed, step.expected), `${step.command}\n${stdout}${stderr}`);
  }
});
