/** The checker follows the references from retained messages to their shared payloads. */
import assert from "node:assert/strict";
import { BROADCAST_LOG } from "../../../src/storage/contract.ts";
import { referenceOf, sharedPayloadOf } from "../../../src/storage/logs/shared_payload.ts";
import { openDatabase } from "../../support/database.ts";
import { appended, message, STORES, submit } from "../conformance/subject.ts";
import { writeSnapshots } from "../migrate/support.ts";
import { session } from "../snapshot/fixture.ts";
import { testProvider } from "../sqlite/support/provider.ts";
import { inDirectory } from "../../support/test_folder.ts";
import { check } from "./support.ts";

const COPY = message("firmware", "x", { onlyFor: "c", qos: 1 });
/** The record at offset 3 is deleted before the check. The record at offset 8 is in flight. */
const LOG = [
  sharedPayloadOf(COPY),
  message("t", "ordinary"),
  sharedPayloadOf(COPY),
  ...[1, 2, 3, 99, 3].map((offset) => referenceOf(COPY, offset)),
];
const SENT = { packetId: 1, offset: 8, qos: 1, state: "sent", group: "" } as const;

async function expectFindings(path: string, ...more: string[]): Promise<void> {
  const { findings } = await check(path);
  assert.deepEqual(findings.flatMap((says) => /has .*shared payload.*/.exec(says) ?? []), [
    "has references to records that are no shared payloads: 5 to 2",
    "has damaged references to shared payloads: at offset 7",
    ...more,
  ]);
}

Deno.test("D17.16 the checker finds wrong references to shared payloads in a database", () =>
  inDirectory(async (path) => {
    const { provider, stop } = testProvider(`${path}/a.db`);
    await provider.open(STORES);
    for (const each of LOG) {
      await submit(provider, [appended(provider.append(BROADCAST_LOG), each)]);
    }
    await provider.sessions().begin(session("c"), 1, "answering", []);
    await provider.sessions().change({ clientId: "c", put: [SENT], drop: [] }, "connected");
    await stop();
    const database = openDatabase(`${path}/a.db`);
    database.exec("DELETE FROM records WHERE offset = 3");
    database.close();
    await expectFindings(
      `${path}/a.db`,
      "has messages in flight without their shared payload: 8 to 3",
    );
  }));

Deno.test("D17.16 the checker finds wrong references to shared payloads in snapshots", () =>
  inDirectory(async (path) => {
    const records = LOG.map((message, n) => ({ offset: n + 1, message })).toSpliced(2, 1);
    const positions = [{ reader: "mqtt:c", offset: 1, expiry: 3_600, lastSeen: 0n }];
    const log = { name: BROADCAST_LOG, kind: "append", next: 9, floor: 1, records, positions };
    await writeSnapshots(path, {
      channels: [{ ...log, jobs: [], holds: [] }],
      sessions: [{ record: session("c"), cursor: 1, inFlight: [SENT] }],
      groups: [],
    });
    await expectFindings(path);
  }));
