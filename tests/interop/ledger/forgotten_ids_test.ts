/**
 * The ledger balances although the broker has forgotten QoS 2 packet identifiers that its readers hold.
 * SAGUIN_SEED repeats a run, and a campaign plays fresh seeds.
 */
import assert from "node:assert/strict";
import { CAMPAIGN } from "../../support/campaign.ts";
import { seeded } from "../../support/random.ts";
import { serverOfFile } from "../postgresql/support/server.ts";
import { StrictReader } from "./clients/strict_reader.ts";
import { kill } from "./faults/kill.ts";
import { imitatedCut, restore } from "./faults/rollback.ts";
import { append } from "./features/append.ts";
import { holders, passBlock, readingsOfEachKind } from "./features/holders.ts";
import { topics } from "./features/topics.ts";
import type { Database, Fault, Feature } from "./plan.ts";
import { play } from "./play.ts";

const server = await serverOfFile();

async function balances(name: string, provider: Database, readers: Feature, faults: Fault[]) {
  for (let round = 0; round < CAMPAIGN; round++) {
    const { seed } = seeded(name);
    const features = [topics, append, readers];
    console.log(await play({ seed, provider, features, faults }, server));
  }
}

const lateRestore = restore({ offline: true, restart: true });

for (
  const [what, provider, faults] of [
    ["two power cuts", "sqlite", [imitatedCut, imitatedCut]],
    ["--restore", "sqlite", [restore()]],
    ["--restore of a backup without them, and a restart", "sqlite", [lateRestore]],
    ["the restore of a dump, and of one without them", "postgresql", [restore(), lateRestore]],
  ] as const
) {
  Deno.test(`D8.60 readers that hold identifiers get every message once after ${what}`, () =>
    balances(what, provider, holders, [...faults]));
}

/** The run leaves them alone, because any broker repeats the PUBREL whose PUBCOMP a cut link has lost. */
const strictReaders: Feature = {
  name: "strict readers",
  async start(run) {
    for (const reading of readingsOfEachKind(run, "strict")) {
      await run.connect(new StrictReader(run, reading));
    }
  },
};

const killAndPassBlock: Fault = {
  name: "kill, and more messages than a block has",
  async strike(run) {
    const readers = run.clients.filter((client) => client instanceof StrictReader);
    const before = readers.map(({ unknownPubrels }) => unknownPubrels);
    run.publishAtQos2(30);
    await kill.strike(run);
    await passBlock(run);
    if (run.ledger.violations.length > 0) return;
    for (const [i, { name, unknownPubrels }] of readers.entries()) {
      assert.ok(unknownPubrels > 0, `${name} never got an unknown PUBREL`);
      assert.ok(unknownPubrels - before[i] <= 2, `${name} disconnected more than twice`);
    }
  },
};

Deno.test("D8.63 readers that disconnect at an unknown PUBREL lose nothing in kills under load", () =>
  balances("strict readers", "sqlite", strictReaders, [killAndPassBlock, killAndPassBlock]));
