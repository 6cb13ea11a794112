/**
 * Notes in each database which records of a bridge it has. A note shares the commit of its records,
 * so any copy of the database says what that copy lacks. A note that fails refuses no record.
 */
import { coalesced } from "../../platform/async/coalesced.ts";
import type { Provider } from "../../storage/contract.ts";
import { STREAM_PROGRESS } from "../../storage/notes/bridge_kinds.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import { recordSize } from "../../storage/record.ts";
import { type ControlRequest, reply, utf8 } from "../control/request.ts";
import type { ClientLink } from "../session/link.ts";
import { inRanges, subtract, unite } from "./offset_ranges.ts";
import {
  MOST_RANGES,
  MOST_STREAMS,
  PROGRESS_TOPIC,
  type ProgressNote,
  shortHash,
  StepKind,
  type StreamClaim,
  type StreamStep,
  type StreamVerdict,
} from "./progress_format.ts";

const MOST_NOTES = 100_000;
const MOST_OWED_TOPICS = 1_000;

interface OpenNote {
  readonly provider: Provider;
  readonly note: ProgressNote;
  readonly write: () => void;
}

export class ReceivedStreams {
  /** By client id. A stream has one note for each database. */
  readonly #links = new Map<string, { link: ClientLink; streams: OpenNote[][] }>();
  readonly #databases: readonly Provider[];

  constructor(providers: readonly Provider[]) {
    this.#databases = providers.filter(({ kind }) => kind !== "memory");
  }

  /** @throws StorageFailure */
  async open(request: ControlRequest, claims: readonly StreamClaim[]): Promise<StreamVerdict[]> {
    const { session, session: { user, clientId }, link } = request;
    const sender = shortHash(JSON.stringify([user, clientId]));
    const keys = claims.map(({ id }) => `${sender}/${id}`);
    const stored = await Promise.all(this.#databases.map((each) => load(each, sender, keys)));
    const streams: OpenNote[][] = [];
    if (session.link === link) this.#links.set(clientId, { link, streams });
    return claims.map((claim, stream) => {
      const notes = stored.map((each) => each[stream]);
      const verdict = { sender, ...reconcile(claim, notes) };
      streams.push(this.#databases.map((provider, at) => {
        const [note, store] = [notes[at], new NoteStore(provider, STREAM_PROGRESS)];
        // This microtask is queued before the record is submitted, so it runs before the commit.
        const write = coalesced(queueMicrotask, () => {
          if (this.#links.get(clientId)?.streams !== streams) return;
          if (note.version === 0 && store.values.size() >= MOST_NOTES) return;
          note.version = Math.max(note.version, verdict.base) + 1;
          const row = store.row(keys[stream], note);
          const payload = utf8(`${stream} ${at} ${note.version - verdict.base}`);
          const report = { topic: PROGRESS_TOPIC, payload, correlationData: undefined };
          provider.submit({
            rows: [row],
            bytes: recordSize(row.message),
            uncounted: true,
            settled: (failure) => {
              if (failure === undefined && session.link === link) reply(request, report);
            },
          });
        });
        return { provider, note, write };
      }));
      return verdict;
    });
  }

  close(clientId: string, link: ClientLink): void {
    if (this.#links.get(clientId)?.link === link) this.#links.delete(clientId);
  }

  arrived(clientId: string, topic: string, step: StreamStep): StreamRecord | undefined {
    const notes = this.#links.get(clientId)?.streams[step[0]];
    return notes && new StreamRecord(notes, topic, step);
  }
}

/** Also removes the oldest of the notes that the sender no longer asks for. */
async function load(provider: Provider, sender: string, keys: string[]): Promise<ProgressNote[]> {
  const store = await NoteStore.open(provider, STREAM_PROGRESS);
  const notes = keys.map(() => ({ provider: provider.name, version: 0, has: [], owed: {} }));
  const unused = [];
  for await (const { topic, offset, note } of store.sound(`${sender}/+`)) {
    if (keys.includes(topic)) Object.assign(notes[keys.indexOf(topic)], note);
    else unused.push({ topic, offset });
  }
  await store.remove(unused.sort((a, b) => b.offset - a.offset).slice(MOST_STREAMS));
  return notes;
}

/** Finds the notes that are behind, and adds to the others what never needed a write there. */
function reconcile(claim: StreamClaim, notes: ProgressNote[]): Omit<StreamVerdict, "sender"> {
  const reported = new Map(claim.versions.filter(([, version]) => version > 0));
  const allGone = reported.size > 0 && notes.every(({ version }) => version === 0);
  const behind = notes.filter((note) =>
    allGone || note.version < (reported.get(note.provider) ?? 0)
  );
  for (const note of notes) {
    // A restored sender uses the offsets from `top` on for other records.
    note.has = subtract(note.has, [[claim.top, Infinity]]);
    if (!behind.includes(note)) note.has = unite(note.has, claim.settled);
  }
  return {
    behind,
    versions: notes.map(({ provider, version }) => [provider, version]),
    base: Math.max(claim.base, ...notes.map(({ version }) => version)),
  };
}

/** One record of a stream, from its arrival to its answer. */
export class StreamRecord {
  readonly #lacking: readonly OpenNote[];
  #written: readonly OpenNote[] | undefined;
  #hash: string | undefined;

  constructor(
    private readonly notes: readonly OpenNote[],
    private readonly topic: string,
    private readonly step: StreamStep,
  ) {
    const [, offset, , kind] = step;
    const lacks = ({ note }: OpenNote) =>
      !inRanges(note.has, offset) || offset >= (this.#owedIn(note)?.[0] ?? Infinity);
    this.#lacking = kind === StepKind.Again ? notes.filter(lacks) : notes;
  }

  /** True if no database has had the record. Memory and connected subscribers then get it too. */
  get isNew(): boolean {
    return this.#lacking.length === this.notes.length;
  }

  isMissingIn(provider: Provider): boolean {
    return this.#lacking.some((each) => each.provider === provider);
  }

  /** Call it just before the record is submitted to `homes`. */
  storing(homes: readonly Provider[]): void {
    this.#note(true);
    this.#written = this.#lacking.filter(({ provider }) => homes.includes(provider));
    for (const { write } of this.#written) write();
  }

  answered(accepted: boolean): void {
    if (accepted && this.#written !== undefined) return;
    this.#note(accepted);
    for (const { write } of this.#written ?? []) write();
  }

  #note(accepted: boolean): void {
    const [, offset, span, kind] = this.step;
    for (const { note } of this.notes) {
      note.has = unite(note.has, [[offset + 1 - span, offset + 1]]).slice(0, MOST_RANGES);
    }
    for (const { note } of this.#lacking) {
      const owed = this.#owedIn(note);
      if (owed === undefined) {
        if (accepted && kind !== StepKind.Late) continue;
        if (Object.keys(note.owed).length >= MOST_OWED_TOPICS) continue;
        note.owed[this.#key] = [accepted ? offset + 1 : offset, offset];
      } else if (!accepted) {
        note.owed[this.#key] = [Math.min(owed[0], offset), Math.max(owed[1], offset)];
      } else if (kind === StepKind.Next && offset >= owed[1]) delete note.owed[this.#key];
      else if (kind !== StepKind.Ahead) owed[0] = Math.max(owed[0], offset + 1);
    }
  }

  get #key(): string {
    return this.#hash ??= shortHash(this.topic);
  }

  #owedIn({ owed }: ProgressNote): ProgressNote["owed"][string] | undefined {
    // The topic is hashed only if any topic is owed.
    for (const _ in owed) return owed[this.#key];
  }
}
