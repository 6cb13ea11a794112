import type {
  GroupImage,
  Hold,
  InFlight,
  Job,
  Login,
  Position,
  SessionRecord,
  StoredSubscription,
  StoredWill,
} from "../../contract.ts";
import type { ChannelSnapshot } from "../../memory/state.ts";
import { type QoS } from "../../record.ts";
import { ByteReader } from "./byte_reader.ts";
import { decodeRecord, headers, message, properties, SMALLEST } from "./decode_record.ts";
import { PackedRecords } from "./packed_records.ts";
import {
  HAS_PREFETCH,
  IN_FLIGHT_STATES,
  type ManifestEntry,
  SnapshotFault,
  STORE_KINDS,
} from "./format.ts";
import { rangesField } from "../../sessions/acknowledged_ranges.ts";
import { readOrigin } from "../../sessions/in_flight.ts";
import { parseLogin } from "../../sessions/login_text.ts";
import { groupStartPositions } from "../../sessions/readers.ts";
import { parseProgress } from "../../sessions/progress_text.ts";

const SMALLEST_JOB = SMALLEST.record + 4 + 8 + 8;
const SMALLEST_HOLD = SMALLEST.record - 8 + 4 + 2 + 8;

/** It has no position, because that is stored in the file of the broadcast log. */
export interface DecodedSession {
  readonly record: SessionRecord;
  readonly inFlight: readonly InFlight[];
}

/**
 * Payloads share the memory of `body`. If `packed` returns true for an `append` channel, its
 * records stay encoded, which saves memory. Throws a SnapshotFault if the body is damaged.
 */
export function decodeChannels(
  body: Uint8Array,
  packed: (channel: string) => boolean = () => false,
  format?: number,
): ChannelSnapshot[] {
  const from = new ByteReader(body, format);
  const channels = from.list(SMALLEST.channel, () => channel(from, packed));
  from.end();
  return channels;
}

export function decodeManifest(body: Uint8Array, format?: number): ManifestEntry[] {
  const from = new ByteReader(body, format);
  const entries = from.list(SMALLEST.entry, () => ({
    file: from.text(),
    channels: from.list(SMALLEST.text, () => from.text()),
  }));
  from.end();
  return entries;
}

export function decodeSessions(
  body: Uint8Array,
  format?: number,
): { readonly sessions: readonly DecodedSession[]; readonly groups: readonly GroupImage[] } {
  const from = new ByteReader(body, format);
  const sessions = from.list(SMALLEST.session, () => session(from));
  const groups = from.list(SMALLEST.group, () => ({
    name: from.text(),
    cursor: from.offset(),
    returned: from.list(8, () => from.offset()),
  }));
  from.end();
  return { sessions, groups };
}

function channel(from: ByteReader, packed: (channel: string) => boolean): ChannelSnapshot {
  const name = from.text();
  const kind = STORE_KINDS[from.oneOf(STORE_KINDS.length)];
  const next = from.offset();
  const floor = from.offset();
  const jobs = kind === "queue" ? from.list(SMALLEST_JOB, () => decodeJob(from)) : [];
  const pack = kind === "append" && packed(name) ? PackedRecords.read(from) : undefined;
  const listed = kind !== "queue" && pack === undefined;
  const records = listed ? from.list(SMALLEST.record, () => decodeRecord(from)) : [];
  const positions = kind === "append"
    ? from.list(SMALLEST.position, () => decodePosition(from))
    : [];
  if (from.format < 22) positions.push(...groupStartPositions({ name, kind, next, floor }));
  const holds = from.list(SMALLEST_HOLD, () => decodeHold(from));
  const channel = { name, kind, next, floor, records, jobs, positions, holds };
  return pack === undefined ? channel : { ...channel, packed: pack };
}

export function decodeJob(from: ByteReader): Job {
  return {
    ...decodeRecord(from),
    attempts: from.u32(),
    firstDelivered: from.time(),
    lastDelivered: from.time(),
  };
}

export function decodePosition(from: ByteReader): Position {
  return {
    reader: from.text(),
    offset: from.offset(),
    expiry: from.u32(),
    lastSeen: from.time(),
    ...rangesField(from.format >= 22 ? from.list(8, () => from.offset()) : undefined),
    ...from.format >= 24 && from.optional(() => ({ filterProgress: progress(from) })),
  };
}

function progress(from: ByteReader): Position["filterProgress"] {
  const json = from.text();
  try {
    return parseProgress(json);
  } catch (cause) {
    throw new SnapshotFault("is damaged: the progress of a reader's filters is garbled", { cause });
  }
}

export function decodeHold(from: ByteReader): Hold {
  return {
    clientId: from.text(),
    packetId: from.u16(),
    heldAt: from.time(),
    message: message(from),
  };
}

function session(from: ByteReader): DecodedSession {
  const record = {
    clientId: from.text(),
    expiry: from.u32(),
    awaySince: from.time(),
    subscriptions: from.list(SMALLEST.subscription, () => subscription(from)),
    will: from.optional(() => will(from)),
    willDue: from.time(),
    window: from.u16(),
    ...from.format >= 22 && from.optional(() => ({ login: login(from) })),
  };
  return { record, inFlight: from.list(SMALLEST.inFlight, () => inFlight(from)) };
}

function login(from: ByteReader): Login {
  const read = parseLogin(from.text());
  if (read === undefined) throw new SnapshotFault("is damaged: the login of a session is none");
  return read;
}

function subscription(from: ByteReader): StoredSubscription {
  const filter = from.sharedText();
  const qosByte = from.oneOf(HAS_PREFETCH + 3);
  const qos = Math.min(qosByte & ~HAS_PREFETCH, 2) as QoS;
  const prefetch = qosByte & HAS_PREFETCH ? from.u32() : undefined;
  const noLocal = from.bool();
  const retainAsPublished = from.bool();
  const retainHandling = from.oneOf(3) as 0 | 1 | 2;
  const identifier = from.optional(() => from.u32());
  const partitions = from.optional(() => ({
    count: from.u32(),
    indices: from.list(4, () => from.u32()),
  }));
  return {
    filter,
    qos,
    noLocal,
    retainAsPublished,
    retainHandling,
    ...(identifier !== undefined && { identifier }),
    ...(prefetch !== undefined && { prefetch }),
    ...(partitions !== undefined && { partitions }),
    logOffset: from.offset(),
  };
}

function will(from: ByteReader): StoredWill {
  return {
    topic: from.text(),
    payload: from.bytes().slice(),
    qos: from.oneOf(3) as QoS,
    retain: from.bool(),
    delay: from.u32(),
    properties: properties(from),
    headers: headers(from),
    user: from.text(),
  };
}

function inFlight(from: ByteReader): InFlight {
  const offset = from.offset();
  const packetId = from.u16();
  const qos = from.u8();
  if (qos !== 1 && qos !== 2) {
    throw new SnapshotFault(`is damaged: a message in flight has QoS ${qos}`);
  }
  const state = IN_FLIGHT_STATES[from.oneOf(IN_FLIGHT_STATES.length)];
  return { offset, packetId, qos, state, ...readOrigin(from.sharedText()) };
}
