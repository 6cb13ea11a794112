import { isFirstHand, type RelayedRequest, timeInId } from "../../broker/peers/relays.ts";
import { isSameReport, type PastReport, payloadHash } from "../../broker/peers/comparison.ts";
import { mayFollow } from "../../broker/peers/own_times.ts";
import { leavesValue } from "../../broker/peers/values.ts";
import { type Nanoseconds, toMilliseconds } from "../../platform/time/clock.ts";
import type { Message } from "../../storage/record.ts";
import type { BridgeContext } from "../context.ts";
import type { BridgeSource, OutboundRule } from "../outbound/rule.ts";
import { type IsPending, pendingOn } from "./pending.ts";
import type { PeerQueries } from "./queries.ts";
import {
  hasLaterReport,
  isCopied,
  localSide,
  localVersion,
  peerSide,
  type TopicSide,
} from "./versions.ts";
import type { BridgeCore } from "../core.ts";
import { RECEIVED_HEADER, timeIn } from "../../broker/first_receipt.ts";

/**
 * If both brokers change a topic within this many ms, the two messages may have passed each other
 * on the network. Each broker could then end up with the other's value.
 */
const CROSSING_MS = 1_000;
const MOST_TOPICS = 65_536;
/** The bridge trusts the clocks of the two brokers if they differ by at most this many ms. */
const AGREEING_MS = 2_000;

interface LostChanges {
  readonly topic: string;
  /** The timestamp of the newest local message that lost. Unsent ones up to it are dropped. */
  readonly upTo: Nanoseconds;
}

/**
 * Decides which message a topic keeps when this broker and the remote broker disagree. This happens
 * when both publish to the topic, or when the remote broker resends an old message. The newer
 * message wins. If the remote message has no timestamp, an unsent local message wins.
 */
export class Conflicts {
  /**
   * The topics whose value must be sent again, because both brokers changed it independently and
   * the peer may still have the other one. The set is not used if the peer answers queries.
   */
  readonly contested = new Set<string>();
  /** For a message from the peer, tells which local messages were unsent when it arrived. */
  readonly #pendingAtArrival = new WeakMap<RelayedRequest, IsPending>();
  #peer: PeerQueries | undefined;
  #clocks: Promise<unknown> = Promise.resolve();
  #wasPending: IsPending = () => false;
  #connectedMs = 0;
  /** True after a connect, while the peer still sends what it had queued for the bridge. */
  #settling = false;
  /** The key is the topic at the remote broker. */
  readonly #lost = new Map<string, LostChanges>();
  /**
   * True from startup until the bridge has checked its unsent values against the remote broker.
   *
   * This broker may have been restored from a backup. Its unsent messages could then be old, and
   * the remote broker may have deleted them since. Sending them would undo those deletions.
   */
  #mayBeRestored = true;
  /**
   * The payload hash, by topic, of each message that the peer had queued and has sent since the
   * connect. The bridge uses it to avoid sending a message that the peer already has.
   */
  readonly #heard = new Map<string, string>();
  #sentAt = -Infinity;
  readonly #both: boolean;

  /**
   * @param doubt asks the bridge to compare values with the remote broker
   * @param hadMet returns true if the bridge had been connected before this start
   */
  constructor(
    private readonly deps: BridgeContext,
    private readonly broker: BridgeCore,
    private readonly rules: readonly OutboundRule[],
    private readonly doubt: () => void,
    private readonly hadMet: () => boolean,
  ) {
    this.#both = deps.settings.rules.some(({ direction }) => direction === "both");
    deps.hasLost = (message) => this.#hasLost(message);
  }

  opened(peer: PeerQueries | undefined, wasPending: IsPending): void {
    this.#peer = peer;
    this.#wasPending = wasPending;
    this.#connectedMs = toMilliseconds(this.deps.context.clock.wall());
    this.#settling = true;
    this.#heard.clear();
  }

  settled(): void {
    this.#settling = false;
  }

  /** Called when the bridge has nothing left to send. */
  delivered(): void {
    this.#lost.clear();
  }

  /**
   * A remote message that arrives soon after a value was sent may have passed it on the network.
   */
  sent(message: Message): void {
    if (this.#both && this.#isValue(message) && this.#sourceOf(message.topic) !== undefined) {
      this.#sentAt = this.deps.context.clock.monotonic();
    }
  }

  get possible(): boolean {
    return this.#both || this.#doubtfulRules.length > 0;
  }

  peerHas({ topic, payload }: Message): boolean {
    return this.#heard.get(topic) === payloadHash(payload);
  }

