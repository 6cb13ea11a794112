import { correctedReceiptMs, RECEIVED_HEADER, timeIn } from "../broker/first_receipt.ts";
import type { Sending } from "../broker/publishing/copies.ts";
import type { ClientLink } from "../broker/session/link.ts";
import type { Session } from "../broker/session/session.ts";
import type { Clock } from "../platform/time/clock.ts";
import type { BorrowedMessage } from "../storage/record.ts";
import { crc32c } from "../storage/hashes/crc32c.ts";

/** A bridge has sent its retained values within this time after it has connected. */
const CONNECTING_SECONDS = 300;

/** What the way of a message says about its age. */
export interface Provenance {
  /** True if it came over a bridge or as a redelivery, and so may have come before. */
  readonly relayed: boolean;
  /** When the first saguin received it, in Unix milliseconds. */
  readonly origin?: number;
  /** True if `origin` is by this broker's clock, and not by that one's. */
  readonly isCorrected?: boolean;
  /** The checksum of a payload that has several rows, or that a bridge may send on connecting. */
  readonly checksum?: number;
  /** How long ago a newly connected bridge first sent this topic's retained value. */
  readonly sinceResendMs?: number;
  /** True for that retained value itself, and for a copy of it. */
  readonly isRetainedResend?: boolean;
}

interface FirstRetained {
  /** The monotonic time. */
  readonly at: number;
  readonly checksum: number;
}

/** Tells the messages of bridges from those of devices. */
export class Senders {
  /** Each topic's first retained message on a connection. */
  readonly #firstRetained = new WeakMap<ClientLink, Map<string, FirstRetained>>();

  constructor(
    private readonly clock: Clock,
    private readonly sessionOf: (clientId: string) => Session | undefined,
  ) {}

  provenanceOf(message: BorrowedMessage, sending: Sending | undefined, rows: number): Provenance {
    const { bridge, headers, clientId, retain, topic, payload } = message;
    const given = bridge === "" ? undefined : timeIn(headers, RECEIVED_HEADER);
    const corrected = given === undefined ? undefined : correctedReceiptMs(message);
    const origin = corrected ?? given;
    const isCorrected = corrected !== undefined;
    const checksum = rows > 1 || bridge !== "" && origin === undefined
      ? crc32c(payload)
      : undefined;
    if (sending?.arrival?.snapshot) {
      return {
        relayed: true,
        origin,
        isCorrected,
        checksum,
        sinceResendMs: 0,
        isRetainedResend: true,
      };
    }
    const session = this.sessionOf(clientId);
    const link = session?.lifetime.bridge ? session.link : undefined;
    const relayed = sending?.dup === true || bridge !== "" || link !== undefined;
    if (link === undefined || !retain || origin !== undefined) {
      return { relayed, origin, isCorrected, checksum };
    }
    return this.#ofRetained(link, topic, crc32c(payload));
  }

  #ofRetained(link: ClientLink, topic: string, checksum: number): Provenance {
    if ((link.traffic?.().seconds ?? Infinity) > CONNECTING_SECONDS) {
      this.#firstRetained.delete(link);
      return { relayed: true, checksum };
    }
    const now = this.clock.monotonic();
    const first = this.#firstRetained.getOrInsertComputed(link, () => new Map())
      .getOrInsert(topic, { at: now, checksum });
    const isRetainedResend = checksum === first.checksum;
    return { relayed: true, checksum, sinceResendMs: now - first.at, isRetainedResend };
  }
}
