/**
 * What the receiver of a bridge knows of one stream, as pure state machines. Providers are numbered.
 * `progress.ts` connects them to the databases and the link.
 */
import { invariant } from "../../platform/invariant.ts";
import type { Offset } from "../../storage/record.ts";
import { inRanges, type OffsetRanges, subtract, unite } from "../../storage/logs/offset_ranges.ts";
import {
  impliedVersion,
  MOST_RANGES,
  type ProgressNote,
  recordPrint,
  type Salvage,
  shortHash,
  StepKind,
  type StreamClaim,
  type StreamStep,
  type StreamVerdict,
  type VersionAnchor,
  type VersionReport,
} from "./progress_format.ts";

const MOST_OWED_TOPICS = 1_000;

/**
 * A record that a provider does not store ends the implied versions, and costs a report. They begin
 * again after this many stored records in a row, so a mixed stream costs little more than a report
 * for each commit.
 */
const STEADY_RECORDS = 8;

export function emptyNote(provider: string): ProgressNote {
  return { provider, version: 0, has: [], owed: {} };
}

/** One record of a stream, from its arrival to its answer. */
export class StreamRecord {
  /** By provider, for those that have stored it: the note's version before and after that commit. */
  readonly commits: { readonly before: number; readonly after: number }[];
  /** By provider. Only a record that is sent again can be there already. */
  readonly isMissing: readonly boolean[];
  isAnswered = false;
  #key: string | undefined;

  /**
   * @param origin what its `recordPrint` is made of
   * @param isAcknowledged false at QoS 0
   */
  constructor(
    readonly link: StreamLink,
    readonly step: StreamStep,
    private readonly topic: string,
    readonly origin: { readonly id?: string | undefined; readonly receivedMs?: number | undefined },
    readonly isAcknowledged: boolean,
  ) {
    this.commits = new Array(link.providers.length);
    this.isMissing = link.providers.map((each) => step[3] !== StepKind.Again || each.lacks(this));
  }

  get offset(): Offset {
    return this.step[1];
  }

  /** The key of its topic in `owed`. */
  get key(): string {
    return this.#key ??= shortHash(this.topic);
  }
}

/** What one provider has of a stream. It outlives connections. */
export class ProviderProgress {
  /** The highest version that the sender may be told, because it survives a kill. */
  durable: number;
  /** The newest connection. */
  link: StreamLink | undefined;

  /** @param note is never ahead of the database, except by records that the provider does not need */
  constructor(readonly index: number, readonly note: ProgressNote) {
    this.durable = note.version;
  }

  lacks(record: StreamRecord): boolean {
    const owedFrom = owedOf(this.note, record)?.[0] ?? Infinity;
    return !inRanges(this.note.has, record.offset) || record.offset >= owedFrom;
  }

  /** Returns the note for a commit that stores `records`. */
  noteWith(records: readonly StreamRecord[]): ProgressNote {
    invariant(this.link !== undefined, "a stream is claimed before its note is written");
    const version = Math.max(this.note.version, this.link!.verdict.base) + 1;
    const note = { ...this.note, owed: { ...this.note.owed }, version };
    addRecords(note, records, true);
    for (const { link, offset } of records) {
      note.version = Math.max(note.version, link.impliedBy(this.index, offset));
    }
    return note;
  }

  /** @param version that of the note in the commit, or undefined if the note was not stored */
  committed(records: readonly StreamRecord[], version: number | undefined): void {
    const commit = { before: this.note.version, after: version ?? this.note.version };
    this.note.version = commit.after;
    addRecords(this.note, records, true);
    for (const record of records) {
      invariant(
        record.isMissing[this.index],
        "a commit notes only records that its provider lacked",
      );
      record.commits[this.index] = commit;
    }
  }
}

/**
 * How the sender learns the versions of one provider's note.
 *
 * ```text
 * reported --STEADY_RECORDS stored in a row--> implied --a record that is not stored--> reported
 * ```
 *
 * While they are `implied`, the note gets the version that the acknowledgement implies, and a report
 * is needed only for a record that is stored out of order.
 */
interface Telling {
  /** Set in the state `implied`. */
  anchor: VersionAnchor | undefined;
  /** The version in the last report. */
  told: number;
  /** How many more records must be stored before the state `implied`. */
  awaited: number;
}

/** One stream on one connection. */
export class StreamLink {
  readonly verdict: Omit<StreamVerdict, "sender">;
  readonly #tellings: readonly Telling[];
  /** The offset after the highest that has arrived. */
  #next: Offset = 0;
  /** The offsets that were accepted on this connection, with those that the sender passed over. */
  #accepted: OffsetRanges = [];

