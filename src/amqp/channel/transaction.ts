import type { AmqpDropRow } from "../../storage/amqp.ts";
import type { AcceptedPublish } from "../publishing/publishing.ts";
import { QueueEntry } from "../queues/entry.ts";
import { AmqpQueue } from "../queues/queue.ts";
import { type AmqpRefusal, refuse, Reply } from "../reply.ts";
import type { PartialBytes } from "./content.ts";
import type { Deliveries, Settlement } from "./deliveries.ts";

/** The estimated memory overhead of an uncommitted publish, in bytes. */
const PUBLISH_BYTES = 512;

/**
 * Holds the publishes, acknowledgements and rejections of a channel in `tx` mode since its last
 * commit or rollback.
 */
export class Transaction {
  publishes: { readonly accepted: AcceptedPublish; readonly mandatory: boolean }[] = [];
  #verdicts: { readonly tags: readonly number[]; readonly verdict: Settlement }[] = [];
  #bytes = 0;

  /**
   * @param partial the connection's memory limit for partly received messages. Uncommitted
   *   publishes count towards the same limit.
   */
  constructor(private readonly deliveries: Deliveries, private readonly partial: PartialBytes) {}

  publish(accepted: AcceptedPublish, mandatory: boolean): AmqpRefusal | undefined {
    const { partial } = this;
    const bytes = accepted.message.content.length + PUBLISH_BYTES;
    if (partial.bytes + bytes > partial.most) {
      const detail =
        `the open transactions of this connection are larger than ${partial.most} bytes`;
      return refuse(Reply.ResourceError, detail);
    }
    partial.bytes += bytes;
    this.#bytes += bytes;
    this.publishes.push({ accepted, mandatory });
    return undefined;
  }

  settle(tags: readonly number[], verdict: Settlement): void {
    this.deliveries.promise(tags, true);
    if (tags.length > 0) this.#verdicts.push({ tags, verdict });
  }

  /**
   * Returns the storage operations that delete the messages which this transaction has
   * acknowledged. They are committed atomically with the transaction's publishes.
   */
  drops(): AmqpDropRow[] {
    const tags = this.#verdicts.flatMap(({ tags, verdict }) => verdict === "ack" ? tags : []);
    return tags.map((tag) => this.deliveries.item(tag)).flatMap((item) =>
      item instanceof QueueEntry && item.durable && item.source instanceof AmqpQueue
        ? [{ kind: "amqp-drop" as const, queue: item.source.id, seq: item.seq, offset: 0 }]
        : []
    );
  }

  /**
   * Applies the acknowledgements and rejections if `committed` is true, and discards them
   * otherwise. A new transaction then begins.
   */
  end(committed: boolean): void {
    for (const { tags, verdict } of this.#verdicts) {
      if (committed) this.deliveries.settle(tags, verdict);
      else this.deliveries.promise(tags, false);
    }
    this.partial.bytes -= this.#bytes;
    this.#bytes = 0;
    this.publishes = [];
    this.#verdicts = [];
  }
}
