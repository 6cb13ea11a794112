/**
 * An acknowledged message arrives, and a denied one does not, whatever features and faults meet.
 *
 * SAGUIN_SEED repeats runs (one seed, or several with commas). SAGUIN_LEDGER_MINUTES runs fresh seeds
 * for so long, and a campaign does that for twenty minutes.
 */
import assert from "node:assert/strict";
import { CAMPAIGN } from "../../support/campaign.ts";
import { serverOfFile } from "../postgresql/support/server.ts";
import { allHttpMeetings, allPairs, httpMeetingsOf, pairsOf } from "./coverage.ts";
import { gateway } from "./features/gateway.ts";
import { describePlan } from "./plan.ts";
import { play } from "./play.ts";
import { planOf } from "./short_plans.ts";

/** The first six once found the faults that their comments name. The others complete the coverage. */
const SEEDS = [
  1755, // A full disk loses acknowledged broadcasts.
  36, // The broker does not start again on a full disk.
  179, // QoS 2 records come twice after an orderly stop.
  282, // After a kill, packet identifiers collide and a QoS 2 message is lost.
  171, // A migration through snapshots loses sessions and what they were owed.
  21, // Broadcasts that are evicted at max_bytes are not counted.
  1885,
  353,
  2387,
  110979,
];
const MINUTES_IN_CI = 2;

const server = await serverOfFile();

function numberIn(variable: string, text: string): number {
  assert.match(text, /^\d+$/, `${variable} takes whole numbers`);
  return Number(text);
}

function title(seed: number): string {
  return `seed ${seed}: ${describePlan(planOf(seed))}`;
}

async function playSeed(seed: number): Promise<void> {
  console.log(await play(planOf(seed), server));
}

Deno.test("the fixed seeds bring every fault together with every feature and both databases", () => {
  const met = new Set(SEEDS.flatMap((seed) => pairsOf(planOf(seed))));
  assert.deepEqual(allPairs().filter((pair) => !met.has(pair)), [], "add a seed that has these");
  assert.ok(met.has("postgresql and takeover"), "add a seed that has the faults of a pair");
  assert.ok(met.has("ingest and outsider"), "add a seed in which another program opens the file");
});

Deno.test("the fixed seeds bring HTTP in and out under every fault, on both databases and with an ACL", () => {
  const met = new Set(SEEDS.flatMap((seed) => httpMeetingsOf(planOf(seed))));
  assert.deepEqual(allHttpMeetings().filter((each) => !met.has(each)), [], "add a seed with these");
  assert.ok(met.has("webhooks, postgresql and takeover"), "add a seed with HTTP and a pair");
});

Deno.test("the fixed seeds bring a gateway to both databases, and to a centre that is killed", () => {
  const met = new Set(SEEDS.flatMap((seed) => pairsOf(planOf(seed))));
  const plans = SEEDS.map((seed) => planOf(seed)).filter(({ features }) =>
    features.includes(gateway)
  );
  assert.equal(new Set(plans.map(({ provider }) => provider)).size, 2, "add a seed with a gateway");
  assert.ok(met.has("gateway and kill"), "add a seed that kills the centre of a gateway");
});

Deno.test("the fixed seeds bring waiting rows together with every fault that a table meets", () => {
  const met = new Set(SEEDS.flatMap((seed) => pairsOf(planOf(seed))));
  const wanted = allPairs().filter((pair) => pair.startsWith("ingest and "))
    .map((pair) => pair.replace("ingest", "waiting rows"));
  assert.deepEqual(wanted.filter((pair) => !met.has(pair)), [], "add a seed that has these");
});

const asked = Deno.env.get("SAGUIN_SEED")?.split(",").map((text) => numberIn("SAGUIN_SEED", text));
const minutes = numberIn(
  "SAGUIN_LEDGER_MINUTES",
  Deno.env.get("SAGUIN_LEDGER_MINUTES") ?? `${CAMPAIGN > 1 ? CAMPAIGN * MINUTES_IN_CI : 0}`,
);

if (asked === undefined && minutes > 0) {
  Deno.test(`the ledger balances for ${minutes} minutes of fresh seeds`, async (test) => {
    const end = performance.now() + minutes * 60_000;
    while (performance.now() < end) {
      const [seed] = crypto.getRandomValues(new Uint32Array(1));
      await test.step(title(seed), () => playSeed(seed));
    }
  });
} else {
  for (const seed of asked ?? SEEDS) {
    Deno.test(`the ledger balances with ${title(seed)}`, () => playSeed(seed));
  }
}
