/**
 * Keeps the newest birth message of each Sparkplug node and device. It is needed to decode their
 * data messages, which omit metric names and types. Beside each birth it keeps whether the sender has
 * died since, because its aliases may then have changed.
 *
 * Birth messages are stored, because a device behind a bridge does not resend them when this broker
 * restarts. They are stored outside the tables, so retention does not delete them. A compressed
 * copy stays in memory, because a publish cannot wait for a storage read.
 */
import { Buffer } from "node:buffer";
import type { Log } from "../../platform/log/log.ts";
import { memory } from "../../platform/memory/account.ts";
import { type ProblemWarning, warning } from "../../platform/problem.ts";
import { quoted } from "../../platform/text/visible.ts";
import type { Provider } from "../../storage/contract.ts";
import { type MessageRecordRow, retainedText, storeRows } from "../../storage/notes/rows.ts";
import type { NoteOf } from "../../storage/notes/kind.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import {
  type PackedMetric,
  SPARKPLUG_BIRTH,
  SPARKPLUG_SESSION,
} from "../../storage/notes/table_kinds.ts";
import {
  afterBirth,
  type ArrivedMessage,
  continuesRun,
  type DeviceDeath,
  deviceDeath,
  isOutdatedDeath,
  isOvertakenBy,
  NO_BIRTHS,
  type OpenBirths,
} from "./sparkplug_deaths.ts";
import { Declarations } from "./sparkplug_declarations.ts";
import { readSparkplugTopic } from "./sparkplug_topic.ts";
import { BirthWaits } from "./sparkplug_waits.ts";

/**
 * The internal store for Sparkplug birth messages has four kinds of entries:
 * - `birth/<topic>` holds one birth message.
 * - `session/<topic>` holds what `sparkplug_deaths.ts` needs to judge the sender's next messages, and
 *   whether the sender has died. It is absent if there is nothing to say.
 * - `recalled/<table>` marks an SQL table as migrated: the birth messages that earlier saguin
 *   versions kept in it have been copied into this store.
 * - `waits/…` are the notes of `BirthWaits`.
 */
const BIRTH = "birth/";
const SESSION = "session/";

/** Above this total size of the compressed births, the least recently used one is deleted. */
const MOST_BYTES = 64 * 1024 * 1024;

/** An estimate. The topic and the compressed metrics are counted separately. */
const BYTES_OF_A_BIRTH = 400;

const MOST_CACHED_BYTES = 16 * 1024 * 1024;

export const BIRTHS_AT_ONCE = 250;

type BirthSession = NoteOf<typeof SPARKPLUG_SESSION>;

interface Birth {
  readonly topic: string;
  readonly packed: Uint8Array;
  /** True if the birth is in the database, or is being written to it. */
  saved: boolean;
  bdSeq?: string;
  /** The last stored bdSeq, if a crash may have lost a later birth. */
  doubtedBdSeq?: string;
  open: OpenBirths;
  ended?: BirthSession["ended"];
  /** Of a node: the last `seq` that it or one of its devices has sent, with that message's time and run. */
  seq?: number;
  at?: number;
  run?: number;
  /** Of a device: its last data since the start, or else its birth. */
  last?: ArrivedMessage;
  death?: DeviceDeath;
  /** True if the note of the session has changed since it was written. */
  changed?: boolean;
}

/** These writes become part of the transaction that stores a published message. */
export interface BirthWrites {
  readonly rows: readonly MessageRecordRow[];
  /** True if later messages would be misread after a crash that lost them. */
  readonly isUrgent: boolean;
  /** Reports a failed transaction. The birth is tried again with the sender's next message. */
  failed(): void;
}

