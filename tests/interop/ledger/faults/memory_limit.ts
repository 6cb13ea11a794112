/**
 * The process reaches `limits.memory`. First a careless client fills a channel in memory, and the
 * other clients must still be served. Then the broker starts under a limit that is too low for any
 * work, and refuses every publish. Nothing may be dropped in either case.
 */
import assert from "node:assert/strict";
import type { Fault } from "../plan.ts";
import { type Run, STANDSTILL_MS } from "../run.ts";
import { visitor } from "./ballast.ts";

const MIB = 1024 * 1024;
/** The room that the limit leaves above the memory of the running broker. */
const ROOM_MIB = 110;
const PAYLOAD = new Uint8Array(60_000).fill(1);
/** Near the limit each connection is read slowly, so several connections save time. */
const CARELESS_CLIENTS = 8;

async function restartWith(run: Run, keys: Record<string, unknown>): Promise<void> {
  await run.stop();
  for (const [key, value] of Object.entries(keys)) run.set(key, value);
  await run.start();
}

async function fillMemory(run: Run, clientId: string, limit: number): Promise<void> {
  using client = await visitor(run, clientId);
  let bytes = 0;
  do {
    assert.ok((bytes += PAYLOAD.length) < limit, "the broker never refuses a record");
    await client.publish({ topic: "in-memory/x", payload: PAYLOAD, qos: 1 });
  } while ((await client.expect("puback", STANDSTILL_MS)).reasonCode < 0x80);
}

export const memoryLimit: Fault = {
  name: "low memory",
  async strike(run) {
    const { ledger } = run;
    const limitMib = Math.ceil(run.broker.residentBytes() / MIB) + ROOM_MIB;
    const keys = {
      "broker.limits.memory": `${limitMib}MiB`,
      "broker.storage.providers.ram": { type: "memory", snapshot_dir: "none" },
      "channels.in-memory": { type: "append", storage: "ram" },
    };
    await restartWith(run, keys);
    ledger.step(`careless clients fill ${limitMib} MiB`);
    ledger.refusing = true;
    const careless = Array.from(
      { length: CARELESS_CLIENTS },
      (_, n) => fillMemory(run, `careless-${n}`, limitMib * MIB),
    );
    await Promise.all([run.traffic(40), ...careless]);
    const first = ledger.nextId;
    await run.traffic(60);
    const refused = ledger.messages.find(({ id, state, stream }) =>
      id >= first && state === "refused" && !stream.forbidden
    );
    if (refused) ledger.fail("a careless client has stopped another client", refused);

    ledger.step("the limit is too low for any work");
    await restartWith(run, { "broker.limits.memory": "32MiB" });
    const firstWithoutRoom = ledger.nextId;
    await run.traffic(40);
    // Another broker acknowledges the messages of a bridged stream.
    const accepted = ledger.messages.find(({ id, state, stream }) =>
      id >= firstWithoutRoom && state === "acknowledged" && !stream.bridged &&
      ["append", "latest", "queue"].includes(stream.area.kind)
    );
    if (accepted) ledger.fail("a channel accepted a message above the memory limit", accepted);
    await restartWith(run, Object.fromEntries(Object.keys(keys).map((key) => [key, undefined])));
  },
};
