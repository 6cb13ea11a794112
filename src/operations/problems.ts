import { surveyReaders } from "../broker/lifecycle/reader_survey.ts";
import type { Configuration } from "../config/configuration.ts";
import { memory } from "../platform/memory/account.ts";
import { critical, type Doubt, doubt, type Problem, warning } from "../platform/problem.ts";
import { Recurrence } from "../platform/time/recurrence.ts";
import {
  type FailedChecksums,
  type Provider,
  roomForPublishes,
  usedBytes,
} from "../storage/contract.ts";
import type { OperationsCore } from "./core.ts";
import { Disks } from "./history/disks.ts";
import { SALVAGE_ADVICE } from "../storage/sqlite/errors/damage.ts";
import { lowDiskBytes } from "../platform/free_space.ts";

/** A failed checksum, garbled state or a pulled-back position is a problem for so long. */
const SHOWN_MS = 86_400_000;

/** This matches the Prometheus alert in `fixtures/prometheus`. */
const NEARLY_FULL = 0.85;

/** Of the room for publishes. A small provider never gets to `NEARLY_FULL`, because of its reserve. */
const NEARLY_REFUSING = 0.95;

/** Publishes count as refused for so long after a refusal, and while so much of their room stays used. */
const REFUSING = { ms: 60_000, share: 0.99, words: "publishes are refused" };

/** For this long after a start, what fails only when it is used is not known to be well. */
const UNTRIED_MS = 60_000;

/**
 * The broker's problems, for the page, the metric and `alerts.broker`. It is read every few seconds,
 * so it never waits, uses no storage and visits only the sessions that retention has passed.
 */
export class ProblemList {
  readonly disks: Disks;
  readonly #failures = new Map<string, { errors: number; recurrence: Recurrence }>();
  readonly #counts = new Map<string, { count: number; since: number }>();
  readonly #startedAt: number;

  /** @param ofServices returns what the parts around the core have found */
  constructor(
    private readonly broker: OperationsCore,
    private readonly configuration: Configuration,
    private readonly ofServices: () => Iterable<Problem | Doubt>,
  ) {
    this.disks = new Disks(configuration);
    this.#startedAt = broker.context.clock.monotonic();
  }