  /**
   * Marks the unsent local messages for which the peer has a newer one, so that they are dropped.
   */
  async find(peer: PeerQueries): Promise<void> {
    const { name, rules } = this.deps.settings;
    if (!this.possible && rules.every(({ direction }) => direction === "out")) {
      this.#mayBeRestored = false;
      return;
    }
    const clocks = peer.ask({ ask: "look", topics: [] });
    // The caller reports a failure. Until the next connect, the clocks then count as equal.
    this.#clocks = Promise.allSettled([clocks]);
    await clocks;
    // The peer needs the clock difference before it gets a value. Each query reports a new one.
    if (this.#both && peer.aheadMs !== 0) await peer.ask({ ask: "look", topics: [] });
    /** Maps the topic's name at the remote broker to its local name and its bridge rule. */
    const unsent = new Map<string, readonly [string, OutboundRule]>();
    for (const rule of this.#doubtfulRules) {
      for await (const value of this.broker.peers.values.scan(rule.filter, true)) {
        if (unsent.size >= MOST_TOPICS || !rule.carries(value.topic)) continue;
        const remote = rule.remoteTopic(value.topic);
        if (remote !== undefined && this.#wasPending(value)) {
          unsent.set(remote, [value.topic, rule]);
        }
      }
    }
    const { values, reports } = this.broker.peers;
    for (const theirs of await peer.look(unsent.keys())) {
      const [topic, rule] = unsent.get(theirs.topic) ?? [];
      if (topic === undefined || !(theirs.version || theirs.past?.length)) continue;
      const [remembered, mine] = await Promise.all([reports.read(topic), values.get(topic)]);
      if (mine === undefined) continue;
      const here = localSide(name, reports, remembered, mine, peer.aheadMs);
      const both = rule!.settings.direction === "both";
      if (this.#loses(here, peerSide(theirs, peer.aheadMs), both, peer)) {
        this.#lose(mine, theirs.topic);
      }
    }
    this.#mayBeRestored = false;
  }

  /** Returns true if an unsent local value must be dropped, because the peer is past it. */
  #loses(here: TopicSide, there: TopicSide, both: boolean, { aheadMs }: PeerQueries): boolean {
    const mine = here.version!;
    const theirs = there.version;
    if (mine.bridged || mine.hash === theirs?.hash) return false;
    if (there.past.some((report) => isSameReport(report, mine))) return true;
    // The peer has a later value of this very broker if this broker was restored from a backup.
    // New storage with a wrong clock gives the same picture, so the clocks must agree.
    const agreeing = Math.abs(aheadMs) <= AGREEING_MS;
    if (agreeing && this.hadMet() && hasLaterReport(there, mine)) return true;
    if (theirs === undefined || (theirs.bridged && !agreeing)) return false;
    // With `direction: out`, a value loses by its time only against a deletion from a bridge.
    return (both || (theirs.bridged && theirs.hash === "")) && isCopied(there, here, true);
  }

  /** Call it before handling any later acknowledgement from the remote broker. */
  arrived(request: RelayedRequest): void {
    const source = this.#both && this.#isValue(request) && this.#sourceOf(request.topic);
    if (source && source.lag > 0) {
      this.#pendingAtArrival.set(request, pendingOn(source, request.topic));
    }
  }

