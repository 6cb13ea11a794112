import type { AmqpMessage } from "../message.ts";
import type { QueueItem } from "../queues/source.ts";
import {
  type AmqpRefusal,
  endsChannelOnly,
  isRefusal,
  refuse,
  Reply,
  replyText,
} from "../reply.ts";
import { WireFault } from "../wire/fault.ts";
import {
  type Arguments,
  formOf,
  type Method,
  type MethodName,
  type MethodOf,
} from "../wire/methods.ts";
import type { FieldReader } from "../wire/reader.ts";
import { IncomingContent } from "./content.ts";
import { Deliveries, type DeliveryLink } from "./deliveries.ts";
import type { ChannelLink, OpenChannel } from "./link.ts";
import { ChannelMethods } from "./methods.ts";
import { Publishes } from "./publishes.ts";
import { ChannelSteps } from "./steps.ts";
import type { RoundRobin } from "./round_robin.ts";
import { memory } from "../../platform/memory/account.ts";
import { AMQP_UNFINISHED, NO_AMQP_MEMORY } from "../memory_use.ts";
import { StorageFailure } from "../../storage/contract.ts";
import { Unflushed } from "./unflushed.ts";
import { userOf } from "../owner.ts";

/**
 * The states of an AMQP channel.
 *
 * - `open`: requests are processed
 * - `failing`: a publish was refused; earlier work finishes and later work does not start
 * - `closing`: the broker has sent channel.close and waits for the reply
 * - `leaving`: the client is closing the channel
 * - `closed`: the channel number is free, or the connection has closed
 */
type AmqpChannelState = "open" | "failing" | "closing" | "leaving" | "closed";

/**
 * One AMQP channel. This class orders the channel's work and closes the channel. `publishes.ts`
 * handles basic.publish, and `methods.ts` handles the other methods.
 */
export class AmqpChannel implements DeliveryLink, OpenChannel {
  #state: AmqpChannelState = "open";
  /** False after a refusal. Incoming frames are then discarded. */
  #accepting = true;
  #failed = false;
  /** True if the client and the broker sent channel.close at the same time. */
  #crossed = false;
  /**
   * The sequence number of the storage write for this channel's latest ack or reject. The channel
   * sends no reply until that write has finished.
   */
  #settled = 0;
  readonly deliveries: Deliveries;
  readonly unflushed = new Unflushed();
  readonly #content: IncomingContent;
  readonly #steps: ChannelSteps;
  readonly #methods: ChannelMethods;
  readonly #publishes: Publishes;

  constructor(readonly number: number, readonly link: ChannelLink) {
    this.deliveries = new Deliveries(this, link.maxUnacked, link.host.responseTopics);
    this.#content = new IncomingContent(link.maxMessageBytes, link.partial, link.memoryPace);
    this.#steps = new ChannelSteps((error) => link.internalError(error));
    this.#publishes = new Publishes(this, this.#steps);
    this.#methods = new ChannelMethods(this, this.#publishes);
  }

  // --------------------------------------------------------------------------------------- frames in

  get takesContent(): boolean {
    return this.#content.expected !== "nothing";
  }

  /** `bytes` is the size of the frame's payload. Throws a WireFault for a protocol violation. */
  method(method: Method, bytes: number): void {
    if (!this.#accepting) return this.#discarded(method);
    if (this.#content.expected !== "nothing") {
      throw new WireFault(
        Reply.UnexpectedFrame,
        `${method.method} where a content ${this.#content.expected} was expected`,
      );
    }
    if (method.method === "basic.publish") return this.#begin(method);
    if (this.#steps.idle && method.method === "basic.ack") {
      // basic.ack is the most frequent method, so it bypasses the work queue.
      return this.#methods.settle(method);
    }
    const waits = !this.#steps.idle;
    if (waits) this.link.waits(1, bytes);
    this.#steps.add({
      kind: "method",
      run: () => {
        if (waits) this.link.waits(-1, -bytes);
        if (this.#state !== "open") return this.#discarded(method);
        // Earlier publishes are confirmed before this method gets its reply.
        this.flushConfirms();
        return this.#methods.run(method);
      },
    });
  }

