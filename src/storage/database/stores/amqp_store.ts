import type {
  AmqpChange,
  AmqpPosition,
  AmqpSettlement,
  AmqpStore,
  StoredAmqpMessage,
  StoredAmqpObjects,
  StoredMessageIndex,
} from "../../amqp.ts";
import { type AmqpMessagesAnswer, unpackMessages } from "../amqp_messages.ts";
import type { ReadPool } from "../read_pool.ts";
import type { WriteQueue } from "../write_queue.ts";

/**
 * Stores durable AMQP exchanges, queues, bindings and messages in a SQLite or PostgreSQL database.
 */
export class DatabaseAmqp implements AmqpStore {
  constructor(private readonly writes: WriteQueue, private readonly reads: ReadPool) {}

  load(): Promise<StoredAmqpObjects> {
    return this.writes.write("maintenance", { op: "amqp", write: { change: "load" } });
  }

  index(after: AmqpPosition, max: number): Promise<StoredMessageIndex> {
    return this.reads.read({ op: "amqp", read: { look: "index", after, max } });
  }

  change(change: AmqpChange): Promise<void> {
    return this.writes.write("answering", { op: "amqp", write: change });
  }

  settle(settlement: AmqpSettlement, awaited: boolean): Promise<void> {
    const write = { change: "settle", settlement } as const;
    return this.writes.write(awaited ? "answering" : "connected", { op: "amqp", write });
  }

  clear(queue: number): Promise<boolean> {
    return this.writes.write("maintenance", { op: "amqp", write: { change: "clear", queue } });
  }

  async read(queue: number, seqs: readonly number[]): Promise<readonly StoredAmqpMessage[]> {
    const read = { look: "messages", queue, seqs } as const;
    return unpackMessages(await this.reads.read<AmqpMessagesAnswer>({ op: "amqp", read }));
  }

  probe(bytes: number): Promise<void> {
    return this.writes.write("maintenance", { op: "amqp", write: { change: "probe", bytes } });
  }
}
