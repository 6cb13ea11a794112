import assert from "node:assert/strict";
import { Presence } from "../../../src/broker/presence/presence.ts";
import { type PresenceReport, timeOf } from "../../../src/broker/presence/reports.ts";
import { fromMilliseconds } from "../../../src/platform/time/clock.ts";

Deno.test("a client's old connection is not dated to end after its new one began", () => {
  // The clock moves whenever it is read.
  let now = 1_000_000;
  const clock = { wall: () => fromMilliseconds(now++), monotonic: () => 0 };
  const presence = new Presence({ clock } as never, {} as never, { node: "n" } as never, () => "");
  const reports: PresenceReport[] = [];
  presence.writer.report = (record, report) => void reports.push(record.newest = report);
  presence.writer.changed = presence.offline.add = () => {};
  const connection = () => ({ address: "", listener: "", traffic: () => ({ seconds: 5 }) });
  const session = { clientId: "a", user: "", lifetime: {}, link: connection() };
  presence.mqttConnected(session as never, connection() as never);
  presence.mqttConnected(session as never, connection() as never);
  now += 60_000;
  // The third connection began while presence was switched off.
  presence.switchOn([session as never], []);
  const times = reports.map(timeOf);
  assert.equal(times.length, 5);
  assert.deepEqual(times, times.toSorted((a, b) => a - b));
});
