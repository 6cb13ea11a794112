import { type Provider, StorageFailure } from "../../storage/contract.ts";
import { recordSize } from "../../storage/record.ts";
import type { MessageRecordRow } from "../../storage/notes.ts";
import type { Refusal } from "../refusals/reason.ts";
import type { Route } from "../routes.ts";
import type { Copies } from "./copies.ts";
import { BroadcastPublication, GroupedPublication } from "./publications.ts";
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

  constructor(private readonly publisher: Publisher, private readonly request: PublishRequest) {}

  /** True if a failed attempt has left the message in a channel or a table. */
  get partlyStored(): boolean {
    return this.#written.size > 0;
  }

  /** Returns a refusal if the broker is too short of memory for the message. */
  noRoom(): Refusal | undefined {
    const channel = this.publisher.destinations.routes.holder(this.request.topic);
    const route: Route = channel ? { kind: "channel", channel } : { kind: "broadcast" };
    return this.publisher.noRoom(this.request, route, undefined);
  }

  /** Makes one attempt. Resolves to the refusal, or to undefined once the message is stored. */
  attempt(note: AttachedNote | undefined): Promise<Refusal | undefined> {
    const { publisher } = this;
    // No client must be paused because of this publish.
    const { saturated } = publisher;
    const { promise, resolve } = Promise.withResolvers<Refusal | undefined>();
    this.#submit(note, { answered: (_token, refusal) => resolve(refusal) });
    publisher.saturated = saturated;
    return promise;
  }

  #submit(note: AttachedNote | undefined, callback: PublishCallback): void {
    const { publisher, request, request: { topic } } = this;
    const { routes, broadcast, broadcastLog, shares } = publisher.destinations;
    const channel = routes.holder(topic);
    if (channel === undefined && publisher.homeOf(broadcastLog.store).unconfirmed) {
      const reason = "the lease on the storage of sessions has run out";
      return publisher.failed(topic, "", callback, 0, new StorageFailure("failed", reason));
    }
    const message = channel === undefined
      ? publisher.broadcastMessage(request, "")
      : publisher.channelMessage(channel, request, "");
    const copies = publisher.copies(message, channel, undefined)
      .filter(({ permanent, provider }) => !(permanent && this.#written.has(provider)));
    const lasting = copies.filter(({ permanent }) => permanent).map(({ provider }) => provider);
    if (channel !== undefined) lasting.push(channel.provider);
    for (const provider of lasting) {
      copies.push(copiesOf(provider, [], () => this.#written.add(provider)));
    }
    if (note !== undefined) copies.push(copiesOf(note.provider, [note.row]));
    if (channel === undefined) {
      const [subscribers, groups] = [broadcast.subscribers(topic), shares.matching(topic)];
      new BroadcastPublication(publisher, message, subscribers, groups, callback, 0, copies)
        .submit();
    } else if (this.#written.has(channel.provider)) {
      // The channel has delivered the message already, so only the copies are left.
      new BroadcastPublication(publisher, message, [], [], callback, 0, copies).submit();
    } else {
      const groups = channel.kind === "latest" ? shares.matching(topic) : [];
      new GroupedPublication(publisher, channel, message, groups, callback, 0, copies).submit();
    }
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