  #discarded(method: Method): void {
    if (method.method === "channel.close-ok" && this.#state === "closing") this.#free();
    else if (method.method === "channel.close") {
      // Both sides close at once. The number stays taken until the client has answered too.
      if (this.#state === "closing") this.write("channel.close-ok", {});
      this.#crossed = true;
    }
  }

  /** Both sides sent channel.close at once, and the broker has already sent its close-ok. */
  get answered(): boolean {
    return this.#crossed && this.#state === "closing";
  }

  #begin(publish: MethodOf<"basic.publish">): void {
    if (publish.immediate) {
      return this.#refuseInput(
        refuse(Reply.NotImplemented, "the immediate flag of basic.publish is not supported"),
      );
    }
    this.#content.begin(publish);
  }

  /** @throws WireFault if the frame is malformed or unexpected */
  header(reader: FieldReader): void {
    if (!this.#accepting) return;
    if (this.#content.expected !== "header") this.#unexpected("header");
    const content = this.#content.header(reader);
    if (content === undefined) return;
    if (isRefusal(content)) this.#refuseInput(content);
    else this.#publishes.add(content);
  }

  /** @throws WireFault if the frame is malformed or unexpected */
  body(bytes: Uint8Array, start: number, end: number): void {
    if (!this.#accepting) return;
    if (this.#content.expected !== "body") this.#unexpected("body");
    const content = this.#content.body(bytes, start, end);
    if (content !== undefined) this.#publishes.add(content);
    else if (!this.#admitsUnfinished(end - start)) this.#refuseInput(NO_AMQP_MEMORY);
  }

  #admitsUnfinished(bytes: number): boolean {
    // A reserved message counts as large while it arrives, but its memory is set aside already.
    if (this.#content.reserved && !memory.full) return true;
    return memory.admits(AMQP_UNFINISHED, bytes, "client", this.link.name);
  }

  #unexpected(frame: string): never {
    const { expected } = this.#content;
    throw new WireFault(
      Reply.UnexpectedFrame,
      expected === "nothing"
        ? `a content ${frame} without a method that carries content`
        : `a content ${frame} where a content ${expected} was expected`,
    );
  }

  flushConfirms(): void {
    this.#publishes.flushConfirms();
  }

  get onlyPublishes(): boolean {
    return !this.#publishes.confirming && this.deliveries.allSettled;
  }

  get failed(): boolean {
    return this.#failed;
  }

  willFail(): void {
    this.#failed = true;
    this.#accepting = false;
    if (this.#state === "open") this.#state = "failing";
  }

  get user(): string {
    return this.link.user;
  }

  get name(): string {
    return this.link.name;
  }

  get consumers(): { count: number } {
    return this.link.consumers;
  }

  get roundRobin(): RoundRobin {
    return this.link.roundRobin;
  }

  get waitsForStorage(): boolean {
    return !this.#steps.idle && !this.link.outbound.full;
  }

  get canDeliver(): boolean {
    return this.#state === "open" && this.link.open;
  }

  get congested(): boolean {
    return this.#state !== "open" || this.link.congested;
  }

  deliver(tag: string, deliveryTag: number, redelivered: boolean, message: AmqpMessage): void {
    this.link.outbound.frames.deliver(this.number, tag, deliveryTag, redelivered, message);
    this.link.host.counters.delivered++;
    this.link.outbound.delivered();
  }

  holdsStored(): void {
    this.link.mayHaveSettled = true;
  }

  settleWhenWritten(item: QueueItem): void {
    this.holdsStored();
    this.link.outbound.settleWhenWritten(item);
  }

  cancelled(consumerTag: string): void {
    if (this.#state !== "open" || !this.link.cancelNotify) return;
    this.write("basic.cancel", { consumerTag, noWait: true });
  }

  // ------------------------------------------------------------------------------------------- ending

  /** Discards further input. The client gets the error after its earlier requests have finished. */
  #refuseInput(refusal: AmqpRefusal): void {
    this.#accepting = false;
    this.#content.drop();
    this.#steps.add({ kind: "method", run: () => this.fail(refusal, "basic.publish") });
  }

  /**
   * Requeues the channel's deliveries at once, and then closes the channel. The client gets the
   * AMQP error after its earlier requests have finished, so that no reply follows the channel.close.
   */
  timedOut(refusal: AmqpRefusal): void {
    this.willFail();
    this.#content.drop();
    this.deliveries.end();
    this.#steps.add({ kind: "method", run: () => this.fail(refusal, "basic.ack") });
  }

  fail(refusal: AmqpRefusal, method: MethodName): void {
    if (this.#state !== "open" && this.#state !== "failing" || !this.link.open) return;
    if (!endsChannelOnly(refusal.code)) return this.link.raise(refusal, method);
    this.#state = "closing";
    this.willFail();
    this.end();
    this.flushConfirms();
    const { classId, methodId } = formOf(method);
    const text = replyText(refusal);
    this.write("channel.close", { replyCode: refusal.code, replyText: text, classId, methodId });
    if (this.#crossed) this.write("channel.close-ok", {});
    const { host, user } = this.link;
    host.counters.refused.add(refusal.code);
    host.refusals.add(this.link, refusal, method);
    host.log.warn("closed an AMQP channel", {
      user: userOf(user),
      channel: this.number,
      code: refusal.code,
      reason: text,
    });
  }

  async leave(): Promise<void> {
    this.#state = "leaving";
    this.#accepting = false;
    this.end();
    try {
      await this.link.host.settledBy(this.link);
      await this.unflushed.flushed();
    } catch (error) {
      if (!(error instanceof StorageFailure)) throw error;
      return this.link.raise(refuse(Reply.InternalError, error.message), "channel.close");
    }
    if (!this.link.open) return;
    this.flushConfirms();
    this.write("channel.close-ok", {});
    this.#free();
  }

  #free(): void {
    this.#state = "closed";
    this.link.channelClosed(this.number);
  }

  /**
   * Cancels the channel's consumers and requeues its unacknowledged messages. Publishes that have
   * fully arrived from the client are still carried out.
   */
  end(): void {
    this.#publishes.end();
    this.deliveries.end();
    if (this.#state === "open") this.#state = "closed";
    this.#content.drop();
  }

  /** Resolves when all publishes and methods received so far have finished. */
  finished(): Promise<void> {
    if (this.#steps.idle) return Promise.resolve();
    return new Promise((resolve) => this.#steps.add({ kind: "method", run: resolve }));
  }

  /** Like `finished`, for the end of the connection. It also resolves after an internal error. */
  ended(): Promise<void> | undefined {
    return this.#steps.ended();
  }

  write<N extends MethodName>(name: N, args: Arguments<N>): void {
    this.link.outbound.frames.method(this.number, name, args);
    this.link.outbound.schedule();
  }

  settledSome(): void {
    this.#settled = this.link.host.removals.added;
  }

  get settledStored(): Promise<unknown> | undefined {
    return this.link.host.settledBy(this.link, this.#settled);
  }
}
