/** A provider with an indexed log, a table with three rollups, a session and AMQP queues. */
import { KeptRollup } from "../../../src/ingest/rollups/rollup.ts";
import { BROADCAST_LOG, type Provider } from "../../../src/storage/contract.ts";
import type { IngestTable } from "../../../src/storage/contract/ingest.ts";
import { fillAmqp } from "../../interop/postgresql/support/twins.ts";
import { appended, message, submit } from "../conformance/subject.ts";
import { session } from "../snapshot/fixture.ts";
import { rowOf } from "../sqlite/support/ingest.ts";

const FIRST_READING = Date.UTC(2026, 0, 1);
const APART_MS = 600_000;

const ROLLUP = { every: "1h", timeZone: "UTC", time: "ts", retentionPeriodMs: undefined };

/** The index has all columns of the two rollups by `ts`, and not those of the third. */
const READINGS: IngestTable = {
  name: "readings",
  columns: new Map([["device", "TEXT"], ["ts", "TIMESTAMP"], ["value", "REAL"], ["volts", "REAL"]]),
  index: [["device", "ts", "value"]],
  rollups: [
    { ...ROLLUP, name: "hourly", by: ["device"], values: ["value"] },
    { ...ROLLUP, name: "daily", every: "1d", timeZone: "Europe/Berlin", by: [], values: ["value"] },
    {
      ...ROLLUP,
      name: "received",
      time: "_received_at",
      by: ["device"],
      values: ["volts", "value"],
    },
  ],
};

export const SITE = { amqp: true, ingest: [READINGS] };

export async function fillSite(provider: Provider): Promise<void> {
  const events = provider.append("events");
  const records = Array.from({ length: 4_200 }, (_, i) => message(`t/${i % 7}`, "x"));
  await submit(provider, records.map((each) => appended(events, each)));
  await submit(provider, [appended(provider.append(BROADCAST_LOG), message("t", "x"))]);
  await provider.sessions().begin(session("c"), 1, "answering", []);
  const readings = Array.from({ length: 300 }, (_, i) => {
    const ts = FIRST_READING + i * APART_MS;
    const reading = { ts, device: [null, "", "a"][i % 3], value: i, volts: i % 2 ? 3 : "low" };
    return rowOf(provider, JSON.stringify(reading), { topic: "t", at: ts });
  });
  await submit(provider, readings);
  for (const rollup of READINGS.rollups!) {
    await new KeptRollup(rollup, READINGS, ["t"], provider.ingest()).catchUp(() => {});
  }
  await fillAmqp(provider);
}
