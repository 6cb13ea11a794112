import type { CopiedValue, TopicVersion, ValueVersion } from "../../broker/peers/comparison.ts";
import { leavesValue, type ValueKind } from "../../broker/peers/values.ts";
import type { BridgeRule } from "../../config/resolve/bridges.ts";
import type { Message } from "../../storage/record.ts";
import { TopicMapping } from "../../topics/template.ts";
import type { BridgeContext } from "../context.ts";
import { cameOver, type OutboundRule } from "../outbound/rule.ts";
import type { ValueCopier } from "./copier.ts";
import { type Difference, Differences } from "./differences.ts";
import type { HealingMemory } from "./memory.ts";
import type { IsPending } from "./pending.ts";
import type { PeerQueries } from "./queries.ts";
import { isCopied, localSide, peerSide, type TopicSide } from "./versions.ts";
import type { BridgeCore } from "../core.ts";
import { firstReceivedMs } from "../../broker/first_receipt.ts";

const MOST_VALUELESS = 16_384;

interface HealingDependencies {
  readonly deps: BridgeContext;
  readonly broker: BridgeCore;
  readonly memory: HealingMemory;
  readonly copier: ValueCopier;
}

export interface HealingRound {
  readonly isPending: IsPending;
  /** Rejects if the connection is lost. */
  room(): Promise<void>;
  /** Reports a topic that cannot be compared yet, because its value is changing or being sent. */
  undecided(): void;
  again(): void;
}

/** Synchronizes the values of one rule, so that both brokers have the same ones. */
export class RuleComparison {
  readonly #mapping: TopicMapping;
  readonly #earlierInbound: readonly TopicMapping[];
  readonly #differences: Differences;
  /**
   * The local topics that a comparison skips. For these topics, the remote broker either stores no
   * message, or does not let the bridge read the stored message.
   */
  readonly #valueless = new Set<string>();

  /** @param outbound the sending side of the rule, or undefined if the rule is only inbound */
  constructor(
    private readonly healing: HealingDependencies,
    readonly settings: BridgeRule,
    readonly outbound: OutboundRule | undefined,
  ) {
    const { direction, filter, topic } = settings;
    const { rules } = healing.deps.settings;
    this.#mapping = new TopicMapping(filter, topic);
    this.#earlierInbound = rules.slice(0, rules.indexOf(settings))
      .filter((rule) => rule.direction !== "out")
      .map((rule) => new TopicMapping(rule.filter, rule.topic));
    const set = direction === "out"
      ? { filter: this.#mapping.image, own: true }
      : { filter, template: topic, own: false };
    this.#differences = new Differences(set, direction !== "out", (all) => this.#local(all));
  }

  /** False if the rule maps several source topics to one destination topic. */
  get comparable(): boolean {
    const { filter, topic } = this.settings;
    const keepsTail = topic === undefined || !filter.endsWith("#") || topic.endsWith("$#");
    return keepsTail && this.#mapping.unused.length === 0;
  }

  forget(): void {
    this.#valueless.clear();
    this.#differences.forget();
  }

  compare(peer: PeerQueries, round: HealingRound): Promise<void> {
    return this.#differences.find(peer, (found) => this.#repair(found, peer, round));
  }

  /** Sends the rule's values and deletions to a peer that cannot compare by checksum. */
  async sendAll(round: HealingRound, wanted: (value: Message) => boolean): Promise<void> {
    const { broker, copier, memory } = this.healing;
    if (this.outbound === undefined) return;
    for await (const { topic } of broker.peers.values.scan(this.settings.filter, true)) {
      await round.room();
      const value = await copier.read(topic);
      if (value === undefined || value === "changed" || !this.#mayLeave(value)) continue;
      if (round.isPending(value) || memory.precedesRule(topic, firstReceivedMs(value))) continue;
      if (wanted(value)) copier.send(this.outbound, value, false);
    }
  }

  async *#local(deletions: boolean) {
    const { direction, filter } = this.settings;
    const scanned = direction === "in" ? this.#mapping.image : filter;
    for await (const value of this.healing.broker.peers.values.scan(scanned, deletions)) {
      if (direction !== "out") yield [value.topic, value] as const;
      else if (this.#mayLeave(value) && !this.#valueless.has(value.topic)) {
        const topic = this.#mapping.map(value.topic);
        if (topic !== undefined) yield [topic, value] as const;
      }
    }
  }

  #mayLeave(value: Message): boolean {
    const { outbound, settings, healing: { deps, broker, memory } } = this;
    if (outbound === undefined || !outbound.carries(value.topic)) return false;
    // With `keep: none`, a retained change from an outage is not sent later.
    const ordinary = broker.peers.values.kindOf(value.topic) === "retained";
    const isUnkept = ordinary && settings.keep === undefined && !memory.owesValues;
    if (isUnkept && !this.#isExistingValue(value)) return false;
    return outbound.mayLeave(value) ||
      (settings.direction === "both" && cameOver(deps.settings.name, value));
  }

  /** Returns true if a new rule has found the value. A deletion from before the rule is no value. */
  #isExistingValue(value: Message): boolean {
    const { memory } = this.healing;
    const { topic, payload } = value;
    return payload.length > 0 && memory.isNewTopic(topic, this.outbound!.remoteTopic(topic)) &&
      memory.precedesRule(topic, firstReceivedMs(value));
  }

