/**
 * Notes in each database which records of a bridge it has. A note shares the commit of its records,
 * so any copy of the database says what that copy lacks. A note that fails refuses no record.
 */
import { errorText, type Log } from "../../platform/log/log.ts";
import type { CommitNote, NoteMark, NoteWrite, Provider } from "../../storage/contract.ts";
import type { NoteStore } from "../../storage/notes/store.ts";
import { type ControlRequest, reply, utf8 } from "../control/request.ts";
import type { PublishRequest } from "../publishing/pipeline.ts";
import type { ConnectedSenders } from "./connected_senders.ts";
import type { SenderFingerprints } from "./fingerprint_store.ts";
import {
  PROGRESS_TOPIC,
  type ProgressNote,
  senderOf,
  type StreamClaim,
  type StreamVerdict,
  type VersionReport,
} from "./progress_format.ts";
import { findStream, newerOf, type ProgressStore, type SenderNotes } from "./progress_store.ts";
import { emptyNote, ProviderProgress, StreamLink, type StreamRecord } from "./received_progress.ts";
import type { Arrival } from "./relays.ts";
import type { Resendable, Resends } from "./resends.ts";

const MOST_NOTES = 100_000;
/** The notes of so many streams stay in memory when their connection ends. */
const MOST_KEPT_STREAMS = 10_000;

export interface OpenStream {
  readonly id: string;
  /** How many streams its connection has. */
  readonly count: number;
  readonly link: StreamLink;
  /** One for each database. */
  readonly notes: readonly NoteInDatabase[];
}

export class ReceivedStreams {
  /** By the topic of the notes, least recently used first. A commit may outlast its connection. */
  readonly #kept = new Map<string, readonly NoteInDatabase[]>();

  constructor(
    private readonly stores: readonly ProgressStore[],
    private readonly senders: ConnectedSenders,
    private readonly resends: Resends,
    private readonly log: Log,
  ) {}

  /** A storage failure is logged, and the next call tries again. */
  async start(): Promise<void> {
    await Promise.all(
      this.stores.map((store) =>
        store.open().catch((error) =>
          this.log.warn("cannot note which records of a bridge are stored", {
            provider: store.provider.name,
            error: errorText(error),
          })
        )
      ),
    );
  }

  /** @throws StorageFailure */
  async open(request: ControlRequest, claims: readonly StreamClaim[]): Promise<StreamVerdict[]> {
    const { session, session: { clientId }, link } = request;
    const sender = senderOf(session);
    const stored = await this.#read(sender, claims);
    if (session.link !== link) return [];
    const streams: (OpenStream | undefined)[] = [];
    this.senders.getOrAdd(clientId).claimed = { link, streams };
    const salvages = this.stores.map(({ salvage }) => salvage);
    return claims.map((claim, at) => {
      if (claim.resumes) {
        const kept = (id: string) => this.#keptNotes(sender, id);
        return { sender, ...findStream(claim, this.stores, stored, kept) };
      }
      const notes = this.#notesOf(sender, claim.id, stored);
      const report = this.#reporter(clientId, streams, at);
      const progress = notes.map(({ progress }) => progress);
      const linked = new StreamLink(claim, progress, salvages, report);
      streams[at] = { id: claim.id, count: claims.length, link: linked, notes };
      return { sender, ...linked.verdict, takesHistory: true };
    });
  }

  /** The result outlives the connection, so it must keep neither that nor the query in memory. */
  #reporter(clientId: string, streams: readonly unknown[], at: number) {
    return (report: VersionReport) => {
      const current = this.senders.get(clientId)?.claimed;
      if (current?.streams !== streams) return;
      const payload = utf8(`${at} ${report.join(" ")}`);
      reply(current, { topic: PROGRESS_TOPIC, payload, correlationData: undefined });
    };
  }

  /**
   * Reads the sender's notes, but only in the databases that it has heard a version of. The others
   * have none of its records, so it need not wait for them.
   */
  async #read(sender: string, claims: readonly StreamClaim[]): Promise<SenderNotes[]> {
    const { stores } = this;
    const stored: SenderNotes[] = stores.map(() => new Map());
    const ids = claims.map(({ id }) => id);
    const read = (isNeeded: (store: ProgressStore) => boolean) =>
      Promise.all(stores.map(async (store, at) => {
        if (isNeeded(store)) stored[at] = await store.notesOf(sender, ids);
      }));
    const unknown = () =>
      claims.flatMap(({ id, versions }) => {
        const kept = this.#keptNotes(sender, id) ?? [];
        const notes = [...kept, ...stored.flatMap((each) => each.get(id) ?? [])];
        const isKnown = (name: string) =>
          notes.some(({ provider, version }) => provider === name && version > 0);
        return versions.filter(([name, version]) => version > 0 && !isKnown(name));
      }).map(([name]) => name);
    const names = unknown();
    const resumes = claims.some(({ resumes }) => resumes);
    const isNamed = ({ provider }: ProgressStore) => resumes || names.includes(provider.name);
    await read(isNamed);
    // A provider that was renamed has the note under its first name.
    if (unknown().length > 0) await read((store) => !isNamed(store));
    return stored;
  }

  #keptNotes(sender: string, id: string): ProgressNote[] | undefined {
    return this.#kept.get(`${sender}/${id}`)?.map(({ progress }) => progress.note);
  }

  #notesOf(sender: string, id: string, stored: readonly SenderNotes[]): readonly NoteInDatabase[] {
    const topic = `${sender}/${id}`;
    const kept = this.#kept.get(topic);
    const notes = this.stores.map((store, at) => {
      const note = newerOf(kept?.[at].progress.note, stored[at].get(id));
      if (kept !== undefined && note === kept[at].progress.note) return kept[at];
      const progress = new ProviderProgress(at, note ?? emptyNote(store.provider.name));
      return new NoteInDatabase(
        store,
        topic,
        progress,
        this.resends.finder(store.provider, sender),
      );
    });
    this.#kept.delete(topic);
    this.#kept.set(topic, notes);
    if (this.#kept.size > MOST_KEPT_STREAMS) this.#kept.delete(this.#kept.keys().next().value!);
    return notes;
  }

  arrived(
    clientId: string,
    { topic, qos }: PublishRequest,
    arrival: Arrival,
  ): ArrivedRecord | undefined {
    const { step } = arrival;
    const stream = step && this.senders.get(clientId)?.claimed?.streams[step[0]];
    if (!stream) return undefined;
    return new ArrivedRecord(stream, stream.link.arrived(step, topic, arrival, qos > 0), arrival);
  }
}

