/** Adds refused requests of AMQP clients to the list of recent refusals that operators can view. */
import type { Context } from "../broker/context.ts";
import type { RefusalTrace } from "../broker/refusals/recent_refusals.ts";
import { keepRefusal } from "../broker/refusals/refusing.ts";
import type { AmqpMessage } from "./message.ts";
import { type AmqpRefusal, Reply, replyName } from "./reply.ts";
import type { MethodName } from "./wire/methods.ts";

interface Client {
  readonly address: string;
  readonly claimedUser: string;
}

export class Refusals {
  /**
   * The refusals that are already in the operators' list of recent refusals. This prevents a second
   * entry when a refused publish also closes its channel.
   */
  readonly #kept = new WeakSet<AmqpRefusal>();

  constructor(private readonly context: Context) {}

  /**
   * Adds a refused request to the list of recent refusals that operators can view. For a refused
   * publish, `message` is the published message, if it is known.
   */
  add(client: Client, refusal: AmqpRefusal, method?: MethodName, message?: AmqpMessage): void {
    if (refusal.code === Reply.ConnectionForced) return;
    if (message !== undefined) this.skipNext(refusal);
    else if (this.#kept.delete(refusal)) return;
    keepRefusal(this.context, {
      what: refusedBy(method),
      // The port is left out, so that all attempts from one machine share a row.
      clientId: `amqp:${client.address.replace(/:\d+$/, "")}`,
      user: client.claimedUser,
      topic: message ? `${message.exchange} ${message.routingKey}`.trim() : "",
      reason: replyName(refusal.code).toLowerCase().replaceAll("_", " "),
      detail: refusal.detail,
    });
  }

  /**
   * Marks a refusal as already listed for operators, so that it is not listed again when it closes
   * the channel.
   */
  skipNext(refusal: AmqpRefusal): void {
    this.#kept.add(refusal);
  }
}

function refusedBy(method: MethodName | undefined): RefusalTrace["what"] {
  if (method === undefined || method.startsWith("connection.")) return "connection";
  if (method === "basic.publish" || method === "tx.commit") return "publish";
  return ["basic.consume", "basic.get", "queue.bind"].includes(method) ? "subscription" : "request";
}
