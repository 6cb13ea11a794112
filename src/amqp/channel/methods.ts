import { bind, type BindRequest, unbind } from "../declaring/bindings.ts";
import { invalidArg } from "../declaring/common.ts";
import { declareExchange, deleteExchange } from "../declaring/exchanges.ts";
import { declareQueue, deleteQueue, purgeQueue, sourceFor } from "../declaring/queues.ts";
import type { ConsumerSource, QueueItem } from "../queues/source.ts";
import {
  type AmqpRefusal,
  isRefusal,
  type ObjectKind,
  placeOf,
  refuse,
  Reply,
  storageRefusal,
} from "../reply.ts";
import type { Method, MethodName, MethodOf } from "../wire/methods.ts";
import { DIRECT_REPLY } from "../wire/properties.ts";
import { integerOf } from "../wire/table.ts";
import { asDelivered } from "./deliveries.ts";
import type { OpenChannel } from "./link.ts";
import type { Publishes } from "./publishes.ts";

const GENERATED_TAG_BYTES = 16;

interface RepliedMethod {
  readonly method: MethodName;
  readonly noWait?: boolean;
}

type Plain =
  | `exchange.${"declare" | "delete"}`
  | `${"exchange" | "queue"}.${"bind" | "unbind"}`
  | `tx.${"select" | "commit" | "rollback"}`
  | "confirm.select";

/**
 * Handles all channel methods except basic.publish, in order. A reply is sent only after the
 * client's earlier acknowledgements on the channel are stored. A method that fails raises an AMQP
 * exception, even if the client set `no-wait`.
 */
export class ChannelMethods {
  /** An empty queue name in a method means this queue, which was declared last on the channel. */
  #lastQueue = "";

  constructor(private readonly channel: OpenChannel, private readonly publishes: Publishes) {}

