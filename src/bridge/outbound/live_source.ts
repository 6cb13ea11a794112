import type { Copies } from "../../broker/publishing/copies.ts";
import type { Nanoseconds } from "../../platform/time/clock.ts";
import { Fifo } from "../../platform/collections/fifo.ts";
import { memory } from "../../platform/memory/account.ts";
import type { Provider } from "../../storage/contract.ts";
import {
  type BorrowedMessage,
  type Message,
  ownedMessage,
  recordSize,
} from "../../storage/record.ts";
import type { BridgeLane, Parcel } from "./lane.ts";
import type { BridgeSource, OutboundRule } from "./rule.ts";

const QUEUE_BYTES = 32 * 1024 * 1024;
const OVERHEAD_BYTES = 400;
const PASSING_BYTES = 256 * 1024;
export const BRIDGE_QUEUES = "bridge_queues";

interface QueuedBroadcast {
  readonly message: Message;
  readonly bytes: number;
  readonly dropIfRemoved: (() => boolean) | undefined;
  readonly ended: ((isTaken: boolean) => void) | undefined;
  /**
   * Whether this broker accepted the message from its publisher. Undefined until it has decided.
   */
  accepted: boolean | undefined;
}

/**
 * Forwards messages on ordinary topics to the other broker through an in-memory queue. New messages
 * are dropped while the bridge is disconnected.
 */
export class LiveSource implements BridgeSource {
  /**
   * The publishes that the local broker has not yet accepted or refused, in order of arrival. The
   * broker may accept them out of order, because only some need a storage write. This queue makes
   * the bridge forward them in their original order.
   */
  readonly #undecided = new Fifo<QueuedBroadcast>();
  readonly #waiting = new Set<QueuedBroadcast>();
  #bytes = 0;

  constructor(
    private readonly rule: OutboundRule,
    private readonly provider: Provider,
    readonly lane: BridgeLane,
  ) {}

  get bytes(): number {
    return this.#bytes;
  }

  get lag(): number {
    return this.#waiting.size;
  }

  get since(): Nanoseconds | undefined {
    return this.#waiting.values().next().value?.message.timestamp;
  }

  /**
   * @param dropIfRemoved as in a `Parcel`
   * @param ended is told whether the peer has taken a message that was queued
   */
  copies(
    published: BorrowedMessage,
    dropIfRemoved?: () => boolean,
    ended?: (isTaken: boolean) => void,
  ): Copies | undefined {
    const { deps } = this.rule;
    // One failed request takes a webhook down, so its messages wait here for the next try.
    if (deps.whyDown !== undefined && (deps.settings.webhook === undefined || deps.stopped)) {
      const reason = "the link is down, and the rule has no keep";
      return void deps.notSent("broadcast_refused", published.topic, reason);
    }
    if (this.#bytes >= QUEUE_BYTES) {
      const reason = "the link is too slow, and the rule has no keep";
      return void deps.notSent("live_queue_full", published.topic, reason);
    }
    const size = recordSize(published) + OVERHEAD_BYTES;
    // A link that keeps up holds almost nothing, so its messages pass even when memory is short.
    if (
      this.#bytes > PASSING_BYTES &&
      !memory.admits(BRIDGE_QUEUES, size, "bridge", deps.settings.name)
    ) {
      return void deps.notSent("live_queue_full", published.topic, "the broker is short of memory");
    }
    const message = this.rule.addressed(ownedMessage(published));
    if (message === undefined) return undefined;
    const bytes = recordSize(message) + OVERHEAD_BYTES;
    const offered: QueuedBroadcast = { message, bytes, dropIfRemoved, ended, accepted: undefined };
    this.#bytes += bytes;
    this.#undecided.push(offered);
    const decide = (accepted: boolean) => () => {
      offered.accepted = accepted;
      this.tick();
    };
    const { provider } = this;
    return { provider, rows: [], bytes: 0, accepted: decide(true), refused: decide(false) };
  }

  tick(): void {
    while (this.#undecided.peek()?.accepted !== undefined) {
      const offered = this.#undecided.shift()!;
      const { message, dropIfRemoved, ended } = offered;
      const done = () => {
        this.#waiting.delete(offered);
        this.#bytes -= offered.bytes;
        ended?.(parcel.accepted ?? parcel.sentAtQos0 ?? false);
      };
      const parcel: Parcel = { message, perishable: true, done, dropIfRemoved };
      this.#waiting.add(offered);
      if (offered.accepted) this.lane.add(parcel);
      else done();
    }
  }
}
