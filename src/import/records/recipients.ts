/** Finds the stored sessions, groups and bridges that get the records of an import. */
import { readerOf } from "../../bridge/outbound/rule.ts";
import type { ChannelConfiguration, Configuration } from "../../config/configuration.ts";
import { sessionReader } from "../../storage/contract.ts";
import { groupReader } from "../../storage/sessions/readers.ts";
import type { Message } from "../../storage/record.ts";
import { sharedInner } from "../../topics/filter.ts";
import { SubscriptionTree } from "../../topics/tree.ts";

const MOST_LISTED = 50;

export interface ImportRecipient {
  readonly kind: "session" | "group" | "bridge";
  readonly name: string;
  /** The name of its position. */
  readonly reader: string;
}

interface RecipientCount extends ImportRecipient {
  records: number;
  /** The last record that was counted, since several of its filters may match one. */
  last: number;
}

export class ImportRecipients {
  readonly #all = new Map<string, RecipientCount>();
  readonly #tree = new SubscriptionTree<RecipientCount>();
  #records = 0;

  /** @param groups those with a position in the channel, which may have no member */
  constructor(
    { bridges }: Configuration,
    private readonly channel: ChannelConfiguration,
    subscriptions: readonly (readonly [clientId: string, filter: string])[],
    groups: readonly string[] = [],
  ) {
    if (channel.type === "queue") return;
    for (const name of groups) this.#subscribeGroup(name);
    for (const [name, filter] of subscriptions) {
      if (sharedInner(filter) !== undefined) this.#subscribeGroup(filter);
      else this.#subscribe({ kind: "session", name, reader: sessionReader(name) }, filter);
    }
    for (const { name, rules } of bridges) {
      for (const rule of rules.filter(({ direction }) => direction !== "in")) {
        this.#subscribe({ kind: "bridge", name, reader: readerOf(name, rule) }, rule.filter);
      }
    }
  }

  /** A group gets only the values that are published while the broker runs. */
  #subscribeGroup(name: string): void {
    if (this.channel.type !== "append") return;
    this.#subscribe({ kind: "group", name, reader: groupReader(name) }, sharedInner(name) ?? name);
  }

  #subscribe(recipient: ImportRecipient, filter: string): void {
    const count = this.#all.getOrInsert(recipient.reader, { ...recipient, records: 0, last: 0 });
    this.#tree.add(filter, recipient.reader, count);
  }

  /** Returns the recipients that no earlier message has reached. */
  add(messages: readonly Message[]): ImportRecipient[] {
    const reached: ImportRecipient[] = [];
    for (const { topic, payload } of messages) {
      const record = ++this.#records;
      const isDeletion = this.channel.type === "latest" && payload.length === 0;
      this.#tree.match(topic, (recipient) => {
        if (recipient.last === record || isDeletion && recipient.kind === "session") return;
        recipient.last = record;
        if (recipient.records++ === 0) reached.push(recipient);
      });
    }
    return reached;
  }

  sentences(): string[] {
    if (this.channel.type === "queue") return ["The queue's workers would get each as a new job."];
    const isSession = ({ kind }: ImportRecipient) => Number(kind === "session");
    const reached = [...this.#all.values()].filter(({ records }) => records > 0)
      .sort((a, b) => isSession(a) - isSession(b) || b.records - a.records);
    if (reached.length === 0) return ["No stored session, group or bridge would get them."];
    const more = reached.length - MOST_LISTED;
    return [
      "These would get them, as far as their rights allow:",
      ...reached.slice(0, MOST_LISTED).map(({ kind, name, records }) =>
        `  ${kind} ${name}: ${records}`
      ),
      ...more > 0 ? [`  and ${more} more`] : [],
    ];
  }
}
