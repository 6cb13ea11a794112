/** The report of the extension `health`, in which a bridge tells its peer how its broker is doing. */
import { jsonIn } from "../../../storage/notes/kind.ts";
import { count, fields, listOf, text, tuple, where } from "../../../storage/notes/shapes.ts";

/** A report is JSON in a PUBLISH at QoS 0 on this topic. */
export const HEALTH_TOPIC = "$h";

const LARGEST_REPORT_BYTES = 512;
const LONGEST_VERSION = 64;
const LONGEST_SUBJECT = 48;

/** A problem or warning without its words. The subject is a name from the configuration, or empty. */
export type GatewayFinding = [kind: string, subject: string];

export interface HealthReport {
  readonly version: string;
  /** The records that wait to be sent, or 0 while the bridge keeps up. */
  readonly waiting: number;
  /** The age of the oldest of them in seconds. It is no time of day, because clocks differ. */
  readonly age: number;
  readonly problems: number;
  /** How often since the last report the peer has said that another connection took the session. */
  readonly takeovers: number;
  /** The `problems`, and the warnings that mean lost data or jobs that nobody does. */
  readonly findings?: readonly GatewayFinding[];
  /** How many more findings did not fit. */
  readonly omitted?: number;
}

const figure = where(count, (value) => value < 1e12);
const isReport = fields(
  { version: text },
  { waiting: figure, age: figure, problems: figure, takeovers: figure },
);

const hasFindings = fields({ findings: listOf(tuple(text, text)) }, { omitted: figure });

/** Leaves out the figures that are 0, and the last findings if the report would be too large. */
export function encodeHealth(
  { findings = [], ...figures }: HealthReport,
  mostBytes = Infinity,
): Uint8Array {
  const encode = (report: HealthReport) =>
    new TextEncoder().encode(
      JSON.stringify(report, (name, value) => name in report ? value || undefined : value),
    );
  const taken: GatewayFinding[] = [];
  let payload = encode(figures);
  for (const [kind, subject] of findings) {
    const isLong = subject.length > LONGEST_SUBJECT;
    taken.push([kind, isLong ? `${subject.slice(0, LONGEST_SUBJECT - 1)}…` : subject]);
    const longer = encode({ ...figures, findings: taken, omitted: findings.length - taken.length });
    if (longer.length > Math.min(mostBytes, LARGEST_REPORT_BYTES)) break;
    payload = longer;
  }
  return payload;
}

/** Returns undefined if the payload is no report. The fields of later releases are ignored. */
export function decodeHealth(payload: Uint8Array): HealthReport | undefined {
  const sent = payload.length <= LARGEST_REPORT_BYTES && jsonIn(payload);
  if (!isReport(sent)) return undefined;
  const { waiting = 0, age = 0, problems = 0, takeovers = 0 } = sent;
  const version = sent.version.slice(0, LONGEST_VERSION);
  const report = { version, waiting, age, problems, takeovers };
  return hasFindings(sent) ? { ...report, findings: sent.findings, omitted: sent.omitted } : report;
}
