import { TurnoverMap } from "../../../platform/collections/turnover_map.ts";
import type { Timer } from "../../../platform/time/timers.ts";
import type { Provider, StorageFailure } from "../../../storage/contract.ts";
import type { Context } from "../../context.ts";
import type { Pipeline } from "../pipeline.ts";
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
    this.#answer(publication, undefined);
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
    const write = this.#store(publications).finally(() => this.#lateWrites.delete(write));
    this.#lateWrites.add(write);
  }

  /** Stores the list, and resolves when all late writes have ended. Returns undefined if none runs. */
  flush(): Promise<unknown> | undefined {
    this.storeAll();
    this.#timer?.cancel();
    this.#timer = undefined;
    return this.#lateWrites.size === 0 ? undefined : Promise.all(this.#lateWrites);
  }

  /**
   * The answers follow the rows of the open deliveries, so that no crash after a PUBACK changes a packet
   * identifier. If those rows fail, they are tried again, and the messages are safe without them.
   */
  async #store(publications: readonly DirectPublication[]): Promise<void> {
    const { home, publisher: { destinations: { broadcastLog } }, context: { drain } } = this;
    const records = publications.map((each) => each.storeLate(broadcastLog, home));
    home.hurry?.();
    const failures = await Promise.all(records);
    const open = publications.flatMap(({ openDeliveries }) => openDeliveries);
    const writers = new Set(open.map(({ rows }) => rows));
    await Promise.all([...writers].map((rows) => drain.write(rows, "answering")));
    publications.forEach((publication, i) => this.#answer(publication, failures[i]));
  }

  #answer(publication: DirectPublication, failure: StorageFailure | undefined): void {
    const { message: { topic, clientId }, callback, token } = publication;
    this.bytes -= publication.bytes;
    callback.pace!.endedWaiting(this.context.clock.monotonic());
    if (failure !== undefined) {
      return this.publisher.failed(topic, clientId, callback, token, failure);
    }
    this.context.counters.broadcastPublished++;
    callback.answered(token, undefined);
  }
}
