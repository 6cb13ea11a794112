import { TurnoverMap } from "../../../platform/collections/turnover_map.ts";
import type { Timer } from "../../../platform/time/timers.ts";
import type { Provider, StorageFailure } from "../../../storage/contract.ts";
import type { Context } from "../../context.ts";
import { storeRows } from "../../session/row_writer.ts";
import type { Pipeline } from "../pipeline.ts";
import type { DirectDelivery } from "./delivery.ts";
import type { DirectPublication, WaitingList } from "./publication.ts";

/**
 * The publications that wait for their subscribers, oldest first, with one timer. They are only ever
 * stored together, so the log has them in the order in which they were sent.
 */
export class WaitingPublications implements WaitingList {
  /** The estimated memory of those that wait or are being stored. */
  bytes = 0;
  /** The values are their deadlines. */
  readonly #waiting = new TurnoverMap<DirectPublication, number>();
  /** How many wait, by the client id of their publisher. */
  readonly #ofClient = new TurnoverMap<string, number>();
  #timer: Timer | undefined;
  readonly #lateWrites = new Set<Promise<void>>();

  constructor(
    private readonly context: Context,
    private readonly publisher: Pipeline,
    private readonly home: Provider,
  ) {}

  add(publication: DirectPublication, waitMs: number): void {
    const { message: { clientId }, callback, sentAt } = publication;
    this.#waiting.set(publication, sentAt + waitMs);
    this.#ofClient.set(clientId, (this.#ofClient.get(clientId) ?? 0) + 1);
    this.bytes += publication.bytes;
    callback.pace!.beganWaiting(sentAt);
    this.#timer ??= this.context.timers.after(waitMs, this.#checkDeadline);
    publication.beginWaiting();
  }

  /** The timer outlives a delivered publication, so that most publishes need no new one. */
  readonly #checkDeadline = (): void => {
    this.#timer = undefined;
    const [deadline] = this.#waiting.values();
    if (deadline === undefined) return;
    const leftMs = deadline - this.context.clock.monotonic();
    if (leftMs <= 0) this.storeAll();
    else this.#timer = this.context.timers.after(leftMs, this.#checkDeadline);
  };

  delivered(publication: DirectPublication): void {
    const { clientId } = publication.message;
    this.#waiting.delete(publication);
    const left = this.#ofClient.get(clientId)! - 1;
    if (left === 0) this.#ofClient.delete(clientId);
    else this.#ofClient.set(clientId, left);
    this.context.counters.storeAfter.add("direct");
    // A crash would repeat the stored messages before this one, and a subscriber would end on those.
    const stored = storeRows(publication.deliveries.map(({ rows }) => rows), this.context.drain);
    if (stored === undefined) return this.#answer(publication, undefined);
    const answer = (failure?: StorageFailure) => this.#answer(publication, failure);
    this.#track(stored.then(() => answer(), answer));
  }

  /** Stores the list if one of its publications is from this client. */
  storeBefore(clientId: string): void {
    if (this.#ofClient.has(clientId)) this.storeAll();
  }

  storeAll(): void {
    if (this.#waiting.size === 0) return;
    const publications = [...this.#waiting.keys()];
    this.#waiting.clear();
    this.#ofClient.clear();
    this.context.counters.storeAfter.add("stored_late", publications.length);
    this.#track(this.#store(publications));
  }

  #track(write: Promise<void>): void {
    this.#lateWrites.add(write);
    void write.finally(() => this.#lateWrites.delete(write));
  }

  /**
   * Stores the list without waiting for `publish_commit_interval`, and resolves when all late writes have
   * ended. Returns undefined if there is none.
   */
  flush(): Promise<unknown> | undefined {
    this.storeAll();
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#lateWrites.size === 0) return undefined;
    this.home.hurry?.();
    return Promise.all(this.#lateWrites);
  }

  /** The answers follow the needed rows, so that no crash after a PUBACK changes a packet identifier. */
  async #store(publications: readonly DirectPublication[]): Promise<void> {
    const { home, publisher: { destinations: { broadcastLog } } } = this;
    const failures = await Promise.all(
      publications.map((each) => each.storeLate(broadcastLog, home)),
    );
    const deliveries = publications.flatMap(({ deliveries }) => deliveries);
    await this.#writeRows(deliveries.filter(({ needsRow }) => needsRow));
    publications.forEach((publication, i) => this.#answer(publication, failures[i]));
  }

  /** Rows that fail are logged and tried again. No message is lost without them, so nothing is refused. */
  async #writeRows(deliveries: readonly DirectDelivery[]): Promise<void> {
    const writers = new Set(deliveries.map(({ rows }) => rows));
    await Promise.all([...writers].map((rows) => this.context.drain.write(rows, "answering")));
  }

  #answer(publication: DirectPublication, failure: StorageFailure | undefined): void {
    const { message: { topic, clientId }, callback, token } = publication;
    this.bytes -= publication.bytes;
    callback.pace!.endedWaiting(this.context.clock.monotonic());
    if (failure !== undefined) {
      return this.publisher.failed(topic, clientId, callback, token, failure, this.home);
    }
    this.context.counters.broadcastPublished++;
    callback.answered(token, undefined);
  }
}
