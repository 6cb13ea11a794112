import { RECEIVED_HEADER, timeIn } from "../broker/first_receipt.ts";
import type { ClientLink } from "../broker/session/link.ts";
import type { Session } from "../broker/session/session.ts";
import type { BorrowedMessage } from "../storage/record.ts";
import { crc32c } from "../storage/snapshot/crc32c.ts";

/** A bridge has sent its retained values within this time after it has connected. */
const CONNECTING_SECONDS = 300;

/** What the way of a message says about its age. */
export interface Provenance {
  /** True if it came over a bridge or as a redelivery, and so may have come before. */
  readonly relayed: boolean;
  /** When the first saguin received it, in Unix milliseconds by that broker's clock. */
  readonly origin?: number;
  /** The checksum of a retained payload from a bridge that gives no `origin`. */
  readonly checksum?: number;
  /** True if that is the topic's first retained payload on a new connection. */
  readonly onConnecting?: boolean;
}

/** Tells the messages of bridges from those of devices. */
export class Senders {
  readonly #retainedTopics = new WeakMap<ClientLink, Set<string>>();

  constructor(private readonly sessionOf: (clientId: string) => Session | undefined) {}

  /** Call it once for each message. */
  provenanceOf(message: BorrowedMessage, isRedelivery: boolean): Provenance {
    const { bridge, headers, clientId, retain, topic, payload } = message;
    const origin = bridge === "" ? undefined : timeIn(headers, RECEIVED_HEADER);
    if (origin !== undefined) return { relayed: true, origin };
    const session = this.sessionOf(clientId);
    const link = session?.lifetime.bridge ? session.link : undefined;
    const relayed = isRedelivery || bridge !== "" || link !== undefined;
    if (link === undefined || !retain) return { relayed };
    return { relayed, checksum: crc32c(payload), onConnecting: this.#isFirst(link, topic) };
  }

  #isFirst(link: ClientLink, topic: string): boolean {
    if ((link.traffic?.().seconds ?? Infinity) > CONNECTING_SECONDS) {
      this.#retainedTopics.delete(link);
      return false;
    }
    const topics = this.#retainedTopics.get(link) ?? new Set();
    if (topics.has(topic)) return false;
    this.#retainedTopics.set(link, topics.add(topic));
    return true;
  }
}
