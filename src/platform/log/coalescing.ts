import type { Log, LogFields, LogLevel } from "./log.ts";
import { type ConditionLevel, Conditions } from "./conditions.ts";
import { ENDS_OF_CONDITIONS, REPEATING_MESSAGES } from "./repeats.ts";
import type { Clock } from "../time/clock.ts";
import type { Timers } from "../time/timers.ts";
import { coalesced } from "../async/coalesced.ts";

/** How many warnings with the same message, peer and reason are logged before counting begins. */
export const WRITTEN_AT_ONCE = 10;

/**
 * How often the log reports the number of suppressed repeats of a warning. After a whole interval
 * without repeats, the warning is logged normally again.
 */
export const COUNTED_FOR_MS = 60_000;

/**
 * Without a limit, clients could fill the memory by inventing names. Above the limit, new peers
 * share one counter per message.
 */
export const MOST_KINDS = 100;

interface MessageTally {
  readonly msg: string;
  written: number;
  /** The number of warnings suppressed since the count was last logged. */
  held: number;
  latest: LogFields;
}

/**
 * A log wrapper that stops a peer from filling the disk with warnings. A client that is refused ten
 * thousand times a second causes ten lines, and then one line a minute with the count. The
 * `REPEATING_MESSAGES` are left to `Conditions`. Nothing else is suppressed, and nothing at log level
 * debug. Metrics are not affected.
 */
export class CoalescingLog implements Log {
  readonly #kinds = new Map<string, MessageTally>();
  /** The counters that all further peers share once `#kinds` is full, keyed by message. */
  readonly #others = new Map<string, MessageTally>();
  readonly #conditions: Conditions;

  constructor(private readonly under: Log, private readonly timers: Timers, clock: Clock) {
    this.#conditions = new Conditions(under, timers, clock);
  }

  enabled(level: LogLevel): boolean {
    return this.under.enabled(level);
  }

  debug(msg: string, fields?: LogFields): void {
    this.under.debug(msg, fields);
  }
  info(msg: string, fields?: LogFields): void {
    if (!this.#isCondition("info", msg, fields)) this.under.info(msg, fields);
  }
  error(msg: string, fields?: LogFields): void {
    if (!this.#isCondition("error", msg, fields)) this.under.error(msg, fields);
  }

  warn(msg: string, fields?: LogFields): void {
    if (this.#isCondition("warn", msg, fields)) return;
    const peer = fields === undefined ? undefined : peerOf(fields);
    if (peer === undefined || this.enabled("debug")) return this.under.warn(msg, fields);
    if (!this.enabled("warn")) return;
    const { code, limit, reason, why } = fields!;
    const kind = this.#kind(msg, `${peer}\0${code}\0${limit ?? reason ?? why}`);
    // A warning that names a limit is logged only once, because repeats add no information.
    const most = limit === undefined ? WRITTEN_AT_ONCE : 1;
    if (kind.written >= most) {
      kind.held++;
      kind.latest = fields!;
      return;
    }
    kind.written++;
    const last = kind.written === most;
    this.under.warn(msg, last ? { ...fields, more: "counted" } : fields);
  }

  /** Returns true if the line is about a lasting condition, and has been dealt with. */
  #isCondition(level: ConditionLevel, msg: string, fields: LogFields = {}): boolean {
    const ended = ENDS_OF_CONDITIONS.get(msg);
    if (ended !== undefined) this.#conditions.end(ended);
    if (!REPEATING_MESSAGES.has(msg) || this.enabled("debug") || !this.enabled(level)) return false;
    const namesLimit = fields.limit !== undefined && peerOf(fields) !== undefined;
    this.#conditions.seen(level, msg, namesLimit ? { ...fields, more: "counted" } : fields);
    return true;
  }

  /** Lets every condition that still holds be logged again, as an operator expects after a reload. */
  endConditions(): void {
    this.#conditions.end();
  }

  /** Logs the counts of suppressed lines. Call it at shutdown, or they are lost. */
  flush(): void {
    this.#countAll();
    this.#conditions.end();
  }

  #countAll(): void {
    for (const kind of this.#kinds.values()) this.#count(kind, kind.latest);
    for (const kind of this.#others.values()) this.#count(kind, { peers: "several" });
  }

  #count(kind: MessageTally, fields: LogFields): void {
    if (kind.held === 0) return;
    this.under.warn(kind.msg, { ...fields, times: kind.held });
    kind.held = 0;
  }

  #kind(msg: string, subject: string): MessageTally {
    const name = `${msg}\0${subject}`;
    return this.#kinds.get(name) ??
      (this.#kinds.size < MOST_KINDS
        ? this.#add(this.#kinds, name, msg)
        : this.#others.get(msg) ?? this.#add(this.#others, msg, msg));
  }

  #add(among: Map<string, MessageTally>, name: string, msg: string): MessageTally {
    const kind = { msg, written: 0, held: 0, latest: {} };
    among.set(name, kind);
    this.#arm();
    return kind;
  }

  readonly #arm: () => void = coalesced((run) => this.timers.after(COUNTED_FOR_MS, run), () => {
    for (const kinds of [this.#kinds, this.#others]) {
      for (const [name, { held }] of kinds) if (held === 0) kinds.delete(name);
    }
    this.#countAll();
    if (this.#kinds.size + this.#others.size > 0) this.#arm();
  });
}

type PeerKey = LogFields[string];

function peerOf({ client, user, address, listener, queue }: LogFields): PeerKey {
  if (client) return client;
  if (user) return user;
  return typeof address === "string" ? address.replace(/:\d+$/, "") : listener ?? queue;
}