  run(method: Method): void | Promise<void> {
    const { channel } = this;
    const { link } = channel;
    switch (method.method) {
      case "basic.ack":
      case "basic.nack":
      case "basic.reject":
        return this.settle(method);
      case "basic.get":
        return this.#get(method);
      case "basic.consume":
        return this.#consume(method);
      case "basic.cancel":
        channel.deliveries.cancel(method.consumerTag);
        return this.#reply(method, () => {
          if (!method.noWait) channel.write("basic.cancel-ok", { consumerTag: method.consumerTag });
        });
      case "basic.cancel-ok":
        // Some clients reply to the broker's basic.cancel, although it has `no-wait` set.
        return;
      case "basic.qos":
        return this.#qos(method);
      case "basic.recover":
      case "basic.recover-async":
        return this.#recover(method);
      case "confirm.select":
        return this.#ok(method, this.publishes.selectConfirms());
      case "channel.flow":
        return this.#flow(method);
      case "channel.close":
        return channel.leave();
      case "channel.open":
        return this.#fail(method, refuse(Reply.ChannelError, "the channel is open already"));
      case "exchange.declare":
        this.#promise(method, ["exchange", method.exchange]);
        return this.#ok(method, declareExchange(link.host, method, link));
      case "exchange.delete":
        this.#promise(method, ["exchange", method.exchange]);
        return this.#ok(method, deleteExchange(link.host, method, link));
      case "queue.bind":
      case "queue.unbind": {
        const request = this.#bindRequest(method);
        const change = method.method === "queue.bind" ? bind : unbind;
        return this.#ok(
          method,
          isRefusal(request) ? request : this.#binding(method, change, request),
        );
      }
      case "queue.declare":
        return this.#declareQueue(method);
      case "queue.purge":
      case "queue.delete":
        return this.#counted(method);
      case "exchange.bind":
        return this.#ok(method, this.#binding(method, bind, { ...method, kind: "exchange" }));
      case "exchange.unbind":
        return this.#ok(method, this.#binding(method, unbind, { ...method, kind: "exchange" }));
      case "tx.select":
        return this.#ok(method, this.publishes.selectTransactions());
      case "tx.commit":
      case "tx.rollback":
        return this.#ok(method, this.#endTransaction(method.method === "tx.commit"));
      default:
        return this.#fail(
          method,
          refuse(Reply.CommandInvalid, `${method.method} is not a method of clients on a channel`),
        );
    }
  }

  #fail({ method }: { method: MethodName }, refusal: AmqpRefusal): void {
    this.channel.fail(refusal, method);
  }

  #ok(
    method: { method: Plain; noWait?: boolean },
    outcome: Promise<AmqpRefusal | undefined> | AmqpRefusal | undefined,
  ): Promise<void> {
    return this.#answer(method, Promise.resolve(outcome), () => {
      if (!method.noWait) this.channel.write(`${method.method}-ok`, {});
    });
  }

  /** Replies once what the channel has changed is stored, and flushed if the provider promises that. */
  #reply(method: RepliedMethod, write: () => void | Promise<void>): void | Promise<void> {
    return this.#afterCommit(method, method.noWait ? write : () => this.#afterFlush(method, write));
  }

  #afterFlush(method: RepliedMethod, write: () => void | Promise<void>): void | Promise<void> {
    const flushed = this.channel.unflushed.flushed();
    if (flushed === undefined) return write();
    return flushed.then(
      () => this.#write(write),
      (error) => this.#fail(method, storageRefusal(error)),
    );
  }

  /** Calls `write` once the client's earlier acknowledgements are stored. */
  #afterCommit(method: RepliedMethod, write: () => void | Promise<void>): void | Promise<void> {
    const settled = this.channel.settledStored;
    if (settled === undefined) return this.#write(write);
    return settled.then(() => this.#write(write), (error) =>
      this.#fail(
        method,
        refuse(Reply.InternalError, `settled messages could not be stored: ${error.message}`),
      ));
  }

  #write(write: () => void | Promise<void>): void | Promise<void> {
    if (this.channel.link.open) return write();
  }

  async #answer<T>(
    method: RepliedMethod,
    outcome: Promise<T | AmqpRefusal>,
    write: (result: T) => void,
  ): Promise<void> {
    const result = await outcome;
    if (isRefusal(result)) this.#fail(method, result);
    else await this.#reply(method, () => write(result));
  }

  #queueName(queue: string): string | AmqpRefusal {
    if (queue !== "") return queue;
    if (this.#lastQueue !== "") return this.#lastQueue;
    return refuse(Reply.NotFound, "no queue was declared on this channel that an empty name means");
  }

  // ----------------------------------------------------------------------------------------- settling

  settle(method: MethodOf<"basic.ack" | "basic.nack" | "basic.reject">): void {
    const { channel } = this;
    const multiple = method.method !== "basic.reject" && method.multiple;
    const tags = channel.deliveries.meant(method.deliveryTag, multiple);
    if (!Array.isArray(tags)) return this.#fail(method, tags);
    const verdict = method.method === "basic.ack" ? "ack" : method.requeue ? "retry" : "discard";
    (this.publishes.transaction ?? channel.deliveries).settle(tags, verdict);
    channel.settledSome();
  }

  #endTransaction(commits: boolean): Promise<AmqpRefusal | undefined> | AmqpRefusal | undefined {
    const { transaction } = this.publishes;
    if (!transaction) return refuse(Reply.PreconditionFailed, "channel is not transactional");
    return commits ? this.publishes.commit(transaction) : void transaction.end(false);
  }

  #recover(
    method: MethodOf<"basic.recover"> | MethodOf<"basic.recover-async">,
  ): void | Promise<void> {
    const { channel } = this;
    if (!method.requeue) {
      return this.#fail(
        method,
        refuse(
          Reply.NotImplemented,
          `${method.method} without requeue is not supported; supported: with requeue`,
        ),
      );
    }
    channel.deliveries.recover();
    channel.settledSome();
    if (method.method === "basic.recover-async") return;
    return this.#reply(method, () => channel.write("basic.recover-ok", {}));
  }

  // ---------------------------------------------------------------------------------------- consuming

  #source(queue: string): ConsumerSource | AmqpRefusal {
    const name = this.#queueName(queue);
    if (isRefusal(name)) return name;
    return sourceFor(this.channel.link.host, name, this.channel.link);
  }

  /** Checks and adds the consumer in one turn, so that no other can join the queue in between. */
  #consume(method: MethodOf<"basic.consume">): void | Promise<void> {
    return this.#reply(method, () => {
      const refusal = this.channel.canDeliver ? this.#addConsumer(method) : undefined;
      if (refusal !== undefined) this.#fail(method, refusal);
    });
  }

  #addConsumer(method: MethodOf<"basic.consume">): AmqpRefusal | undefined {
    const { deliveries, link: { host } } = this.channel;
    const { queue, noAck, exclusive, arguments: args } = method;
    const consumerTag = method.consumerTag || `amq.ctag-${host.ids.token(GENERATED_TAG_BYTES)}`;
    if (deliveries.consumer(consumerTag) !== undefined) {
      return refuse(
        Reply.NotAllowed,
        `the consumer tag '${consumerTag}' is in use on this channel`,
      );
    }
    if (args.has("x-stream-offset")) {
      return refuse(Reply.NotImplemented, "x-stream-offset: streams are not supported");
    }
    const priority = args.has("x-priority") ? integerOf(args.get("x-priority")) : 0;
    if (priority === undefined) {
      return invalidArg(placeOf("queue", queue, host.name), "x-priority", "not an integer");
    }
    const source = deliveries.consumeRefusal ??
      (queue === DIRECT_REPLY ? this.#replyQueue(noAck) : this.#source(queue));
    if (isRefusal(source)) return source;
    const refusal = (exclusive ? source.shared : undefined) ?? this.#exclusion(source, exclusive);
    if (refusal !== undefined) return refusal;
    if (!method.noWait) this.channel.write("basic.consume-ok", { consumerTag });
    source.join(deliveries.consume(consumerTag, source, noAck, exclusive, priority));
    return undefined;
  }

  #replyQueue(noAck: boolean): ConsumerSource | AmqpRefusal {
    if (!noAck) return refuse(Reply.PreconditionFailed, "reply consumer cannot acknowledge");
    if (this.publishes.replyAddress !== undefined) {
      return refuse(Reply.PreconditionFailed, "reply consumer already set");
    }
    return this.publishes.replyQueue = this.channel.link.host.addReplyQueue();
  }

  #exclusion(source: ConsumerSource, exclusive: boolean): AmqpRefusal | undefined {
    if (!source.heldExclusively && !(exclusive && source.consumerCount > 0)) return undefined;
    return refuse(
      Reply.AccessRefused,
      `queue '${source.name}' in vhost '${this.channel.link.host.name}' ` +
        "has consumers, and one of them wants it exclusively",
    );
  }

  #get(method: MethodOf<"basic.get">): void | Promise<void> {
    const { canDeliver, link: { outbound } } = this.channel;
    if (!canDeliver) return;
    // A client that does not read its replies gets backpressure, as its consumers would.
    const room = outbound.untilRoom();
    if (room !== undefined) return room.then(() => this.#get(method));
    // A message promises nothing, and a flush for each would set the pace of a client that polls.
    return this.#afterCommit(method, () => this.#take(method));
  }

  #take(method: MethodOf<"basic.get">): void | Promise<void> {
    const source = this.#source(method.queue);
    if (isRefusal(source)) return this.#fail(method, source);
    const refusal = this.channel.deliveries.getRefusal(method.noAck);
    if (refusal !== undefined) return this.#fail(method, refusal);
    const item = source.take(this.channel.link.roundRobin.jobOrder.load);
    if (item instanceof Promise) return item.then((taken) => this.#got(method, source, taken));
    return this.#got(method, source, item);
  }

  #got(
    method: MethodOf<"basic.get">,
    source: ConsumerSource,
    item: QueueItem | undefined,
  ): void | Promise<void> {
    const { channel } = this;
    if (!channel.canDeliver) return item && source.requeue([item]);
    if (item === undefined) {
      return this.#afterFlush(method, () => channel.write("basic.get-empty", {}));
    }
    channel.deliveries.got(item, method.noAck, (tag) => {
      const { outbound } = channel.link;
      outbound.frames.getOk(
        channel.number,
        tag,
        item.redelivered,
        source.messageCount,
        asDelivered(item),
      );
      channel.link.host.counters.delivered++;
      outbound.delivered();
    });
  }

  #qos(method: MethodOf<"basic.qos">): void | Promise<void> {
    const { channel } = this;
    if (method.prefetchSize !== 0) {
      return this.#fail(
        method,
        refuse(
          Reply.NotImplemented,
          `prefetch-size ${method.prefetchSize} is not supported; supported: prefetch-count`,
        ),
      );
    }
    channel.deliveries.qos(method.prefetchCount, method.global);
    return this.#reply(method, () => channel.write("basic.qos-ok", {}));
  }

  #flow(method: MethodOf<"channel.flow">): void | Promise<void> {
    if (method.active) {
      return this.#reply(method, () => this.channel.write("channel.flow-ok", { active: true }));
    }
    const detail = "channel.flow with active off is not supported; supported: basic.qos";
    this.#fail(method, refuse(Reply.NotImplemented, detail));
  }

  // ---------------------------------------------------------------------------------------- declaring

  /**
   * Lets the reply wait for the flush of these objects. That holds also if the method changed nothing,
   * since another channel may just have made the same change.
   */
  #promise({ noWait }: RepliedMethod, ...objects: [ObjectKind, string][]): void {
    const { unflushed, link: { host } } = this.channel;
    if (host.provider.flushes === undefined) return;
    // A list of objects would grow without end on a channel that never asks for a reply.
    if (noWait) return unflushed.add(host);
    for (const object of objects) unflushed.add({ flushed: () => host.flushedAbout(...object) });
  }

  #binding(
    method: RepliedMethod,
    change: typeof bind,
    request: BindRequest,
  ): Promise<AmqpRefusal | undefined> {
    const { link } = this.channel;
    this.#promise(method, ["exchange", request.source], [request.kind, request.destination]);
    return change(link.host, request, link);
  }

  #bindRequest(
    method: MethodOf<"queue.bind"> | MethodOf<"queue.unbind">,
  ): BindRequest | AmqpRefusal {
    const queue = this.#queueName(method.queue);
    if (isRefusal(queue)) return queue;
    const routingKey = method.queue === "" && method.routingKey === "" ? queue : method.routingKey;
    return { ...method, source: method.exchange, kind: "queue", destination: queue, routingKey };
  }

  async #declareQueue(method: MethodOf<"queue.declare">): Promise<void> {
    const { channel } = this;
    const { link } = channel;
    const named = method.passive && method.queue === "" ? this.#queueName("") : method.queue;
    if (isRefusal(named)) return this.#fail(method, named);
    const request = named === method.queue ? method : { ...method, queue: named };
    const outcome = await declareQueue(link.host, request, link);
    if (!isRefusal(outcome) && link.host.queues.has(outcome.name)) {
      this.#promise(method, ["queue", outcome.name]);
    }
    await this.#answer(method, Promise.resolve(outcome), (declared) => {
      const { name, messageCount, consumerCount } = declared;
      this.#lastQueue = name;
      if (method.noWait) return;
      channel.write("queue.declare-ok", { queue: name, messageCount, consumerCount });
    });
    // The connection closed during the declaration, so the exclusive queue has no owner.
    if (method.exclusive && !link.open) link.host.removeQueuesOf(link);
  }

  #counted(method: MethodOf<"queue.purge"> | MethodOf<"queue.delete">): Promise<void> | void {
    const { channel } = this;
    const { host } = channel.link;
    const queue = this.#queueName(method.queue);
    if (isRefusal(queue)) return this.#fail(method, queue);
    if (method.method === "queue.purge") {
      const purged = purgeQueue(host, queue, channel.link).then((outcome) => {
        channel.link.mayHaveSettled = true;
        channel.settledSome();
        const source = host.source(queue);
        if (source !== undefined) channel.unflushed.add(source);
        return outcome;
      });
      return this.#answer(method, purged, (messageCount) => {
        if (!method.noWait) channel.write("queue.purge-ok", { messageCount });
      });
    }
    if (host.queues.get(queue)?.stored !== false) this.#promise(method, ["queue", queue]);
    const deleted = deleteQueue(host, { ...method, queue }, channel.link);
    return this.#answer(method, deleted, (messageCount) => {
      if (!method.noWait) channel.write("queue.delete-ok", { messageCount });
    });
  }
}
