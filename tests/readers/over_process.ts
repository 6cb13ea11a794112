/** Plays histories against the executable, with sockets and SIGKILL. They do not shrink. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { SpawnedBroker } from "../model/spawned_broker.ts";
import { runToEnd } from "../support/broker_process.ts";
import { CAMPAIGN } from "../support/campaign.ts";
import { type History, historyText, readers, steps } from "./histories.ts";
import { OPTIONS, Play } from "./play.ts";

/** A start is dear, so a history has many readers, and a kill only between two of its parts. */
async function draw(seed: number, start: History["start"], parts: number): Promise<History> {
  const part = fc.array(steps.filter((step) => step.do !== "kill"), {
    minLength: 50,
    maxLength: 50,
  });
  return {
    start,
    readers: await fc.sample(fc.noBias(readers), { seed, numRuns: 12 }),
    steps: (await fc.sample(fc.noBias(part), { seed, numRuns: parts }))
      .flatMap((steps) => [{ do: "kill" as const, turns: 2, downSeconds: 0 }, ...steps]).slice(1),
  };
}

/** Plays a history on each of the two channels, and checks the storage after a last kill. */
export async function playOverProcess(
  seed: number,
  postgresql?: { url: string; schema: string },
): Promise<void> {
  const options = postgresql &&
    { url: postgresql.url, providerKeys: `schema: ${postgresql.schema}` };
  await using spawned = await SpawnedBroker.open("sqlite", { ...OPTIONS, ...options });
  const [floor, tail] = CAMPAIGN === 1 ? [2, 1] : [3, 3];
  for (const history of [await draw(seed, "floor", floor), await draw(~seed, "tail", tail)]) {
    const play = new Play(spawned, history);
    const violation = await play.run();
    if (violation !== undefined) {
      assert.fail(`SAGUIN_SEED=${seed}: ${violation.message}\n${historyText(history)}`);
    }
    assert.ok(play.demanded.includes("twin"), "no message was compared");
  }
  const { broker } = spawned;
  await broker.kill();
  const storage = postgresql ? [postgresql.url, "--schema", postgresql.schema] : [broker.database];
  const { code, stdout, stderr } = await runToEnd(["--check-storage", ...storage]);
  assert.equal(code, 0, stdout + stderr);
}
