import type { Provider } from "../../storage/contract.ts";
import { recordSize } from "../../storage/record.ts";
import type { MessageRecordRow } from "../../storage/notes/rows.ts";
import type { Destination } from "../destination.ts";
import type { Refusal } from "../refusals/reason.ts";
import type { Route } from "../routes.ts";
import type { Copies } from "./copies.ts";
import type { Accepted } from "./pipeline.ts";
import type { PublishCallback, Publisher, PublishRequest } from "./publish.ts";

/** A note that is stored in the same transaction as the other writes to its provider. */
export interface AttachedNote {
  readonly provider: Provider;
  readonly row: MessageRecordRow;
}

/**
 * A message that the broker itself publishes under `$SYS`, where every other publisher is refused.
 * It is stored, copied and delivered like a client's message. It can be attempted again after a
 * failure, and then skips the channel and the tables that already have it.
 */
export class OwnPublish {
  /** The providers whose channel or tables got the message in a failed attempt. */
  readonly #written = new Set<Provider>();

  constructor(
    protected readonly publisher: Publisher,
    protected readonly request: PublishRequest,
  ) {}

  /** True if a failed attempt has left the message in a channel or a table. */
  get partlyStored(): boolean {
    return this.#written.size > 0;
  }

  noRoom(): Refusal | undefined {
    const channel = this.publisher.destinations.routes.holder(this.request.topic);
    const route: Route = channel ? { kind: "channel", channel } : { kind: "broadcast" };
    return this.publisher.noRoom(this.request, route, undefined);
  }

  /** Resolves to the refusal, or to undefined once the message is stored. */
  attempt(note: AttachedNote | undefined): Promise<Refusal | undefined> {
    const { promise, resolve } = Promise.withResolvers<Refusal | undefined>();
    this.#submit(note, {
      isOwn: true,
      storesFirst: true,
      answered: (_token, refusal) => resolve(refusal),
    });
    return promise;
  }

  protected accept(channel: Destination | undefined): Accepted {
    const { publisher, request } = this;
    return publisher.accept(publisher.messageOf(request, channel, ""), channel, undefined);
  }

  protected isIn(channel: Destination): boolean {
    return this.#written.has(channel.provider);
  }

  #submit(note: AttachedNote | undefined, callback: PublishCallback): void {
    const { publisher, request, request: { topic } } = this;
    const channel = publisher.destinations.routes.holder(topic);
    const refusal = channel === undefined ? publisher.leaseRefusal(topic) : undefined;
    if (refusal !== undefined) return publisher.refuse(request, "", callback, 0, refusal);
    const accepted = this.accept(channel);
    const copies = accepted.copies
      .filter(({ permanent, provider }) => !(permanent && this.#written.has(provider)));
    const lasting = copies.filter(({ permanent }) => permanent).map(({ provider }) => provider);
    if (channel !== undefined) lasting.push(channel.provider);
    for (const provider of lasting) {
      copies.push(copiesOf(provider, [], () => this.#written.add(provider)));
    }
    if (note !== undefined) copies.push(copiesOf(note.provider, [note.row]));
    // A channel that has delivered the message already leaves only the copies to be stored.
    const rest = channel && this.isIn(channel) ? { channel: undefined, groups: [] } : {};
    publisher.store({ ...accepted, ...rest, copies }, callback, 0);
  }
}

/** @param leftBehind called if the publish fails although its writes to `provider` are stored */
function copiesOf(provider: Provider, rows: MessageRecordRow[], leftBehind?: () => void): Copies {
  return {
    provider,
    rows,
    bytes: rows.reduce((sum, { message }) => sum + recordSize(message), 0),
    accepted() {},
    refused: (written) => void (written && leftBehind?.()),
  };
}