  /**
   * @param salvages by provider
   * @param report must reach the sender before any later acknowledgement
   */
  constructor(
    private readonly claim: StreamClaim,
    readonly providers: readonly ProviderProgress[],
    salvages: readonly (Salvage | undefined)[],
    private readonly report: (report: VersionReport) => void,
  ) {
    for (const provider of providers) provider.link = this;
    const notes = providers.map(({ note }) => note);
    const behind = notesBehind(claim, notes, salvages);
    for (const note of notes) {
      // A restored sender uses the offsets from `top` on for other records.
      note.has = subtract(note.has, [[claim.top, Infinity]]);
      if ((note.witness?.[0] ?? 0) >= claim.top) note.witness = undefined;
      if (!behind.includes(note)) settle(note, claim);
      note.name = claim.name;
    }
    this.verdict = {
      behind: structuredClone(behind),
      versions: providers.map(({ note, durable }) => [note.provider, durable]),
      base: Math.max(claim.base, ...notes.map(({ version }) => version)),
      salvages: salvages.flatMap((salvage, provider) => salvage ? { ...salvage, provider } : []),
    };
    this.#tellings = providers.map(({ durable }) => ({
      anchor: undefined,
      told: durable,
      awaited: 0,
    }));
  }

  /** Returns true if the sender knew at its claim that the record had arrived. */
  wasConfirmed(record: StreamRecord): boolean {
    return inRanges(this.claim.settled, record.offset) && !this.#wasOwed(record);
  }

  #wasOwed(record: StreamRecord): boolean {
    const { owed = [] } = this.claim;
    return owed.some(([key, from]) => record.offset >= from && key === record.key);
  }

  /** Returns true if the sender repeats a record on purpose, as after a seek. */
  isReplay(record: StreamRecord): boolean {
    if (record.step[3] === StepKind.Again) return false;
    const { settled, replayBelow = settled.at(-1)?.[1] ?? 0 } = this.claim;
    return record.offset < replayBelow && !this.#wasOwed(record) ||
      inRanges(this.#accepted, record.offset);
  }

  get isCurrent(): boolean {
    return this.providers.every(({ link }) => link === this);
  }

  arrived(
    step: StreamStep,
    topic: string,
    origin: StreamRecord["origin"],
    isAcknowledged: boolean,
  ): StreamRecord {
    this.#next = Math.max(this.#next, step[1] + 1);
    return new StreamRecord(this, step, topic, origin, isAcknowledged);
  }

  /** The version that the acknowledgement of `offset` would imply now. */
  impliedBy(provider: number, offset: Offset): number {
    return impliedVersion(this.#tellings[provider].anchor, offset);
  }

  /**
   * Sends the reports that must precede the answer. Returns the providers whose notes should be written
   * now, because they owe more records.
   */
  answered(record: StreamRecord, accepted: boolean): ProviderProgress[] {
    invariant(record.link === this, "a record is answered on the connection that brought it");
    invariant(!record.isAnswered, "a record is answered once");
    record.isAnswered = true;
    if (accepted) this.#accepted = unite(this.#accepted, [spanOf(record)]).slice(-MOST_RANGES);
    const owing: ProviderProgress[] = [];
    for (const provider of this.providers) {
      const { note, index } = provider;
      const owedFrom = () => owedOf(note, record)?.[0] ?? Infinity;
      const before = owedFrom();
      const isThere = !record.isMissing[index] || record.commits[index] !== undefined;
      if (!isThere) addRecords(note, [record], accepted);
      else if (!record.isMissing[index]) addSpans(note, [record]);
      if (accepted) this.#tell(provider, record);
      // The sender now holds back the topic's later records.
      else if (isThere) {
        setOwed(note, record, owedBeyond(note, owedOf(note, record), record.offset));
      }
      // A provider without a note may never need the stream, and should then get none.
      const isInUse = note.version > 0 || record.step[3] === StepKind.Again;
      if (!accepted && owedFrom() < before && isInUse) owing.push(provider);
    }
    return owing;
  }

  /** Reports the durable `version` of a note that was stored without records. */
  caughtUp(provider: ProviderProgress, version: number): void {
    invariant(version <= provider.note.version, "a version is committed before it is reported");
    provider.durable = Math.max(provider.durable, version);
    this.#report(provider, false);
  }

  /**
   * After the acknowledgement, the sender must know a version that only a database with this record
   * has, and none that the database could lack after a kill.
   */
  #tell(provider: ProviderProgress, record: StreamRecord): void {
    const telling = this.#tellings[provider.index];
    const commit = record.commits[provider.index];
    provider.durable = Math.max(provider.durable, commit?.after ?? 0);
    const isSteady = commit !== undefined && record.isAcknowledged;
    telling.awaited = isSteady ? Math.max(0, telling.awaited - 1) : STEADY_RECORDS;
    const implied = record.isAcknowledged ? impliedVersion(telling.anchor, record.offset) : 0;
    const known = Math.max(telling.told, implied);
    // A repeat is answered without a commit, but an earlier commit may have it.
    const needed = commit ? Math.min(commit.before + 1, commit.after) : provider.durable;
    if (known >= needed && known <= provider.durable) return;
    this.#report(provider, telling.awaited === 0);
  }

  #report({ index, durable }: ProviderProgress, implies: boolean): void {
    const telling = this.#tellings[index];
    const writes = durable - this.verdict.base;
    telling.told = durable;
    telling.anchor = implies ? { version: durable, from: this.#next } : undefined;
    this.report(implies ? [index, writes, this.#next] : [index, writes]);
  }
}

/** Returns the notes that are older than the sender has heard, because their database went back. */
function notesBehind(
  claim: StreamClaim,
  notes: readonly ProgressNote[],
  salvages: readonly (Salvage | undefined)[],
): ProgressNote[] {
  const reported = new Map(claim.versions.filter(([, version]) => version > 0));
  // Without any note, a provider that was renamed cannot be told from the others.
  const allGone = reported.size > 0 && notes.every(({ version }) => version === 0);
  return notes.filter((note, at) => {
    const salvage = salvages[at];
    // A sender without a `name` cannot say whether it has been here since the salvage.
    const onlyNoteIsLost = note.version === 0 && salvage?.lostRecords === false &&
      claim.name !== undefined && !claim.salvages?.includes(salvage.id);
    return !onlyNoteIsLost && (allGone || note.version < (reported.get(note.provider) ?? 0));
  });
}

/** Adds the records that needed no write here, and so may be in no stored note. */
function settle(note: ProgressNote, { settled, owed = [] }: StreamClaim): void {
  const added = subtract(settled, note.has);
  for (const [key, from] of owed) {
    if (!added.some(([, to]) => to > from) || !hasRoomFor(note, key)) continue;
    note.owed[key] = owedBeyond(note, note.owed[key], from);
  }
  note.has = unite(note.has, withoutOwedHoles(note, settled));
}

function spanOf({ step: [, offset, span] }: StreamRecord): OffsetRanges[number] {
  return [offset + 1 - span, offset + 1];
}

function addSpans(note: ProgressNote, records: readonly StreamRecord[]): void {
  const spans = records.map(spanOf);
  const passed = withoutOwedHoles(note, spans);
  const own = passed === spans ? [] : records.map(({ offset }) => [offset, offset + 1] as const);
  note.has = unite(note.has, passed.concat(own)).slice(0, MOST_RANGES);
}

/**
 * A provider that has a topic's record at `offset` may have later ones too. So the topic is owed only
 * from the end of `has`, and below that the holes in `has` say what is missing.
 */
function owedBeyond(
  { has }: ProgressNote,
  owed: OwedOffsets | undefined,
  offset: Offset,
): OwedOffsets {
  const end = Math.max(offset, has.at(-1)?.[1] ?? 0);
  return [Math.min(owed?.[0] ?? end, end), Math.max(owed?.[1] ?? offset, offset)];
}

/** Leaves out the holes that `owedBeyond` relies on. Only its own record may fill one. */
function withoutOwedHoles({ has, owed }: ProgressNote, passed: OffsetRanges): OffsetRanges {
  const end = has.at(-1)?.[1] ?? 0;
  if (passed.every(([from]) => from >= end)) return passed;
  const guarded = Object.values(owed).map(([from, lastRefused]) => [lastRefused, from] as const);
  return guarded.length === 0 ? passed : subtract(passed, guarded);
}

function addRecords(note: ProgressNote, records: readonly StreamRecord[], accepted: boolean): void {
  addSpans(note, records);
  let witness: StreamRecord | undefined;
  for (const record of records) {
    const { offset, origin: { id, receivedMs } } = record;
    const isHighest = offset >= (witness?.offset ?? note.witness?.[0] ?? 0);
    if (id && receivedMs !== undefined && isHighest) witness = record;
    setOwed(note, record, owedAfter(owedOf(note, record), record, accepted));
  }
  if (witness === undefined) return;
  note.witness = [witness.offset, recordPrint(witness.origin.id!, witness.origin.receivedMs!)];
}

function setOwed(note: ProgressNote, record: StreamRecord, owed: OwedOffsets | undefined): void {
  const before = owedOf(note, record);
  if (owed === before) return;
  if (owed === undefined) delete note.owed[record.key];
  else if (hasRoomFor(note, record.key)) note.owed[record.key] = owed;
}

function hasRoomFor({ owed }: ProgressNote, key: string): boolean {
  return key in owed || Object.keys(owed).length < MOST_OWED_TOPICS;
}

type OwedOffsets = ProgressNote["owed"][string];

/**
 * The sender passes over the records of a refused topic, so `has` covers them although they have not
 * come. The topic is therefore owed from its first missing record on, until it has caught up.
 */
function owedAfter(
  owed: OwedOffsets | undefined,
  { step: [, offset, , kind], link }: StreamRecord,
  accepted: boolean,
): OwedOffsets | undefined {
  if (owed === undefined) {
    if (!accepted) return [offset, offset];
    // More records of a topic that is catching up are still to come.
    return kind === StepKind.Late ? [offset + 1, offset] : undefined;
  }
  const [from, lastRefused] = owed;
  if (!accepted) return [Math.min(from, offset), Math.max(lastRefused, offset)];
  // The record overtakes lost ones, or may be older than the refusal, so it says nothing of those.
  if (kind === StepKind.Ahead || !link.isCurrent) return owed;
  if (kind === StepKind.Next && offset >= lastRefused) return undefined;
  return [Math.max(from, offset + 1), lastRefused];
}

function owedOf({ owed }: ProgressNote, record: StreamRecord): OwedOffsets | undefined {
  // The topic is hashed only if any topic is owed.
  for (const _ in owed) return owed[record.key];
}
