import type { ClientLink } from "../broker/session/link.ts";
import { unreadProperty } from "../broker/session/delivery.ts";
import type { ReasonCode } from "../broker/refusals/reason.ts";
import type { Session } from "../broker/session/session.ts";
import { untilStalled, ValueWait, WITHOUT_DELAY } from "../broker/session/value_wait.ts";
import type { MqttCore } from "./core.ts";
import type { OutputQueue } from "./output_queue.ts";
import type { UnsubscribePacket } from "./packet.ts";

/** With more than this waiting, the connection is not read until all of it is answered. */
const MOST_WAITING_BYTES = 1024 * 1024;
const BYTES_OF_AN_ENTRY = 64;

/** An UNSUBSCRIBE that has been read and not answered. */
interface OpenUnsubscribe {
  readonly packetId: number;
  readonly filters: readonly string[];
  /** The name of a `saguin-` property that the broker does not know. */
  readonly unread: string | undefined;
  /** Set once the subscriptions are removed. */
  codes?: readonly ReasonCode[];
  wait?: ValueWait;
  answered?: Promise<void>;
}

export function openUnsubscribe(
  { packetId, filters, userProperties }: UnsubscribePacket,
): OpenUnsubscribe {
  return { packetId, filters, unread: unreadProperty(userProperties, []) };
}

/**
 * Carries out the UNSUBSCRIBEs of one connection. An UNSUBACK follows the stored values that earlier
 * SUBSCRIBEs asked for, and a subscription lasts until it has had its own. If that takes long, the
 * UNSUBSCRIBE waits here while the connection is read, so that acknowledgements arrive and other
 * packets get their answers.
 */
export class Unsubscribes {
  /** In order of arrival. */
  readonly #waiting = new Set<OpenUnsubscribe>();
  #waitingBytes = 0;
  #working: Promise<void> | undefined;
  #isPausing = false;

  /** @param failed is told of an internal error that has no caller */
  constructor(
    private readonly broker: MqttCore,
    private readonly session: Session,
    private readonly link: ClientLink & { readonly open: boolean; readonly output: OutputQueue },
    private readonly failed: (error: unknown) => void,
  ) {}

  /**
   * Resolves when the next packet may be read.
   * @param later the rest of its batch, whose removals may share its write
   * @param mostMs how long the next packet may wait for values
   */
  async take(
    open: OpenUnsubscribe,
    later: readonly OpenUnsubscribe[],
    mostMs: number,
  ): Promise<void> {
    const { outbox } = this.session;
    const isDue = open.codes === undefined && !outbox.owesValues(open.filters);
    if (isDue && !await this.#remove(open, later)) return;
    if (this.#working === undefined) {
      if (outbox.owesValues() && mostMs > 0) await this.#waitAtMost(mostMs);
      if (!outbox.owesValues()) return await this.#answer(open);
    }
    if (!this.link.open) return;
    this.#waiting.add(open);
    this.#waitingBytes += bytesOf(open);
    this.#working ??= this.#work().catch(this.failed);
    if (this.#waitingBytes > MOST_WAITING_BYTES) await this.beforePause();
  }

  /**
   * Answers the waiting UNSUBSCRIBEs that a SUBSCRIBE must not overtake: those that name one of its
   * filters, whose values it sends again, or all if it needs their room.
   */
  async beforeSubscribe(filters: readonly string[]): Promise<void> {
    const renewed = new Set(filters);
    const { maxSubscriptions } = this.broker.context.limits;
    const needsRoom = this.session.subscriptions.size + renewed.size > maxSubscriptions;
    for (const open of this.#waiting) {
      const isOvertaken = open.filters.some((filter) => renewed.has(filter));
      if (isOvertaken || needsRoom && open.codes === undefined) await this.#answer(open, renewed);
    }
  }

  /** Answers all before reading stops. No acknowledgement is read meanwhile, so none is awaited. */
  async beforePause(): Promise<void> {
    this.#isPausing = true;
    for (const { wait } of this.#waiting) wait?.hurry();
    await this.#working;
    this.#isPausing = false;
  }

  get areWaiting(): boolean {
    return this.#working !== undefined;
  }

  async #waitAtMost(ms: number): Promise<void> {
    const { timers } = this.broker.context;
    const wait = new ValueWait(this.session, undefined, WITHOUT_DELAY, timers);
    const limit = timers.after(ms, () => wait.end());
    await wait.over;
    limit.cancel();
  }

  async #work(): Promise<void> {
    const { session, link, broker: { context: { timers, limits } } } = this;
    for (const open of this.#waiting) {
      if (link.open && open.answered === undefined) {
        const patience = this.#isPausing ? WITHOUT_DELAY : untilStalled(limits.unsubscribeWaitMs);
        // An UNSUBSCRIBE that has cut nothing off only keeps its place behind the values.
        open.wait = open.codes === undefined
          ? new ValueWait(session, open.filters, patience, timers)
          : new ValueWait(session, undefined, WITHOUT_DELAY, timers);
        await open.wait.over;
      }
      if (!link.open) break;
      await this.#answer(open);
    }
    if (!link.open) await this.#removeUnanswered();
    this.#working = undefined;
  }

  /** A session that outlives its connection does not keep the filters that its client gave up. */
  async #removeUnanswered(): Promise<void> {
    const { session } = this;
    const filters = [...this.#waiting].flatMap(({ filters, codes }) => codes ? [] : filters);
    this.#waiting.clear();
    if (filters.length === 0 || session.ended || !session.durable) return;
    await this.broker.clients.unsubscribe(session, [...new Set(filters)]);
  }

  #answer(open: OpenUnsubscribe, renewed?: ReadonlySet<string>): Promise<void> {
    open.wait?.end();
    return open.answered ??= this.#answerOnce(open, renewed);
  }