  read(): (Problem | Doubt)[] {
    const { providers, context: { clock } } = this.broker;
    const now = clock.monotonic();
    return [
      ...providers.values().flatMap((provider) => this.#ofFailures(provider, now)),
      ...providers.values().flatMap((provider) => this.#ofSpace(provider, now)),
      ...providers.values().flatMap((provider) => this.#ofPositions(provider, now)),
      ...providers.values().flatMap((provider) => this.#ofGarbled(provider, "warning", now)),
      ...ofMemory(),
      ...this.ofServices(),
      ...this.#ofMissingRules(now),
      ...this.broker.context.readerLosses.problems(surveyReaders(this.broker)),
      ...this.broker.context.subscriberLosses.problems(),
      ...ofUnstoredSessions(this.broker),
      ...ofChannels(this.broker, now),
      ...ofUnerased(this.broker),
      ...now - this.#startedAt < UNTRIED_MS ? ofUntried(this.broker) : [],
    ];
  }

  *#ofFailures(provider: Provider, now: number): Iterable<Problem> {
    const { name, unconfirmed, failing } = provider;
    const { errors, file, failedChecksums } = provider.statistics();
    const { errors: before = 0, recurrence = new Recurrence() } = this.#failures.get(name) ?? {};
    this.#failures.set(name, { errors, recurrence });
    // A failing disk refuses some reads or writes, while others succeed in between.
    if (errors > before || failing) recurrence.failed(now);
    const says = (text: string) => critical("storage", name, text);
    if (unconfirmed) {
      yield says(`The database of storage ${name} does not answer. Check its server and network`);
    } else if (file?.flushFailing) {
      yield says(`Storage ${name} cannot be flushed to its disk. The log says why`);
    } else if (provider.damaged) {
      yield says(
        `Storage ${name} fails to write or read part of its damaged file. ${SALVAGE_ADVICE}`,
      );
    } else if (provider.isLockedOut) {
      yield says(
        `Storage ${name} fails to write, because another program holds its write lock. ` +
          "End that program's transaction",
      );
    } else if (recurrence.lasts(now)) {
      yield says(`Storage ${name} fails to write or read. Check its disk or server, and the log`);
    } else {
      yield* [
        ...this.#ofChecksums(name, failedChecksums, now),
        ...this.#ofGarbled(provider, "critical", now),
      ].slice(0, 1);
    }
  }

  *#ofChecksums(name: string, failed: FailedChecksums | undefined, now: number): Iterable<Problem> {
    if (failed === undefined || failed.count === 0) return;
    if (!this.#roseLately(`checksums ${name}`, failed.reads, now)) return;
    const more = failed.count - failed.newest.length;
    const says = (places: readonly string[]) =>
      `Storage ${name} has lost messages that fail their checksum: ${places.join(", ")}` +
      `${more > 0 ? ` and ${more} more` : ""}. Check its disk. ${SALVAGE_ADVICE}`;
    const problem = critical("storage", name, says(failed.newestUnnamed));
    yield { ...problem, namingText: says(failed.newest), alert: { atOnce: true } };
  }

  *#ofPositions({ name, pulledBack = [] }: Provider, now: number): Iterable<Problem> {
    const count = pulledBack.length;
    if (count === 0 || !this.#roseLately(`positions ${name}`, count, now)) return;
    const { channel, reader, position, end } = pulledBack[count - 1];
    const others = count === 1 ? "" : `, and so were ${count - 1} more`;
    const says = (whose: string) =>
      `The position of ${whose} in ${channel} was pulled back from ${position} to the ` +
      `end at ${end}${others}. Storage ${name} may have lost records, so check its disk`;
    const problem = warning("position_past_end", name, says("a reader"));
    yield { ...problem, namingText: says(reader), alert: { atOnce: true } };
  }

  *#ofGarbled(provider: Provider, severity: Problem["severity"], now: number): Iterable<Problem> {
    const { name, garbled: { [severity]: { finds, effects } } } = provider;
    if (finds === 0 || !this.#roseLately(`garbled ${severity} ${name}`, finds, now)) return;
    const text = `Storage ${name} has garbled some of the broker's own state: ` +
      `${[...effects].join("; ")}. Check its disk, and the log`;
    const problem = severity === "critical"
      ? critical("storage", name, text)
      : warning("garbled_state", name, text);
    yield { ...problem, alert: { atOnce: true } };
  }

  *#ofMissingRules(now: number): Iterable<Problem | Doubt> {
    if (this.broker.access.acl === undefined) return;
    const { channels, context: { counters: { missingRules } } } = this.broker;
    yield* missingRules.problems(now);
    yield* missingRules.doubts(channels, now - this.#startedAt);
  }

  #roseLately(key: string, count: number, now: number): boolean {
    let last = this.#counts.get(key);
    if (last?.count !== count) this.#counts.set(key, last = { count, since: now });
    return now - last.since < SHOWN_MS;
  }

  *#ofSpace(provider: Provider, now: number): Iterable<Problem | Doubt> {
    const { name } = provider;
    const most = this.configuration.storage.providers.get(name)?.maxBytes || Infinity;
    const used = usedBytes(provider.statistics());
    const isNearlyFull = used > NEARLY_FULL * most;
    const room = roomForPublishes(most, this.broker.context.limits);
    if (isNearlyFull || used > NEARLY_REFUSING * room) {
      const refusedAt = this.broker.context.counters.refusedAtBound.get(name);
      const refuses = refusedAt !== undefined &&
        (now - refusedAt < REFUSING.ms || used > REFUSING.share * room);
      const text = `Storage ${name} is ${Math.floor(100 * used / most)}% full` +
        (isNearlyFull ? "" : ", which is nearly all that publishes may use") +
        (refuses ? `, so ${REFUSING.words}` : "") +
        (refuses || !isNearlyFull ? ". Raise its max_bytes" : "");
      const alert = { kind: "disk", ...refuses && { news: REFUSING.words } };
      yield { ...critical("storage", name, text), alert };
    }
    if (this.disks.folderOf(name) === undefined) return;
    const disk = this.disks.of(name);
    if (disk === undefined) yield doubt("disk", name);
    else if (disk.available < lowDiskBytes(disk.size)) {
      const left = Math.floor(100 * disk.available / disk.size);
      yield critical("disk", name, `The disk of storage ${name} has ${left}% left`);
    }
  }
}

function* ofMemory(): Iterable<Problem> {
  const state = memory.status()?.state;
  if (state !== "slowing" && state !== "refusing" && state !== "full") return;
  const effect = {
    slowing: "publishers are slowed",
    refusing: "its largest users are refused",
    full: "all new work is refused",
  }[state];
  const largest = memory.holdings().holders.at(0)?.name.replaceAll("_", " ");
  const cause = largest === undefined ? "" : `. The largest use is: ${largest}`;
  const text = `Memory is near its limit, so ${effect}${cause}`;
  yield { ...(state === "slowing" ? warning : critical)("memory", "", text), alert: {} };
}

function* ofUnstoredSessions({ sessions: { unstored: { size } } }: OperationsCore) {
  if (size === 0) return;
  const sessions = size === 1 ? "A durable session is" : `${size} durable sessions are`;
  const text = `${sessions} not stored because storage is full, and would be lost in a crash`;
  yield warning("unstored_sessions", "", text);
}

function* ofUnerased({ providers, channels }: OperationsCore): Iterable<Problem> {
  for (const { name, wipeObstacle } of providers.values()) {
    if (wipeObstacle === undefined) continue;
    const text = `Deleted data is still in the file of storage ${name}`;
    // An error may name a path.
    yield {
      ...warning("not_erased", name, text),
      namingText: `${text}: ${wipeObstacle}`,
      alert: {},
    };
  }
  for (const channel of channels) {
    if (channel.kind !== "queue" || !channel.unresolved.keepsPurged) continue;
    const text = `Dead letters of queue ${channel.name} that were purged before the upgrade are ` +
      "still in storage. Make room or check the disk, and restart";
    yield { ...warning("not_erased", channel.deadLetters.name, text), alert: {} };
  }
}

function ofChannels({ channels }: OperationsCore, now: number): Problem[] {
  return channels.flatMap((channel) =>
    channel.kind === "queue"
      ? [
        channel.moves.recent.problem(channel.unresolved),
        channel.lostJobs.problem(channel.name, now),
      ]
      : [channel.older?.problem()]
  ).filter((problem) => problem !== undefined);
}

function ofUntried({ providers }: OperationsCore): Doubt[] {
  const ofStorage = providers.keys().map((name) => doubt("storage", name));
  return [...ofStorage, doubt("login_back_end", ""), doubt("tokens", "")];
}