export class Births {
  /** The map is ordered by the senders' last activity, least recent first. */
  readonly #births = new Map<string, Birth>();
  /** The births of each node's devices. */
  readonly #devices = new Map<string, Set<Birth>>();
  /** The last known births of the senders that have sent data by alias after their death. */
  readonly #missed = new Set<Birth>();
  readonly #cache = new Map<string, Declarations>();
  /** The topics of the births that were dropped from memory, but are still in the database. */
  readonly #dropped = new Set<string>();
  #bytes = 0;
  #cachedBytes = 0;
  #runs = 0;
  readonly close = memory.add({
    name: "sparkplug_births",
    measure: (report) => report(this.#bytes + this.#cachedBytes, "broker", "sparkplug"),
    drop: () => {
      this.#cache.clear();
      this.#cachedBytes = 0;
    },
  });

  private constructor(
    private readonly provider: Provider,
    private readonly notes: NoteStore<PackedMetric[]>,
    private readonly log: Log,
    private readonly mostBytes: number,
    readonly waits: BirthWaits,
  ) {}

  static async open(provider: Provider, log: Log, mostBytes = MOST_BYTES): Promise<Births> {
    const notes = await NoteStore.open(provider, SPARKPLUG_BIRTH);
    const waits = await BirthWaits.open(provider, log);
    const births = new Births(provider, notes, log, mostBytes, waits);
    const stored: [offset: number, birth: Birth][] = [];
    for await (const { offset, message: { topic, payload } } of notes.records(`${BIRTH}#`)) {
      const packed = new Uint8Array(payload);
      stored.push([offset, {
        topic: topic.slice(BIRTH.length),
        packed,
        saved: true,
        open: NO_BIRTHS,
      }]);
    }
    const sessions = new NoteStore(provider, SPARKPLUG_SESSION).sound(`${SESSION}#`);
    const byTopic = new Map(stored.map((each) => [each[1].topic, each]));
    for await (const { topic, offset, note } of sessions) {
      // A release that knows no sessions may have deleted or replaced the birth.
      const [bornAt, birth] = byTopic.get(topic.slice(SESSION.length)) ?? [0];
      if (birth === undefined) births.#dropped.add(topic.slice(SESSION.length));
      else if (offset >= bornAt) restoreSession(birth, note, offset < waits.crashOffset);
    }
    for (const [, birth] of stored.sort(([a], [b]) => a - b)) births.#add(birth);
    return births;
  }

  has(sender: string): boolean {
    return this.#births.has(sender);
  }

  /** Notes a message of a node or of its devices. Returns its run, if the node's birth is known. */
  runOf(node: string, seq: number, at: number): number | undefined {
    const birth = this.#births.get(node);
    if (birth === undefined) return undefined;
    if (!continuesRun(birth, seq, at)) birth.run = ++this.#runs;
    birth.seq = seq;
    birth.at = at;
    return birth.run;
  }

  /** This does not write to storage; use `writesFor` for that. */
  remember(topic: string, packed: Uint8Array, bdSeq?: string, order?: ArrivedMessage): void {
    const known = this.#births.get(readSparkplugTopic(topic).sender);
    const open = afterBirth(known?.open ?? NO_BIRTHS, bdSeq);
    // A birth can overtake data too, so it does not show that all earlier data has arrived.
    const last = known === undefined ? order : known.last;
    if (known?.topic === topic && Buffer.compare(known.packed, packed) === 0) {
      known.changed ||= known.bdSeq !== bdSeq || known.death !== undefined;
      Object.assign(known, { bdSeq, doubtedBdSeq: undefined, open, death: undefined });
      return this.#end(known, undefined);
    }
    if (known !== undefined && known.topic !== topic) this.#dropped.add(known.topic);
    // The topic may be a slice of a larger text, which the copy does not keep in memory.
    this.#add({ topic: structuredClone(topic), packed, saved: false, bdSeq, open, last });
  }

  /**
   * Notes a death, which for a node is also that of its devices. A repeat gets the same answer.
   * @param order given only for a device, since a node writes its death when it connects
   * @param isLate true for the Will of a connection whose node has been born on a newer one
   * @returns false if the death is outdated, and so changes nothing
   */
  died(sender: string, bdSeq: string | undefined, order?: ArrivedMessage, isLate = false): boolean {
    const own = this.#births.get(sender);
    if (own !== undefined && isOutdatedDeath(own.open, bdSeq)) return false;
    if (isLate) {
      // This node's Wills may not match its births, so no earlier birth may outdate its next death.
      if (own !== undefined) Object.assign(own, { open: own.open.slice(-1), changed: true });
      return false;
    }
    if (own !== undefined) {
      own.open = NO_BIRTHS;
      setDeath(own, order && deviceDeath(order, own.last));
      // It may belong to the lost birth or be outdated, so it counts but puts no alias in doubt.
      if (bdSeq !== undefined && (own.doubtedBdSeq ?? bdSeq) !== bdSeq) return true;
    }
    for (const birth of [own, ...this.#devices.get(sender) ?? []]) {
      if (birth !== undefined && birth.ended === undefined) this.#end(birth, "died");
    }
    return true;
  }

  /** Notes a device's data. Returns true if the device sent it before its DDEATH. */
  isOvertaken(sender: string, data: ArrivedMessage | undefined): boolean {
    const birth = this.#births.get(sender);
    if (birth === undefined) return false;
    const { death } = birth;
    birth.last = data;
    if (death === undefined) return false;
    const isOvertaken = data !== undefined && isOvertakenBy(death, data);
    if (!isOvertaken) setDeath(birth, undefined);
    else if (!death.hasGap) setDeath(birth, { ...death, hasGap: true });
    return isOvertaken;
  }

  /** Notes data by alias. Returns true if the sender has died, so that a birth was missed. */
  usedAlias(sender: string): boolean {
    const birth = this.#births.get(sender);
    if (birth?.ended === undefined) return false;
    if (birth.ended === "died") {
      this.log.warn("a Sparkplug birth was missed; aliases get the names of the last one", {
        topic: birth.topic,
      });
    }
    this.#end(birth, "missed_birth");
    return true;
  }

  /** It is an alert too, because values in wrong columns also mislead the rules that watch them. */
  problems(): ProblemWarning[] {
    const [first] = this.#missed;
    if (first === undefined) return [];
    const others = this.#missed.size > 1 ? ` and ${this.#missed.size - 1} more` : "";
    const says = (where: string) =>
      `A Sparkplug birth was missed${where}, so values may be stored under the wrong names. ` +
      "Ask the node for a rebirth from your host application, or set broker.mqtt.sparkplug.request_rebirth";
    const namingText = says(` on ${quoted(first.topic)}${others}`);
    return [{ ...warning("missed_birth", "", says("")), namingText, alert: {} }];
  }

  #end(birth: Birth, ended: Birth["ended"]): void {
    if (birth.ended === ended) return;
    birth.ended = ended;
    birth.changed = true;
    if (ended === "missed_birth") this.#missed.add(birth);
    else this.#missed.delete(birth);
  }

  /** Also marks the sender as recently used. */
  of(sender: string): Declarations | undefined {
    const birth = this.#births.get(sender);
    if (birth === undefined) return undefined;
    this.#births.delete(sender);
    this.#births.set(sender, birth);
    const cached = this.#cache.get(sender);
    if (cached !== undefined) return cached;
    const metrics = this.notes.parse({ topic: BIRTH + birth.topic, payload: birth.packed });
    if (metrics === undefined) {
      this.#remove(sender);
      this.#dropped.add(birth.topic);
      return undefined;
    }
    const declarations = new Declarations(metrics);
    memory.grew(declarations.bytes);
    const most = memory.short ? MOST_CACHED_BYTES / 8 : MOST_CACHED_BYTES;
    for (const oldest of this.#cache.keys()) {
      if (this.#cachedBytes + declarations.bytes <= most) break;
      this.#uncache(oldest);
    }
    this.#cache.set(sender, declarations);
    this.#cachedBytes += declarations.bytes;
    return declarations;
  }

  /** Returns undefined if there is nothing new to save. */
  writesFor(topic: string): BirthWrites | undefined {
    const { kind, sender } = readSparkplugTopic(topic);
    const own = this.#births.get(sender);
    const isNew = own?.saved === false;
    const births = isNew || own?.changed ? [own] : [];
    // A node's death must not bring back the birth of a device that was erased.
    for (const device of kind === "DEATH" && this.#devices.get(sender) || []) {
      if (device.saved && device.changed) births.push(device);
    }
    if (births.length === 0) return undefined;
    if (isNew) own.saved = true;
    for (const birth of births) birth.changed = false;
    const dropped = [...this.#dropped];
    this.#dropped.clear();
    return {
      rows: [
        ...dropped.flatMap((topic) => this.#deletions(topic)),
        ...isNew ? [this.#row(BIRTH + own.topic, own.packed)] : [],
        ...births.map((birth) => this.#row(SESSION + birth.topic, sessionOf(birth))),
      ],
      isUrgent: isNew || kind === "BIRTH" && !this.waits.areAllowed,
      failed: () => {
        if (isNew) own.saved = false;
        for (const birth of births) birth.changed = true;
        for (const topic of dropped) {
          const current = this.#births.get(readSparkplugTopic(topic).sender);
          if (current?.topic !== topic) this.#dropped.add(topic);
        }
      },
    };
  }

  /**
   * Deletes the matching births from storage. The copies in memory are kept, so that the metric
   * names are still known if the device keeps publishing. In that case, its birth message is stored
   * again.
   */
  async erase(matches: (topic: string) => boolean): Promise<void> {
    const births = [...this.#births.values()].filter(({ topic }) => matches(topic));
    while (births.length > 0) {
      const some = births.splice(0, BIRTHS_AT_ONCE);
      for (const birth of some) {
        birth.saved = false;
        if (birth.ended !== undefined) this.#end(birth, "died");
      }
      await storeRows(this.provider, some.flatMap(({ topic }) => this.#deletions(topic)));
    }
  }

  #deletions(topic: string): MessageRecordRow[] {
    return [this.#row(BIRTH + topic), this.#row(SESSION + topic)];
  }

  /** Without a payload, the write deletes the note. */
  #row(note: string, payload: Uint8Array = new Uint8Array(0)): MessageRecordRow {
    const message = { ...retainedText(note, ""), payload };
    return { kind: "retain", store: this.notes.values, message, offset: 0 };
  }

  #add(birth: Birth): void {
    const { sender, node } = readSparkplugTopic(birth.topic);
    this.#remove(sender);
    this.#dropped.delete(birth.topic);
    this.#bytes += sizeOf(birth);
    memory.grew(sizeOf(birth));
    for (const [silent, { topic }] of this.#births) {
      if (this.#bytes <= this.mostBytes) break;
      this.#remove(silent);
      this.#dropped.add(topic);
      this.log.warn("too many Sparkplug births; deleted the least recently used birth", {
        topic,
      });
    }
    this.#births.set(sender, birth);
    if (node !== sender) this.#devices.getOrInsertComputed(node, () => new Set()).add(birth);
    if (birth.ended === "missed_birth") this.#missed.add(birth);
  }

  #remove(sender: string): void {
    const birth = this.#births.get(sender);
    if (birth === undefined) return;
    this.#bytes -= sizeOf(birth);
    this.#births.delete(sender);
    this.#missed.delete(birth);
    this.#uncache(sender);
    const { node } = readSparkplugTopic(birth.topic);
    const devices = this.#devices.get(node);
    if (devices?.delete(birth) && devices.size === 0) this.#devices.delete(node);
  }

  #uncache(sender: string): void {
    this.#cachedBytes -= this.#cache.get(sender)?.bytes ?? 0;
    this.#cache.delete(sender);
  }
}

function setDeath(birth: Birth, death: DeviceDeath | undefined): void {
  birth.changed ||= birth.death !== death;
  birth.death = death;
}

function sessionOf({ bdSeq, open, ended, death }: Birth): Uint8Array | undefined {
  if ((bdSeq ?? ended ?? death) === undefined) return undefined;
  const earlier = open.length > 1 ? open.slice(0, -1) : undefined;
  const session: BirthSession = { bdSeq, earlier, ended, death };
  return new TextEncoder().encode(JSON.stringify(session));
}

/** @param isInDoubt true if a crash may have lost a later birth */
function restoreSession(birth: Birth, session: BirthSession, isInDoubt: boolean): void {
  const { bdSeq, earlier = NO_BIRTHS, ended, death } = session;
  birth.open = ended === undefined ? afterBirth(earlier, bdSeq) : NO_BIRTHS;
  birth.death = death;
  if (isInDoubt) birth.doubtedBdSeq = bdSeq;
  else birth.bdSeq = bdSeq;
  if (!isInDoubt || ended === "missed_birth") birth.ended = ended;
}

function sizeOf({ topic, packed }: Birth): number {
  return 2 * topic.length + packed.length + BYTES_OF_A_BIRTH;
}
