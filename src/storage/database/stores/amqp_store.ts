import type {
  AmqpChange,
  AmqpPosition,
  AmqpSettlement,
  AmqpStore,
  StoredAmqpMessage,
  StoredAmqpObjects,
  StoredMessageIndex,
} from "../../contract/amqp.ts";
import type { Flushes } from "../../contract.ts";
import {
  type AmqpMessagesAnswer,
  type AmqpRead,
  unpackMessages,
} from "../requests/amqp_messages.ts";
import type { ReadPool } from "../requests/read_pool.ts";
import { SharedBytes } from "../../logs/shared_bytes.ts";
import type { WriteQueue } from "../writes/queue.ts";

export class DatabaseAmqp implements AmqpStore {
  readonly #bodies = new SharedBytes();
  readonly #states = { changes: {}, settlements: {} };

  constructor(
    private readonly writes: WriteQueue,
    private readonly reads: ReadPool,
    private readonly flushes: Flushes | undefined,
  ) {}

  load(): Promise<StoredAmqpObjects> {
    return this.writes.write("maintenance", { op: "amqp", write: { change: "load" } });
  }

  index(after: AmqpPosition, max: number): Promise<StoredMessageIndex> {
    return this.reads.read({ op: "amqp", read: { look: "index", after, max } });
  }

  async change(change: AmqpChange): Promise<void> {
    await this.writes.write("answering", { op: "amqp", write: change });
    this.flushes?.wrote(this.#states.changes);
  }

  async settle(settlement: AmqpSettlement, awaited: boolean): Promise<void> {
    const write = { change: "settle", settlement } as const;
    await this.writes.write(awaited ? "answering" : "connected", { op: "amqp", write });
    this.flushes?.wrote(this.#states.settlements);
  }

  flushed(of: "changes" | "settlements"): Promise<void> | undefined {
    return this.flushes?.of(this.#states[of]);
  }

  clear(queue: number): Promise<boolean> {
    return this.writes.write("maintenance", { op: "amqp", write: { change: "clear", queue } });
  }

  async read(queue: number, seqs: readonly number[]): Promise<readonly StoredAmqpMessage[]> {
    const messages = await this.#messages({ look: "messages", queue, seqs });
    return messages.some(({ bodyId }) => bodyId !== undefined)
      ? this.#withBodies(messages)
      : messages;
  }

  /** A message whose body was deleted in the meantime is left out of the result. */
  async #withBodies(messages: readonly StoredAmqpMessage[]): Promise<StoredAmqpMessage[]> {
    const ids = messages.flatMap(({ bodyId }) => bodyId ?? []);
    const bodies = (await this.#bodies.get(ids, (ids) => this.#readBodies(ids))).values();
    return messages.flatMap((message) => {
      if (message.bodyId === undefined) return message;
      const body = bodies.next().value;
      return body === undefined ? [] : { ...message, body };
    });
  }

  async #readBodies(ids: readonly number[]): Promise<Map<number, Uint8Array>> {
    const found = await this.#messages({ look: "bodies", ids });
    return new Map(found.map(({ seq, content }) => [seq, content]));
  }

  async #messages(read: AmqpRead): Promise<StoredAmqpMessage[]> {
    return unpackMessages(await this.reads.read<AmqpMessagesAnswer>({ op: "amqp", read }));
  }

  probe(bytes: number): Promise<void> {
    return this.writes.write("maintenance", { op: "amqp", write: { change: "probe", bytes } });
  }
}
