/** The report of the extension `health`, in which a bridge tells its peer how its broker is doing. */
import { jsonIn } from "../../../storage/notes/kind.ts";
import { count, fields, text, where } from "../../../storage/notes/shapes.ts";

/** A report is JSON in a PUBLISH at QoS 0 on this topic. */
export const HEALTH_TOPIC = "$h";

const LARGEST_REPORT_BYTES = 512;
const LONGEST_VERSION = 64;

export interface HealthReport {
  readonly version: string;
  /** The records that wait to be sent, or 0 while the bridge keeps up. */
  readonly waiting: number;
  /** The age of the oldest of them in seconds. It is no time of day, because clocks differ. */
  readonly age: number;
  readonly problems: number;
  /** How often since the last report the peer has said that another connection took the session. */
  readonly takeovers: number;
}

const figure = where(count, (value) => value < 1e12);
const isReport = fields(
  { version: text },
  { waiting: figure, age: figure, problems: figure, takeovers: figure },
);

/** Leaves out the figures that are 0. */
export function encodeHealth(report: HealthReport): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(report, (_name, value) => value || undefined));
}

/** Returns undefined if the payload is no report. The fields of later releases are ignored. */
export function decodeHealth(payload: Uint8Array): HealthReport | undefined {
  const sent = payload.length <= LARGEST_REPORT_BYTES && jsonIn(payload);
  if (!isReport(sent)) return undefined;
  const { waiting = 0, age = 0, problems = 0, takeovers = 0 } = sent;
  return { version: sent.version.slice(0, LONGEST_VERSION), waiting, age, problems, takeovers };
}
