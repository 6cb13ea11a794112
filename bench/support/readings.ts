/** The readings of a plant, the same at every run: 200 devices in turn, three million in 30 days. */
import { Random } from "../../tests/support/random.ts";

export const DEVICES = 200;
export const FIRST_READING = Date.UTC(2026, 0, 1);
const APART_MS = 864;

export type Reading = { topic: string; at: number; payload: string };

export function* readings(): Generator<Reading, never> {
  const random = new Random(1);
  for (let i = 0;; i++) {
    const [device, at] = [i % DEVICES, FIRST_READING + i * APART_MS];
    const value = 20 + device % 50 + 5 * Math.sin(at / 86_400_000 * 2 * Math.PI) +
      random.fraction();
    const payload = `{"ts":${at},"value":${value.toFixed(2)},"unit":"C","quality":"good"}`;
    yield { topic: `plant/site-${device % 4}/device-${device}`, at, payload };
  }
}
