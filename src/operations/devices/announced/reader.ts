/**
 * Keeps what the announcements say, for as long as somebody asks for the list. Storage has the
 * retained ones. The topic tree has the others, and shows which have changed.
 */
import { TopicRecords } from "../../../broker/channels/append/topic_records.ts";
import { Pace } from "../../../platform/async/pace.ts";
import { inSlices, type Steps } from "../../../platform/async/steps.ts";
import type { OperationsCore } from "../../core.ts";
import { currentValue } from "../../topics/current_value.ts";
import type { TopicsRoute } from "../../topics/route.ts";
import type { SeenTopic } from "../../topics/seen.ts";
import { type AnnouncedKeys, type Announcement, objectIn } from "./announcement.ts";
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

const READS_AT_ONCE = 64;

/** A store is searched for announcements in batches, and only so far. */
const LISTING = { batch: 1_000, most: 300_000 };

/** The estimated size of a stored announcement. */
const USUAL_BYTES = 1_000;

/** Pauses with idle time let the garbage of large announcements be collected. */
const PACE = { stretchMs: 6, pauseMs: 2 };

/** The estimated memory of an announcement, and of each of its values and settings. */
const BYTES = { announcement: 700, field: 300 };

function isAnnouncement(topic: string): boolean {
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

/** It is empty for a topic that has had no message since the start. */
const stampOf = (seen?: SeenTopic) => seen?.messages ? `${seen.messages} ${seen.since}` : "";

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
  /** Is replaced whenever `reads` may give other answers. */
  readonly source?: object;
  /** The most bytes of a payload. */
  readonly longest: number;
}

interface MadeIndex {
  readonly version: number;
  readonly source: TopicRights["source"];
  readonly making: Promise<DeviceIndex>;
  last: DeviceIndex | undefined;
}

/** Returns undefined if the caller may see nothing of the device. */
function narrowed(all: Announcement, reads: (topic: string) => boolean): Announcement | undefined {
  const isRead = ({ topic }: { topic: string }) => reads(topic);
  const { availability } = all;
  const values = all.values.filter(isRead)
    .map((value) => ({ ...value, echoes: value.echoes?.filter(isRead) }));
  const [settings, topics] = [all.settings?.filter(isRead), all.topics?.filter(reads)];
  const unread = all.unread?.filter(isRead);
  if (![values, unread, settings, topics].some((each) => each?.length)) {
    // A count alone lists no device, and only adds to one of which the caller sees more.
    return all.surplus ? { keys: all.keys, values, surplus: all.surplus } : undefined;
  }
  const statuses = availability?.statuses.filter(isRead) ?? [];
  const own = statuses.length > 0 ? { ...availability!, statuses } : undefined;
  return { ...all, values, unread, settings, topics, availability: own };
}

export class AnnouncementReader {
  readonly #read = new Map<string, ReadMessage>();
  /** The topics to read, with their estimated sizes. */
  readonly #unread = new Map<string, number>();
  #listing: Promise<void> | undefined;
  /** By the keys of the rights. */
  readonly #indexes = new Map<string, MadeIndex>();
  /** Counts the changes of `#read`. */
  #version = 0;
  #reading: Promise<void> | undefined;
  /** Why an announcement could not be read since the last answer. */
  #failure: unknown;
  readonly #pace: Pace;

  constructor(private readonly broker: OperationsCore, private readonly tree: TopicsRoute) {
    this.#pace = new Pace(broker.context.clock, PACE.stretchMs, PACE.pauseMs);
  }

  get bytes(): number {
    return this.#read.values().flatMap(({ announcements }) => announcements).reduce(
      (sum, { values, unread = [], settings = [] }) =>
        sum + BYTES.announcement + BYTES.field * (values.length + unread.length + settings.length),
      0,
    );
  }

  /** Finds the announcements that are new or have changed. Returns how many bytes are unread. */
  async look(): Promise<number> {
    await (this.#listing ??= this.#listStored().catch((error) => {
      this.#listing = undefined;
      throw error;
    }));
    await this.tree.visitKnown((seen) => {
      const { topic, messages, bytes } = seen;
      const read = this.#read.get(topic);
      const isNew = read ? messages > 0 && read.stamp !== stampOf(seen) : isAnnouncement(topic);
      if (isNew) this.#unread.set(topic, bytes);
    });
    return this.#unread.values().reduce((sum, bytes) => sum + bytes, 0);
  }

  async #listStored(): Promise<void> {
    if (!this.tree.lacksRetained) return;
    const { routes, retained } = this.broker;
    const channels = [...routes.placements()].map(({ channel }) => channel.store);
    for (const store of new Set([retained, ...channels])) {
      if (store.kind !== "latest" || store.size() === 0) continue;
      const scan = store.topics([]);
      for (let count = 0; count < LISTING.most; count += LISTING.batch) {
        const topics = await scan.next(LISTING.batch);
        if (topics.length === 0) break;
        for (const topic of topics.filter(isAnnouncement)) this.#unread.set(topic, USUAL_BYTES);
        await this.#pace.yieldIfDue();
      }
    }
  }

  readOn(): Promise<void> {
    return this.#reading ??= this.#readOn().finally(() => this.#reading = undefined);
  }

  async #readOn(): Promise<void> {
    while (this.#unread.size > 0) {
      const topics = this.#unread.keys().take(READS_AT_ONCE).toArray();
      const stamps = topics.map((topic) => stampOf(this.tree.last(topic)));
      const payloads = await Promise.all(
        topics.map((topic) =>
          this.#payloadOf(topic).catch((error) => void (this.#failure = error))
        ),
      );
      for (const [i, topic] of topics.entries()) {
        const payload = payloads[i];
        if (payload === undefined) this.#listing = undefined;
        else {
          const read = await inSlices(parse(topic, payload), this.#pace);
          this.#read.set(topic, { ...read, stamp: stamps[i], bytes: payload.length });
          this.#version++;
        }
        this.#unread.delete(topic);
        await this.#pace.yieldIfDue();
      }
    }
  }

  async #payloadOf(topic: string): Promise<Uint8Array> {
    const seen = this.tree.last(topic);
    if (seen && seen.payload.length === seen.bytes) return seen.payload.slice();
    const channel = this.broker.routes.holder(topic);
    if (channel?.kind === "append") {
      const records = await TopicRecords.open(channel, topic, { from: undefined, to: undefined });
      return (await records.newest(1, ({ message }) => message.payload))[0] ?? new Uint8Array();
    }
    return (await currentValue(this.broker, topic))?.message.payload ?? new Uint8Array();
  }

  /**
   * Reads what `look` has found, and returns the devices.
   * @param report is called if storage has failed, so that some may be missing
   */
  async devices(rights: TopicRights, report: (error: unknown) => void): Promise<DeviceIndex> {
    await this.readOn();
    if (this.#failure !== undefined) report(this.#failure);
    this.#failure = undefined;
    const { key, source } = rights;
    let made = this.#indexes.get(key);
    if (made?.version !== this.#version || made.source !== source) {
      const making = inSlices(this.#index(rights), this.#pace);
      made = { version: this.#version, source, making, last: this.known(rights) };
      this.#indexes.set(key, made);
    }
    return made.last = await made.making;
  }

  /** Returns the devices as they last were for such a caller. */
  known({ key, source }: TopicRights): DeviceIndex | undefined {
    const made = this.#indexes.get(key);
    return made?.source === source ? made?.last : undefined;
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
