import type { AmqpDropRow } from "../../storage/contract/amqp.ts";
import type { AcceptedPublish } from "../publishing/publishing.ts";
import { QueueEntry } from "../queues/entry.ts";
import { AmqpQueue } from "../queues/queue.ts";
import { type AmqpRefusal, refuse, Reply } from "../reply.ts";
import type { MemoryPace } from "../connection/memory_pace.ts";
import type { PartialBytes } from "./content.ts";
import type { Deliveries, Settlement } from "./deliveries.ts";
import { memory, type Reservation } from "../../platform/memory/account.ts";
import { AMQP_UNFINISHED, NO_AMQP_MEMORY } from "../memory_use.ts";
import { memoryToStore } from "../../broker/memory_use.ts";
import type { Provider } from "../../storage/contract.ts";
import type { LeasedJob } from "../../broker/channels/queue/held_jobs.ts";

/** The estimated memory overhead of an uncommitted publish. */
const PUBLISH_BYTES = 512;

/** The estimated memory of the objects that route and store one publish during a commit. */
const COMMIT_BYTES = 2_048;
const SMALL_COMMIT_BYTES = 1024 * 1024;
const NOTHING_RESERVED: Reservation = { release() {} };

/** Holds the publishes and settlements of a `tx` channel since its last commit or rollback. */
export class Transaction {
  publishes: { readonly accepted: AcceptedPublish; readonly mandatory: boolean }[] = [];
  #verdicts: { readonly tags: readonly number[]; readonly verdict: Settlement }[] = [];
  #bytes = 0;
  readonly #pinned: LeasedJob[] = [];

  /** Uncommitted publishes count towards `partial`. `client` is the name of the connection. */
  constructor(
    private readonly deliveries: Deliveries,
    private readonly partial: PartialBytes,
    private readonly client: string,
  ) {}

  /** Returns the running cleanup if the commit finds no room, which that cleanup may make. */
  cleanupBeforeCommit(provider: Provider): Promise<void> | undefined {
    const needed = this.#neededToCommit(provider);
    return needed && memory.cleanupFor(...needed);
  }

  /** Returns undefined if there is not enough memory. */
  reserveForCommit(pace: MemoryPace, provider: Provider): Reservation | undefined {
    const needed = this.#neededToCommit(provider);
    return needed ? pace.reserveNow(...needed) : NOTHING_RESERVED;
  }

  #neededToCommit(provider: Provider): [all: number, onHeap: number] | undefined {
    const objects = this.publishes.length * COMMIT_BYTES;
    const contents = this.#bytes - this.publishes.length * PUBLISH_BYTES;
    const { all, onHeap } = memoryToStore(provider, contents);
    // The contents themselves are already part of the measured memory.
    const bytes = objects + all - contents;
    // A small commit is never refused, because it may hold the acknowledgements that free memory.
    return bytes < SMALL_COMMIT_BYTES ? undefined : [bytes, objects + onHeap];
  }

  publish(accepted: AcceptedPublish, mandatory: boolean): AmqpRefusal | undefined {
    const { partial } = this;
    const bytes = accepted.message.content.length + PUBLISH_BYTES;
    if (partial.bytes + bytes > partial.most) {
      const detail =
        `the open transactions of this connection are larger than ${partial.most} bytes`;
      return refuse(Reply.ResourceError, detail);
    }
    if (!memory.admits(AMQP_UNFINISHED, bytes, "client", this.client)) return NO_AMQP_MEMORY;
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
   * Suspends the `visibility_timeout` of the jobs that this transaction has acknowledged, until the
   * transaction ends. Returns a refusal if one of these jobs has already timed out.
   */
  pinJobs(): AmqpRefusal | undefined {
    for (
      const tag of this.#verdicts.flatMap(({ tags, verdict }) => verdict === "ack" ? tags : [])
    ) {
      const { lease } = this.deliveries.item(tag);
      if (lease === undefined) continue;
      if (!lease.channel.isCurrent(lease.job)) {
        return refuse(
          Reply.PreconditionFailed,
          `the job with delivery tag ${tag} has passed the visibility_timeout of queue ` +
            `'${lease.channel.name}'; the transaction is rolled back`,
        );
      }
      lease.job.pinned = true;
      this.#pinned.push(lease.job);
    }
    return undefined;
  }

  /** The deletions of acknowledged messages, which are committed atomically with the publishes. */
  drops(): AmqpDropRow[] {
    const tags = this.#verdicts.flatMap(({ tags, verdict }) => verdict === "ack" ? tags : []);
    return tags.map((tag) => this.deliveries.item(tag)).flatMap((item) =>
      item instanceof QueueEntry && item.durable && item.source instanceof AmqpQueue
        ? [{ kind: "amqp-drop" as const, queue: item.source.id, seq: item.seq, offset: 0 }]
        : []
    );
  }

  /**
   * Applies or discards the settlements, and begins a new transaction.
   * @param dropped true if the commit has stored the `drops`
   */
  end(committed: boolean, dropped = false): void {
    for (const job of this.#pinned.splice(0)) job.pinned = false;
    for (const { tags, verdict } of this.#verdicts) {
      if (committed) this.deliveries.settle(tags, verdict, dropped);
      else this.deliveries.promise(tags, false);
    }
    this.partial.bytes -= this.#bytes;
    this.#bytes = 0;
    this.publishes = [];
    this.#verdicts = [];
  }
}