  /** If this returns true, the caller must call `keepsLocal()` before it stores the message. */
  concerns(request: RelayedRequest): boolean {
    if (!this.#settling && !this.#both) return false;
    if (!this.#isValue(request)) return false;
    if (this.#settling || this.#pendingAtArrival.has(request)) return true;
    const source = this.#sourceOf(request.topic);
    return source !== undefined &&
      (source.lag > 0 || this.deps.context.clock.monotonic() - this.#sentAt < CROSSING_MS);
  }

  /**
   * Returns true if a saguin peer sends, after a connect, a value of its own that is older than one
   * which it has sent before, because it was restored. A clock that went back gives the same picture,
   * so the peer must have ruled that out.
   */
  async goesBack(
    { topic, arrival }: RelayedRequest,
    past: readonly PastReport[],
  ): Promise<boolean> {
    const peer = this.#peer;
    if (!this.#settling || peer === undefined || !isFirstHand(arrival!.path)) return false;
    const sentMs = arrival!.receivedMs ?? Infinity;
    const later = past.filter(({ direct, ms }) => direct && ms > sentMs);
    if (later.length === 0) return false;
    await this.#clocks;
    const { setbacks } = peer;
    const restored = setbacks !== undefined &&
      later.some(({ ms }) => !mayFollow(setbacks, sentMs, ms));
    return this.#doubted(topic, restored);
  }

  sentAgain({ topic, payload }: RelayedRequest, mine: Message | undefined): void {
    const hash = payloadHash(payload);
    this.#hear(topic, hash);
    this.#doubted(topic, mine !== undefined && payloadHash(mine.payload) !== hash);
  }

  #hear(topic: string, hash: string): void {
    if (!this.#settling || this.#peer !== undefined || this.#heard.size >= MOST_TOPICS) return;
    if (this.#sourceOf(topic) !== undefined) this.#heard.set(topic, hash);
  }

  /** Returns true if the local message wins, so that `request` is dropped. */
  async keepsLocal(request: RelayedRequest, mine: Message | undefined): Promise<boolean> {
    const { topic, payload } = request;
    const hash = payloadHash(payload);
    const source = this.#sourceOf(topic);
    this.#hear(topic, hash);
    if (mine === undefined || (source === undefined && mine.payload.length > 0)) return false;
    await this.#clocks;
    const aheadMs = this.#peer?.aheadMs ?? 0;
    const held = localVersion(this.deps.settings.name, mine, aheadMs);
    const sentMs = timeOf(request);
    const ms = sentMs === undefined ? undefined : sentMs - aheadMs;
    const waited = this.#settling && ms !== undefined && ms < this.#connectedMs;
    const older = ms !== undefined && ms < held.ms;
    if (hash === held.hash) return false;
    // A restored peer must not bring back a value that was deleted or replaced later.
    if (held.bridged) {
      return this.#doubted(topic, waited && sentMs! < (originMsOf(mine) ?? -Infinity));
    }
    if (source === undefined) return false;
    const pending = this.#pendingAtArrival.get(request)?.(mine) === true ||
      pendingOn(source, topic)(mine);
    if (pending && (older || ms === undefined)) {
      // A saguin peer may have decided the other way, with an earlier measurement of the clocks.
      this.#doubted(topic, this.#peer !== undefined);
      return true;
    }
    const changedOffline = this.#settling && this.#wasPending(mine) && held.ms < this.#connectedMs;
    if ((waited && older) || (ms === undefined && changedOffline)) {
      return this.#doubted(topic, true);
    }
    if (pending) this.#lose(mine);
    const sinceMs = toMilliseconds(this.deps.context.clock.wall()) - held.ms;
    // Only a comparison can check a mere suspicion without a message that subscribers would see.
    const crossed = this.#peer !== undefined && sinceMs < CROSSING_MS;
    this.#doubted(topic, pending || changedOffline || crossed);
    return false;
  }

  /**
   * Returns true if this broker has lost a value of its own that the peer sends back, for example
   * because it was restored from an older backup.
   */
  hasForgotten(request: RelayedRequest, mine: Message | undefined): boolean {
    const { topic } = request;
    if (!this.#isValue(request) || !this.rules.some((rule) => rule.carries(topic))) return false;
    if (mine === undefined) return true;
    const heldMs = originMsOf(mine) ?? toMilliseconds(mine.timestamp);
    return (timeOf(request) ?? -Infinity) > heldMs;
  }

  /** If `doubts` is true, asks for the topic's value to be synchronized. Returns `doubts`. */
  #doubted(topic: string, doubts: boolean): boolean {
    if (!doubts) return false;
    const resent = this.#peer === undefined && this.#sourceOf(topic) !== undefined;
    if (resent && this.contested.size < MOST_TOPICS) this.contested.add(topic);
    this.doubt();
    return true;
  }

  get #doubtfulRules(): OutboundRule[] {
    return this.rules.filter(({ settings, valueSources }) =>
      (settings.direction === "both" || this.#mayBeRestored) &&
      valueSources.some(({ lag }) => lag > 0)
    );
  }

  /** Returns undefined unless the topic is bridged in both directions. */
  #sourceOf(topic: string): BridgeSource | undefined {
    const rule = this.#both ? this.rules.find((each) => each.carries(topic)) : undefined;
    if (rule?.settings.direction !== "both") return undefined;
    return rule.valueSource(this.broker.routes.holder(topic));
  }

  #isValue(message: Pick<Message, "topic" | "retain">): boolean {
    return leavesValue(this.broker.peers.values.kindOf(message.topic), message);
  }

  #lose({ topic, timestamp }: Message, remote = topic): void {
    if (this.#lost.size < MOST_TOPICS) this.#lost.set(remote, { topic, upTo: timestamp });
  }

  /** `topic` must be the topic's name at the remote broker. */
  #hasLost({ topic, timestamp, retain }: Message): boolean {
    if (this.#lost.size === 0) return false;
    const lost = this.#lost.get(topic);
    return lost !== undefined && timestamp <= lost.upTo &&
      this.#isValue({ topic: lost.topic, retain });
  }
}

/**
 * Returns when an inbound message was first received by its original broker, in Unix ms, or
 * undefined if that is unknown. A saguin broker writes this time into the message id, which every
 * MQTT 5 broker forwards.
 */
function timeOf({ arrival }: RelayedRequest): number | undefined {
  if (arrival?.receivedMs !== undefined) return arrival.receivedMs;
  return arrival?.qos === undefined ? undefined : timeInId(arrival.id ?? "");
}

/**
 * Returns when a bridged message was first received by its original broker, in Unix ms, or
 * undefined if that is unknown. The local arrival time cannot replace this time, because it does
 * not show the order at the remote broker.
 */
function originMsOf({ headers, messageId, bridge: path }: Message): number | undefined {
  // Without a trail in its arrival path, the message got its id from this broker.
  return timeIn(headers, RECEIVED_HEADER) ?? (path.includes("@") ? timeInId(messageId) : undefined);
}
