/**
 * A stop number is a number with a name, which a clean stop leaves for the next start. It is true only until a
 * broker runs on the data again.
 *
 * So it is stored as the position of a session that has ended, which every start deletes
 * before it accepts a client. A position must lie within its log, which is empty here, so the number
 * is part of the reader's name.
 */
import { endsWithin } from "../../../platform/async/waiting.ts";
import { errorText } from "../../../platform/log/log.ts";
import { type Position, type Provider, sessionReader } from "../../contract.ts";
import { FIRST_OFFSET } from "../../record.ts";
import { textChecksum } from "../../hashes/fnv.ts";

export const STOP_NUMBERS = "$saguin/stop-marks";

/** The stop number which says that all in-flight rows of the MQTT sessions are stored. */
export const ALL_ROWS_STORED = "mqtt/epoch";

/** A stop has to wait for every queued write, even if each of them fails. */
export const NUMBERS_AT_ONCE = 250;

const PREFIX = sessionReader("$stop ");

/** Waits for `ms` at most. Returns why the numbers are not all stored, or undefined. */
export function leaveStopNumbers(
  provider: Provider,
  numbers: ReadonlyMap<string, number>,
  ms: number,
): Promise<string | undefined> {
  return endsWithin(provider.writeStopNumbers?.(numbers), ms)
    .then((ended) => ended ? undefined : `no answer within ${ms / 1_000} s`, errorText);
}

export function stopNumberPosition(name: string, value: number): Position {
  const text = `${value} ${name}`;
  return {
    reader: `${PREFIX}${textChecksum(text)} ${text}`,
    offset: FIRST_OFFSET,
    expiry: 0,
    lastSeen: 0n,
  };
}

/** Returns undefined for any other position, and for a garbled one. */
export function stopNumberOf({ reader }: Position): [name: string, value: number] | undefined {
  if (!reader.startsWith(PREFIX)) return undefined;
  const [, value, ...words] = reader.slice(PREFIX.length).split(" ");
  const named: [string, number] = [words.join(" "), Number(value)];
  return stopNumberPosition(...named).reader === reader ? named : undefined;
}
