import { Tail } from "../../broker/tail.ts";
import type { Copies } from "../../broker/publishing/copies.ts";
import type { Nanoseconds } from "../../platform/clock.ts";
import type { AppendStore, Provider } from "../../storage/contract.ts";
import { type Message, recordSize } from "../../storage/record.ts";
import type { BridgeLane } from "./lane.ts";
import { LogSource } from "./log_source.ts";
import type { BridgeSource, OutboundRule } from "./rule.ts";

/** The maximum number of records that one storage call deletes. */
const REMOVED_AT_ONCE = 10_000;

/**
 * Buffers a bridge rule's outgoing messages in storage, so that they survive a network outage. Only
 * rules with the `keep` setting have this buffer. Messages that a channel (a configured message
 * store) already holds are not buffered again.
 *
 * A message is stored before its publisher gets an acknowledgement. It is deleted after the remote
 * broker has acknowledged it.
 */
export class KeptSource implements BridgeSource {
  #removing = false;

  private constructor(
    private readonly rule: OutboundRule,
    private readonly provider: Provider,
    private readonly store: AppendStore,
    private readonly tail: Tail,
    private readonly reader: LogSource,
    readonly lane: BridgeLane,
  ) {}

  /**
   * Opens the stored log in which a bridge rule buffers its messages, and loads the rule's read
   * position.
   * @throws StorageFailure
   */
  static async open(rule: OutboundRule, provider: Provider, lane: BridgeLane): Promise<KeptSource> {
    const store = provider.append(rule.settings.keep!.store);
    const tail = new Tail();
    const reader = await LogSource.open(rule, {
      channel: {
        store,
        tail,
        get end() {
          return store.next();
        },
      },
      provider,
      start: store.floor(),
      perishable: true,
      passed: (position, floor) =>
        rule.deps.notSent("keep_full", rule.filter, "more waited than keep", floor - position),
      lost: (topic, count) =>
        rule.deps.notSent("keep_full", topic, "a parked topic waited too long", count),
    }, lane);
    return new KeptSource(rule, provider, store, tail, reader, lane);
  }

  get lag(): number {
    return this.reader.lag;
  }

  get since(): Nanoseconds | undefined {
    return this.reader.since;
  }

  /**
   * Returns the storage write that adds a copy of `message` to the bridge's buffer. The result also
   * has a callback, which starts forwarding once the copy is stored.
   */
  copies(message: Message): Copies {
    const row = { kind: "append" as const, store: this.store, message, offset: 0 };
    return {
      provider: this.provider,
      permanent: true,
      rows: [row],
      bytes: recordSize(message),
      accepted: () => {
        this.tail.push(row.offset, message);
        this.reader.fill();
      },
      // If the row was stored despite the refusal, it is sent. A retry by the publisher then causes
      // a duplicate.
      refused: () => {},
    };
  }

  tick(): void {
    this.reader.tick();
    if (this.#removing) return;
    this.#removing = true;
    void this.rule.guarded(this.store.channel, () => this.#remove())
      .then(() => this.#removing = false);
  }

  async #remove(): Promise<void> {
    const { store, rule } = this;
    const end = await this.reader.held.removeDelivered(this.reader.stored);
    for (let from = store.floor(); from < end && !rule.deps.stopped; from += REMOVED_AT_ONCE) {
      const length = Math.min(REMOVED_AT_ONCE, end - from);
      await store.removeMany(Array.from({ length }, (_, at) => from + at));
    }
    if (!rule.deps.stopped) await store.trim(0n, rule.settings.keep!.bytes);
  }
}
