/**
 * What subscribers that read nothing, that are slow, or that are dead do to a publisher's PUBACK. Rounds
 * with and without them take turns, so that what else the machine does is in both; the best of each
 * counts. A whole run fails where they cost more than half again.
 *
 *   deno run -A bench/deaf_subscribers.ts [--smoke]
 */
import {
  burdened,
  CASES,
  type Latency,
  patientBroker,
  publish,
  subscriber,
} from "../tests/support/deaf_subscribers.ts";
import { WireClient } from "../tests/support/wire.ts";

const SMOKE = Deno.args.includes("--smoke");
const ROUNDS = SMOKE ? 1 : 5;
const PUBLISHES = SMOKE ? 500 : 10_000;
const RATIO = 1.5;
const NOISE_MS: Latency = { median: 1, p99: 10 };

console.log(
  "| Provider, topic | PUBACK | Alone, ms | Past them, ms | Ratio |\n|---|---|---|---|---|",
);
for (const [provider, level] of CASES) {
  await using broker = await patientBroker(provider);
  using publisher = await WireClient.connected(broker.port, { clientId: "publisher" });
  // The same is stored either way: a session that is away is owed it too.
  (await subscriber(broker.port, "away", `${level}/#`, 1, 600)).close();
  const alone: Latency[] = [];
  const past: Latency[] = [];
  for (let round = 1; round <= ROUNDS; round++) {
    alone.push(await publish(publisher, `${level}/x`, PUBLISHES));
    const subscribers = await burdened(broker.port, `${level}/#`, round);
    past.push(await publish(publisher, `${level}/x`, PUBLISHES));
    for (const client of subscribers) client.close();
  }
  for (const figure of ["median", "p99"] as const) {
    const [one, other] = [alone, past].map((runs) => Math.min(...runs.map((run) => run[figure])));
    const cells = [one, other, other / one].map((value) => value.toFixed(2));
    console.log(`| ${provider}, ${level} | ${figure} | ${cells.join(" | ")} |`);
    if (!SMOKE && other > one * RATIO + NOISE_MS[figure]) Deno.exitCode = 1;
  }
}
