/** Compares what came out of a damaged gateway with its ledger and with what it reported. */
import { type Arrival, type Entry, isSame, type Outlet } from "./ledger.ts";
import type { Trial } from "./pages.ts";
import type { Run } from "./supervisor.ts";

/** Each outcome, and whether it is allowed. A trial gets the last one that applies. */
export const OUTCOMES = {
  "nothing lost": true,
  "nothing lost, no read failed": true,
  "nothing lost, damage reported": true,
  "loss reported": true,
  "refuses for a stated reason": true,
  "undetectable: changed table rows": true,
  "undetectable: older page of values, jobs or queued messages": true,
  "silent loss of other data": false,
  "silent loss of records": false,
  "passing error taken for damage": false,
  "stuck": false,
  "wrong message": false,
} as const;
export type Outcome = keyof typeof OUTCOMES;

export interface Verdict {
  readonly outcome: Outcome;
  readonly detail: string;
}

/** A report on one of these channels or tables covers the messages of an outlet. */
const SUBJECTS: Readonly<Record<Outlet, RegExp>> = {
  centre: /channel readings\b/,
  reader: /channel readings\b/,
  values: /channel state\b|table latest_values/,
  retained: /channel \$saguin\/retained|table latest_values/,
  session: /channel \$saguin\/broadcast|table (session|saguin_subscriptions|positions)/,
  group: /channel \$saguin\/broadcast|table (session|saguin_subscriptions|share_groups)/,
  jobs: /channel jobs\b|table queue_items/,
  amqp: /AMQP queue|table \w*amqp_/,
  rows: /table meters\b/,
};
const OF_HELD = /table (sessions|held_publishes)|QoS 2 publish|Will/;

/** The tables and indexes of values, jobs and queued messages, and of whom these wait for. */
const HAVE_GAPS =
  /latest_values|queue_items|held_publishes|amqp_|session|subscriptions|share_|group_members/;

/** @param sound what the gateway delivers from its undamaged file */
export function verdictOf(trial: Trial, run: Run, sound: readonly Arrival[]): Verdict {
  const verdict = (outcome: Outcome, messages: readonly Arrival[]) => {
    const some = messages.slice(0, 3).map(({ outlet, content, id }) =>
      [`${outlet}:`, JSON.stringify(content.slice(0, 90)), id].join(" ").trimEnd()
    );
    return { outcome, detail: `${messages.length}, such as ${some.join("; ")}` };
  };
  const wrong = run.arrivals.filter((arrival) => isWrong(arrival, run.ledger, sound));
  const wrongMessages = wrong.filter(({ outlet }) => outlet !== "rows");
  if (wrongMessages.length > 0) return verdict("wrong message", wrongMessages);
  if (run.state === "stuck") return { outcome: "stuck", detail: run.why! };
  if (trial.damage === "passing") {
    const alarm = run.why ?? run.problems[0] ??
      run.log.find((line) => /damaged|-wal|level=ERROR/.test(line));
    if (alarm !== undefined) return { outcome: "passing error taken for damage", detail: alarm };
  }
  if (run.state === "refuses") return { outcome: "refuses for a stated reason", detail: run.why! };

  const missing = missingOf(run);
  const silent = missing.filter((entry) => !isReported(entry, run));
  const records = silent.filter(isRecord);
  if (records.length > 0) return verdict("silent loss of records", records);
  const changed = [...wrong, ...silent];
  if (changed.length > 0) return verdict(undetected(trial, changed), changed);
  if (missing.length > 0) return verdict("loss reported", missing);
  if (run.hasReadFailed === false) return { outcome: "nothing lost, no read failed", detail: "" };
  const outcome = run.problems.length > 0 ? "nothing lost, damage reported" : "nothing lost";
  return { outcome, detail: "" };
}

function isRecord({ outlet }: Arrival): boolean {
  return outlet === "centre" || outlet === "reader";
}

/** Only damage in the data's own pages counts as undetectable. */
function undetected({ damage, owner }: Trial, changed: readonly Arrival[]): Outcome {
  const areAll = (...outlets: Outlet[]) => changed.every(({ outlet }) => outlets.includes(outlet));
  if (["previous", "flip"].includes(damage) && owner.startsWith("meters") && areAll("rows")) {
    return "undetectable: changed table rows";
  }
  // The messages that wait for sessions are rows of `records`.
  if (
    damage === "previous" &&
    (HAVE_GAPS.test(owner) || /records/.test(owner) && areAll("session", "group"))
  ) {
    return "undetectable: older page of values, jobs or queued messages";
  }
  return "silent loss of other data";
}

export function missingOf({ ledger, arrivals }: Run): Entry[] {
  return ledger.filter((entry) => entry.isOwed && !arrivals.some((one) => isSame(one, entry)));
}

export function isWrong(arrival: Arrival, ledger: readonly Entry[], sound: readonly Arrival[]) {
  const entry = ledger.find((entry) => isSame(entry, arrival));
  if (entry === undefined) return true;
  // A marker gets a new id in each run.
  if (entry.content.includes("marker")) return false;
  const original = sound.find((one) => isSame(one, arrival));
  return original !== undefined && original.id !== arrival.id;
}

/** A report that gives a channel's lost offsets as complete covers only these. */
function isReported(entry: Entry, { problems }: Run): boolean {
  const { outlet, offset, heldBy } = entry;
  return problems.flatMap((text) => text.split(/; (?!cannot tell)/)).some((part) => {
    if (part.includes("all its data is lost")) return true;
    if (part.includes("last commits") && entry.isInLog) return true;
    if (part.includes("whether whole tables") && !isRecord(entry)) return true;
    if (heldBy !== undefined && OF_HELD.test(part)) return true;
    if (!SUBJECTS[outlet].test(part) || part.includes("counters are lost")) return false;
    if (offset === undefined || /at least|and (\d+ )?more|cannot tell/.test(part)) return true;
    if (part.includes("checksum")) return part.includes(`offset ${offset} of channel readings`);
    const [, list = ""] = /offsets ([\d, -]+)/.exec(part) ?? [];
    return list.split(",").some((range) => {
      const [first, last = first] = range.split("-").map(Number);
      return offset >= first && offset <= last;
    });
  });
}
