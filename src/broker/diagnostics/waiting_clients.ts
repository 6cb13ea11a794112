import { DiskFull } from "../../storage/contract.ts";
import type { FailedWrite } from "../refusals/reason.ts";

/** The time that a client gets to reconnect and send again. */
const RETURN_MS = 30_000;
const REMEMBERED_MS = 600_000;
/** Clients that never return must not fill the memory. */
const MOST_REMEMBERED = 20_000;

/** Every test write has shown room for this much, so a smaller publish does not fail for its size. */
export const SMALL_PUBLISH_BYTES = 64 * 1024;
/** A large publish gets its code when it has been sent again so often, each time after good test writes. */
const MOST_RESENDS = 2;

interface LargePublish {
  readonly key: string;
  readonly bytes: number;
}

/** What outlasts the connections of a client whose publishes got no answer. Times are monotonic. */
export class WaitingClient {
  publishedAt = 0;
  leftAt = -Infinity;
  connections = 0;
  #largest: LargePublish | undefined;
  #resent = { key: "", times: 0 };
  #tooLarge = { bytes: Infinity, until: 0 };

  /**
   * Takes a failed publish. Returns true if the disk has room for test writes but not for this one, so
   * that it would hold up the client's other messages for good.
   */
  isTooLarge(
    { failure, topic }: FailedWrite,
    packetId: number,
    bytes: number,
    now: number,
  ): boolean {
    if (!(failure instanceof DiskFull) || bytes <= SMALL_PUBLISH_BYTES) return false;
    const key = `${packetId} ${bytes} ${topic}`;
    if (key === this.#resent.key && this.#resent.times >= MOST_RESENDS) {
      this.#resent = { key: "", times: 0 };
      // The next picture of a camera would cost the same reconnects.
      this.#tooLarge = { bytes: bytes / 2, until: now + REMEMBERED_MS };
    }
    if (now < this.#tooLarge.until && bytes >= this.#tooLarge.bytes) return true;
    if (bytes > (this.#largest?.bytes ?? 0)) this.#largest = { key, bytes };
    return false;
  }

  /** Call it when the broker closes the connection because test writes have worked. */
  askedToResend(): void {
    const key = this.#largest?.key ?? "";
    this.#resent = { key, times: key === this.#resent.key ? this.#resent.times + 1 : 1 };
    this.#largest = undefined;
  }
}

export class WaitingClients {
  /** The client whose publish failed longest ago is the first. */
  readonly #clients = new Map<string, WaitingClient>();

  /** Call it for each publish that finds storage unavailable. */
  published(clientId: string, now: number): WaitingClient {
    const client = this.#clients.get(clientId) ?? new WaitingClient();
    this.#clients.delete(clientId);
    for (const [id, { connections, leftAt, publishedAt }] of this.#clients) {
      const isOld = connections === 0 && now - Math.max(leftAt, publishedAt) > REMEMBERED_MS;
      if (!isOld && this.#clients.size < MOST_REMEMBERED) break;
      this.#clients.delete(id);
    }
    this.#clients.set(clientId, client);
    client.publishedAt = now;
    return client;
  }

  /** Returns for how long a client may have been silent only because its window is full. */
  stalledMs(clientId: string, now: number): number {
    const client = this.#clients.get(clientId);
    if (client === undefined) return 0;
    return client.connections > 0 || now - client.leftAt < RETURN_MS ? now - client.publishedAt : 0;
  }
}