  async #answerOnce(open: OpenUnsubscribe, renewed?: ReadonlySet<string>): Promise<void> {
    const { link } = this;
    if (open.codes === undefined && link.open) {
      this.#reportUnsent(open.filters.filter((filter) => !renewed?.has(filter)));
      await this.#remove(open);
    }
    if (open.codes === undefined || !link.open) return;
    if (this.#waiting.delete(open)) this.#waitingBytes -= bytesOf(open);
    link.output.packets.unsuback(
      open.packetId,
      open.codes,
      open.unread === undefined ? undefined : { userProperties: [["saguin-unread", open.unread]] },
    );
    link.output.schedule();
  }

  #reportUnsent(filters: readonly string[]): void {
    const { session } = this;
    const filter = filters.find((each) => session.outbox.owesValues([each]));
    if (filter === undefined) return;
    this.broker.context.log.warn("a client unsubscribed before it had all retained values", {
      client: session.clientId,
      filter,
    });
  }

  /** One that removes nothing needs no write, and must not fail with the others. */
  *#sharingWrite(
    open: OpenUnsubscribe,
    later: Iterable<OpenUnsubscribe>,
  ): Iterable<OpenUnsubscribe> {
    const { subscriptions, outbox } = this.session;
    const removes = ({ codes, filters }: OpenUnsubscribe) =>
      codes === undefined && filters.some((filter) => subscriptions.has(filter));
    if (!removes(open)) return;
    for (const each of later) {
      if (outbox.owesValues(each.filters)) return;
      if (removes(each)) yield each;
    }
  }

  /** Returns false if the connection has ended. */
  async #remove(open: OpenUnsubscribe, later: readonly OpenUnsubscribe[] = []): Promise<boolean> {
    const { link, session } = this;
    const all = [open, ...this.#sharingWrite(open, later)];
    const codes = await this.broker.clients.unsubscribe(
      session,
      all.flatMap((each) => each.filters),
    );
    const failed = codes.find((code) => code >= 0x80);
    for (const each of all) each.codes = codes.splice(0, each.filters.length);
    if (failed !== undefined && link.open && link.level === 4) {
      link.end({ code: failed, reason: "the session store could not forget a filter" });
    }
    return link.open;
  }
}

function bytesOf({ filters, unread = "" }: OpenUnsubscribe): number {
  return [unread, ...filters].reduce((sum, text) => sum + text.length + BYTES_OF_AN_ENTRY, 0);
}