  /** Returns false if there was nothing to copy. */
  async #repair(found: Difference, peer: PeerQueries, round: HealingRound): Promise<boolean> {
    const listed = new Set(found.listed.map(({ topic }) => topic));
    const unlisted = this.outbound === undefined
      ? []
      : [...found.local].filter(([far, near]) => !listed.has(far) && !this.#valueless.has(near));
    const looked = await peer.look(unlisted.map(([topic]) => topic));
    const fetched: string[] = [];
    let differs = false;
    for (const theirs of [...found.listed, ...looked]) {
      const topic = this.settings.direction === "out"
        ? found.local.get(theirs.topic)
        : this.#mapping.map(theirs.topic);
      if (topic === undefined) continue;
      await round.room();
      const { mine, here, there } = await this.#read(topic, theirs, peer);
      if (mine === "changed") round.undecided();
      else if (this.#takes(theirs.topic, topic, here, there)) {
        if (this.#discardsOversized(topic, theirs.version!)) continue;
        fetched.push(theirs.topic);
      } else if (mine === undefined || !this.#gives(mine, theirs.kind, here, there)) continue;
      else if (round.isPending(mine)) round.undecided();
      else this.healing.copier.send(this.outbound!, mine, true);
      differs = true;
    }
    for (const batch of peer.batches(fetched)) await this.#fetch(batch, peer, round);
    return differs;
  }

  /** Returns the local value of `topic` as `ValueCopier.read` does, and both sides of the topic. */
  async #read(
    topic: string,
    theirs: Pick<TopicVersion, "version" | "past">,
    { aheadMs }: PeerQueries,
  ) {
    const { deps, broker: { peers: { reports } }, copier } = this.healing;
    const remembered = await reports.read(topic);
    const mine = await copier.read(topic);
    const value = mine === "changed" ? undefined : mine;
    const here = localSide(deps.settings.name, reports, remembered, value, aheadMs);
    return { mine, here, there: peerSide(theirs, aheadMs) };
  }

  /** Returns true if the peer's value must overwrite the local one. `topic` is the local name. */
  #takes(remote: string, topic: string, here: TopicSide, there: TopicSide) {
    const { direction } = this.settings;
    const { broker } = this.healing;
    if (direction === "out") return false;
    if (broker.peers.values.kindOf(topic) === "none") return false;
    if (this.#earlierInbound.some((rule) => rule.matches(remote))) return false;
    return isCopied(there, here, direction === "both");
  }

  #gives(mine: Message, kind: ValueKind, here: TopicSide, there: TopicSide): boolean {
    const { memory } = this.healing;
    if (!this.#mayLeave(mine)) return false;
    if (!leavesValue(kind, mine)) {
      if (this.#valueless.size < MOST_VALUELESS) this.#valueless.add(mine.topic);
      return false;
    }
    const source = here.version!;
    // A topic whose value has crossed the bridge is shared, even if the value is older than the rule.
    const shared = source.bridged || there.version?.bridged || this.#isExistingValue(mine);
    if (!shared && memory.precedesRule(mine.topic, source.ms)) return false;
    return isCopied(here, there, this.settings.direction === "both");
  }

  async #fetch(topics: string[], peer: PeerQueries, round: HealingRound): Promise<void> {
    const { deps, broker, copier } = this.healing;
    while (topics.length > 0) {
      copier.fetching = new Set(topics.map((topic) => this.#mapping.map(topic)));
      const { values = [] } = await peer.ask({ ask: "read", topics });
      topics = values.length === 0 ? [] : topics.slice(values.length);
      const writes: Promise<void>[] = [];
      for (const value of values) {
        const topic = value && this.#mapping.map(value.topic);
        if (!value || !topic) continue;
        // On an ordinary topic, a value without RETAIN would be delivered again and not stored.
        const retain = value.retain || value.payload === "";
        if (!leavesValue(broker.peers.values.kindOf(topic), { retain })) continue;
        const { mine, here, there } = await this.#read(topic, value, peer);
        if (deps.stopped) return;
        // A message that has arrived meanwhile may be newer than this value.
        if (mine === "changed" || !copier.fetching.delete(topic)) round.undecided();
        else if (this.#takes(value.topic, topic, here, there)) {
          writes.push(this.#store(topic, { ...value, retain }, round));
        }
      }
      await Promise.all(writes);
    }
  }

  /** Returns true if the peer's value exceeds `limits.max_message_size`. */
  #discardsOversized(topic: string, { bytes = 0 }: ValueVersion): boolean {
    const { deps, deps: { context: { limits: { maxMessageSize } } } } = this.healing;
    if (bytes <= maxMessageSize) return false;
    const reason = `its ${bytes} bytes are more than limits.max_message_size (${maxMessageSize})`;
    deps.discardedOversized(topic, reason);
    return true;
  }

  async #store(topic: string, value: CopiedValue, round: HealingRound): Promise<void> {
    const { deps, copier } = this.healing;
    if (this.#discardsOversized(topic, value.version)) return;
    const refusal = await copier.store(topic, value);
    if (refusal?.storageAway) round.again();
    else if (refusal !== undefined) deps.notStored("never_accepted", topic, refusal.reason);
  }
}
