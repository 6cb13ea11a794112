/** After which pause a device is silent. */
import assert from "node:assert/strict";
import { silentAfterMs } from "../../../src/operations/devices/silence.ts";

const [MINUTE, HOUR] = [60_000, 3_600_000];
const even = (i: number) => 5 * i * MINUTE;
const uneven = (i: number) => (40 * i + (i * i * 7) % 37) * MINUTE;

for (
  const [device, name, timeOf, valueOf, expected] of [
    ["a thermometer with a timer", "temperature", even, (i) => 20 + i / 10, 25 * MINUTE],
    ["a plug that repeats 0 W", "power", even, (i) => i < 30 ? 90 : 0, 25 * MINUTE],
    ["a door with a heartbeat", "contact", even, () => true, 25 * MINUTE],
    ["a thermometer that reports changes", "temperature", uneven, (i) => i / 10, 25 * HOUR],
    ["a door that reports changes", "contact", uneven, (i) => i % 2 === 0, Infinity],
    ["a lamp on a timer", "state", even, (i) => i % 2 ? "ON" : "OFF", Infinity],
    ["a plug that says once that it stopped", "power", even, (i) => i < 39 ? 90 + i : 0, Infinity],
    ["a blind that has moved once", "position", (i) => i * 1_200, (i) => 20 + i, Infinity],
    ["a dimmer", "brightness", uneven, (i) => 10 + i, Infinity],
    ["a thermostat's setting", "target_temperature", uneven, (i) => 17 + i % 3, Infinity],
  ] as const
) {
  Deno.test(`${device} ${expected < Infinity ? "falls" : "is never"} silent`, () => {
    const readings = Array.from({ length: 40 }, (_, i) => [timeOf(i), valueOf(i)] as const);
    assert.equal(silentAfterMs(name, readings, readings.map(([at]) => at)), expected);
  });
}
