/** Counts, for a dry run, how many of the records each session, group and bridge would get. */
import { readerOf } from "../../bridge/outbound/rule.ts";
import type { ChannelConfiguration, Configuration } from "../../config/configuration.ts";
import { sharedInner } from "../../topics/filter.ts";
import { SubscriptionTree } from "../../topics/tree.ts";

const MOST_LISTED = 50;

interface ImportRecipient {
  readonly name: string;
  readonly remark: string;
  records: number;
  /** The last record that was counted, since several of its filters may match one. */
  last: number;
}

/** A reader with a stored position. A bridge's name includes its rule. */
interface PositionOwner {
  readonly kind: "session" | "group" | "bridge";
  readonly name: string;
}

export class ImportRecipients {
  readonly #all = new Map<string, ImportRecipient>();
  readonly #tree = new SubscriptionTree<ImportRecipient>();
  #records = 0;

  constructor(
    { bridges }: Configuration,
    private readonly channel: ChannelConfiguration,
    readers: readonly PositionOwner[],
    subscriptions: readonly (readonly [clientId: string, filter: string])[],
  ) {
    if (channel.type === "queue") return;
    const placed = new Set(readers.map(({ kind, name }) => `${kind}:${name}`));
    // Without a position, a reader of a log starts where a new subscriber does.
    const startsEarly = channel.type === "append" && channel.start === "floor";
    for (const { kind, name } of readers) {
      if (kind === "group") this.#subscribe(`group ${name}`, sharedInner(name) ?? name);
    }
    for (const [clientId, filter] of subscriptions) {
      if (sharedInner(filter) !== undefined) continue;
      if (channel.type === "latest" || startsEarly || placed.has(`session:${clientId}`)) {
        this.#subscribe(`session ${clientId}`, filter);
      }
    }
    for (const { name, rules } of bridges) {
      for (const rule of rules.filter(({ direction }) => direction !== "in")) {
        const remark = startsEarly || placed.has(readerOf(name, rule))
          ? ""
          : ", but it has no position yet and may skip them; start the broker once before the import";
        this.#subscribe(`bridge ${name}`, rule.filter, remark);
      }
    }
  }

  #subscribe(name: string, filter: string, remark = ""): void {
    const key = name + remark;
    if (!this.#all.has(key)) this.#all.set(key, { name, remark, records: 0, last: 0 });
    this.#tree.add(filter, key, this.#all.get(key)!);
  }

  add(topic: string): void {
    const record = ++this.#records;
    this.#tree.match(topic, (recipient) => {
      if (recipient.last !== record) recipient.records++;
      recipient.last = record;
    });
  }

  sentences(): string[] {
    if (this.channel.type === "queue") return ["The queue's workers would get each as a new job."];
    const reached = [...this.#all.values()].filter(({ records }) => records > 0)
      .sort((a, b) => Number(isSession(a)) - Number(isSession(b)) || b.records - a.records);
    if (reached.length === 0) return ["No stored session, group or bridge would get them."];
    const more = reached.length - MOST_LISTED;
    return [
      "These would get them, as far as their rights allow:",
      ...reached.slice(0, MOST_LISTED).map(({ name, records, remark }) =>
        `  ${name}: ${records}${remark}`
      ),
      ...more > 0 ? [`  and ${more} more`] : [],
    ];
  }
}

function isSession({ name }: ImportRecipient): boolean {
  return name.startsWith("session ");
}
