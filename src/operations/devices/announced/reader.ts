/**
 * Keeps what the announcements say, for as long as somebody asks for the list. The topic tree shows
 * which there are and which have changed. Storage has those that are too long for the tree.
 */
import { Pace } from "../../../platform/async/pace.ts";
import { inSlices, type Steps } from "../../../platform/async/steps.ts";
import type { OperationsCore } from "../../core.ts";
import { currentValue } from "../../topics/current_value.ts";
import type { TopicsRoute } from "../../topics/route.ts";
import type { SeenTopic } from "../../topics/seen.ts";
import {
  type AnnouncedKeys,
  type Announcement,
  type MessageField,
  objectIn,
} from "./announcement.ts";
import { DeviceIndex } from "./device_index.ts";
import { readDiscovery } from "./home_assistant.ts";
import { joined } from "./joining.ts";
import { readTasmota } from "./tasmota.ts";
import { readDeviceList } from "./zigbee2mqtt.ts";

const DISCOVERY = /^((?:[^/]*\/)*?)homeassistant\/(\w+)(?:\/[\w-]+){1,2}\/config$/;
const TASMOTA = /^((?:[^/]*\/)*?)tasmota\/discovery\/\w+\/(config|sensors)$/;
const DEVICE_LIST = "/bridge/devices";

/** No convention has longer topics. */
const LONGEST_TOPIC = 512;

const READS_AT_ONCE = 32;

/** Pauses with idle time let the garbage of large announcements be collected. */
const PACE = { stretchMs: 6, pauseMs: 2 };

/** The estimated memory of an announcement, and of each of its values and settings. */
const BYTES = { announcement: 700, field: 300 };

function isAnnouncement({ topic }: SeenTopic): boolean {
  if (topic.length > LONGEST_TOPIC) return false;
  return topic.endsWith("/config")
    ? DISCOVERY.test(topic) || TASMOTA.test(topic)
    : topic.endsWith(DEVICE_LIST) || topic.endsWith("/sensors") && TASMOTA.test(topic);
}

interface ReadMessage {
  /** Changes with each message of the topic. */
  readonly stamp: string;
  readonly bytes: number;
  readonly announcements: readonly Announcement[];
  /** Tasmota's two messages are read together. */
  readonly ofTasmota?: AnnouncedKeys;
}

const stampOf = ({ messages, at, since }: SeenTopic) => `${messages} ${at} ${since}`;

function* parse(topic: string, payload: Uint8Array): Steps<Omit<ReadMessage, "stamp" | "bytes">> {
  if (topic.endsWith(DEVICE_LIST)) {
    return { announcements: yield* readDeviceList(payload, topic.slice(0, -DEVICE_LIST.length)) };
  }
  const message = objectIn(payload);
  const [, prefix, platform] = DISCOVERY.exec(topic) ?? [];
  if (platform === undefined) return { announcements: [], ofTasmota: message };
  const announcements: Announcement[] = [];
  for (const each of message ? readDiscovery(message, platform, prefix) : []) {
    yield void announcements.push(each);
  }
  return { announcements };
}

/** What a caller may see. */
export interface TopicRights {
  /** Equal for callers with the same rights. */
  readonly key: string;
  readonly reads?: (topic: string) => boolean;
  /** The most bytes of a payload. */
  readonly longest: number;
}

interface MadeIndex {
  readonly version: number;
  readonly making: Promise<DeviceIndex>;
  last: DeviceIndex | undefined;
}

/** Returns undefined if the caller may see nothing of the device. */
function narrowed(all: Announcement, reads: (topic: string) => boolean): Announcement | undefined {
  const isRead = ({ topic }: MessageField) => reads(topic);
  const { availability } = all;
  const values = all.values.filter(isRead)
    .map((value) => ({ ...value, echoes: value.echoes?.filter(isRead) }));
  const [settings, topics] = [all.settings?.filter(isRead), all.topics?.filter(reads)];
  if (values.length + (settings?.length ?? 0) + (topics?.length ?? 0) === 0) return undefined;
  const statuses = availability?.statuses.filter(isRead) ?? [];
  const own = statuses.length > 0 ? { ...availability!, statuses } : undefined;
  return { ...all, values, settings, topics, availability: own };
}