/** A record as the publish pipeline sees it. */
export class ArrivedRecord {
  constructor(
    readonly stream: OpenStream,
    private readonly record: StreamRecord,
    private readonly arrival: Arrival,
  ) {}

  /** A cloned or restored sender has other records in the same places. */
  get place(): string {
    return this.stream.id + this.record.offset;
  }

  get wasConfirmed(): boolean {
    return this.stream.link.wasConfirmed(this.record);
  }

  get isReplay(): boolean {
    return this.stream.link.isReplay(this.record);
  }

  /** True if no database has had the record. Memory and connected subscribers then get it too. */
  get isNew(): boolean {
    return this.record.isMissing.every(Boolean);
  }

  isMissingIn(provider: Provider): boolean {
    return this.markIn(provider) !== undefined;
  }

  readonly markIn = (provider: Provider): RecordMark | undefined => {
    const { stream: { notes }, record, arrival: { resendable } } = this;
    const note = notes.find(({ store }, at) => store.provider === provider && record.isMissing[at]);
    return note && { note, record, resendable };
  };

  answered(accepted: boolean): void {
    const { link } = this.record;
    for (const { index } of link.answered(this.record, accepted)) {
      this.stream.notes[index].writeAlone(link);
    }
  }
}

interface RecordMark extends NoteMark {
  /** Undefined if only the note is written. */
  readonly record?: StreamRecord;
  readonly resendable?: Resendable | undefined;
}

/** The note of one stream in one database. */
class NoteInDatabase implements CommitNote {
  constructor(
    readonly store: ProgressStore,
    private readonly topic: string,
    readonly progress: ProviderProgress,
    private readonly fingerprints: () => SenderFingerprints | undefined,
  ) {}

  begin(marks: readonly RecordMark[]): NoteWrite | undefined {
    const { progress, store: { notes } } = this;
    if (notes === undefined || !hasRoom(notes, progress.note)) return undefined;
    const note = progress.noteWith(recordsOf(marks));
    const home = this.fingerprints();
    const early = home ? marks.filter(({ resendable }) => resendable?.onlyHome === home) : [];
    for (const { resendable } of early) resendable!.addEarly();
    const recent = home?.forProgress();
    return {
      row: notes.row(this.topic, { ...note, recent }) as NoteWrite["row"],
      end: (stored, noted) => {
        const failed = stored.length < marks.length && new Set(early).difference(new Set(stored));
        for (const { resendable } of failed || []) resendable!.takeBack();
        const records = recordsOf(stored);
        progress.committed(records, noted ? note.version : undefined);
        // The database has split the commit to store what it could, and has left the note out.
        if (!noted && records.length > 0) queueMicrotask(() => this.writeAlone(records[0].link));
      },
    };
  }

  /** If this fails, the next commit of a record stores the note. */
  writeAlone(link: StreamLink): void {
    const version = this.progress.note.version + 1;
    this.store.provider.submit({
      rows: [],
      bytes: 0,
      marks: [{ note: this }],
      settled: (failure) => {
        const isStored = failure === undefined && this.progress.note.version >= version;
        if (isStored) link.caughtUp(this.progress, version);
      },
    });
  }
}

function hasRoom(notes: NoteStore<ProgressNote>, { version }: ProgressNote): boolean {
  return version > 0 || notes.values.size() < MOST_NOTES;
}

function recordsOf(marks: readonly RecordMark[]): StreamRecord[] {
  return marks.flatMap(({ record }) => record ?? []);
}