export class AnnouncementReader {
  readonly #read = new Map<string, ReadMessage>();
  readonly #unread = new Set<SeenTopic>();
  /** By the keys of the rights. */
  readonly #indexes = new Map<string, MadeIndex>();
  /** Counts the changes of `#read`. */
  #version = 0;
  #reading: Promise<void> | undefined;
  /** Why an announcement could not be read since the last answer. */
  #failure: unknown;

  constructor(private readonly broker: OperationsCore, private readonly tree: TopicsRoute) {}

  get bytes(): number {
    return this.#read.values().flatMap(({ announcements }) => announcements).reduce(
      (sum, { values, settings = [] }) =>
        sum + BYTES.announcement + BYTES.field * (values.length + settings.length),
      0,
    );
  }

  /** Finds the announcements that have changed in the tree. Returns how many bytes are unread. */
  async look(): Promise<number> {
    const gone = new Set(this.#read.keys());
    let bytes = 0;
    await this.tree.visitKnown((seen) => {
      if (!gone.delete(seen.topic) && !isAnnouncement(seen)) return;
      if (this.#read.get(seen.topic)?.stamp === stampOf(seen)) return;
      this.#unread.add(seen);
      bytes += seen.bytes;
    });
    for (const topic of gone) this.#read.delete(topic);
    this.#version += gone.size;
    return bytes;
  }

  readOn(): Promise<void> {
    return this.#reading ??= this.#readOn().finally(() => this.#reading = undefined);
  }

  #pace(): Pace {
    return new Pace(this.broker.context.clock, PACE.stretchMs, PACE.pauseMs);
  }

  async #readOn(): Promise<void> {
    const pace = this.#pace();
    while (this.#unread.size > 0) {
      const batch = this.#unread.values().take(READS_AT_ONCE).toArray();
      const stamps = batch.map(stampOf);
      const payloads = await Promise.all(
        batch.map((seen) => this.#payloadOf(seen).catch((error) => void (this.#failure = error))),
      );
      for (const [i, seen] of batch.entries()) {
        const payload = payloads[i];
        if (payload !== undefined) {
          const read = await inSlices(parse(seen.topic, payload), pace);
          this.#read.set(seen.topic, { ...read, stamp: stamps[i], bytes: payload.length });
          this.#version++;
        }
        this.#unread.delete(seen);
        await pace.yieldIfDue();
      }
    }
  }

  async #payloadOf(seen: SeenTopic): Promise<Uint8Array> {
    if (seen.payload.length === seen.bytes) return seen.payload.slice();
    const stored = await currentValue(this.broker, seen.topic);
    return stored?.message.payload ?? new Uint8Array();
  }

  /**
   * Reads what `look` has found, and returns the devices.
   * @param report is called if storage has failed, so that some may be missing
   */
  async devices(rights: TopicRights, report: (error: unknown) => void): Promise<DeviceIndex> {
    await this.readOn();
    if (this.#failure !== undefined) report(this.#failure);
    this.#failure = undefined;
    let made = this.#indexes.get(rights.key);
    if (made?.version !== this.#version) {
      const making = inSlices(this.#index(rights), this.#pace());
      this.#indexes.set(rights.key, made = { version: this.#version, making, last: made?.last });
    }
    return made.last = await made.making;
  }

  /** Returns the devices as they last were for such a caller. */
  known({ key }: TopicRights): DeviceIndex | undefined {
    return this.#indexes.get(key)?.last;
  }

  *#index({ reads, longest }: TopicRights): Steps<DeviceIndex> {
    const visible = (topic: string) => {
      const message = this.#read.get(topic);
      return message && message.bytes <= longest && reads?.(topic) !== false ? message : undefined;
    };
    const all: Announcement[] = [];
    // The order in which announcements came must not decide between them.
    for (const topic of [...this.#read.keys()].sort()) {
      const { announcements = [], ofTasmota } = visible(topic) ?? {};
      const [, prefix, part] = ofTasmota ? TASMOTA.exec(topic)! : [];
      const tasmota = part === "config" &&
        readTasmota(ofTasmota!, visible(topic.replace(/config$/, "sensors"))?.ofTasmota, prefix);
      for (const each of tasmota ? [tasmota] : announcements) {
        const own = reads ? narrowed(each, reads) : each;
        yield void (own && all.push(own));
      }
    }
    return yield* DeviceIndex.of(yield* joined(all));
  }
}
