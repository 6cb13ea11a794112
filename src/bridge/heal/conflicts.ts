import type { Broker } from "../../broker/broker.ts";
import { RECEIVED_HEADER, timeIn } from "../../broker/publishing/origin_times.ts";
import type { PublishRequest } from "../../broker/publishing/pipeline.ts";
import { payloadHash } from "../../broker/values/comparison.ts";
import { leavesValue } from "../../broker/values/values.ts";
import { type Nanoseconds, toMilliseconds } from "../../platform/clock.ts";
import type { Message } from "../../storage/record.ts";
import type { BridgeContext } from "../context.ts";
import type { BridgeSource, OutboundRule } from "../outbound/rule.ts";
import { type IsPending, pendingOn } from "./pending.ts";
import type { PeerQueries } from "./queries.ts";
import { localVersion, peerVersion, replaces } from "./versions.ts";

/** Two changes of a topic that are closer in time than this may have crossed on the link. */
const CROSSING_MS = 1_000;
/** The maximum number of topics in each list of this file. */
const MOST_TOPICS = 65_536;
/** Two clocks that differ by at most this many ms count as correct. */
const AGREEING_MS = 2_000;
const UUID_V7 = /^([0-9a-f]{8})-([0-9a-f]{4})-7/;

interface LostChanges {
  /** The topic on this broker. */
  readonly topic: string;
  /** The time of the newest change that has lost. */
  readonly upTo: Nanoseconds;
}

/**
 * Settles the conflicts that arise when both brokers change one topic, or when the peer sends an
 * old value again. The newer value wins. If the peer gives no time, an unsent local change wins.
 */
export class Conflicts {
  /**
   * The topics that both brokers have changed, if the peer cannot compare values. The bridge sends
   * the winning value of each topic again, because the losing value may have reached the peer last.
   */
  readonly contested = new Set<string>();
  /** For an inbound message, the test for the local changes that were unsent when it arrived. */
  readonly #pendingAtArrival = new WeakMap<PublishRequest, IsPending>();
  #peer: PeerQueries | undefined;
  /** Resolves when the difference between the two clocks is known. */
  #clocks: Promise<unknown> = Promise.resolve();
  #wasPending: IsPending = () => false;
  #connectedMs = 0;
  /** True while the peer sends the messages that waited for the bridge. */
  #settling = false;
  /** For each topic at the peer, the unsent local changes that have lost against the peer. */
  readonly #lost = new Map<string, LostChanges>();
  /**
   * True until the backlog from before the start is checked against the peer's deletions. The
   * backlog may come from a backup.
   */
  #mayBeRestored = true;
  /** The hash of each value that the peer has sent since the connect, until the backlog ended. */
  readonly #heard = new Map<string, string>();
  /** The monotonic time at which a rule with `direction: both` last sent a value. */
  #sentAt = -Infinity;
  readonly #both: boolean;

  /** @param doubt asks for a comparison, because the two brokers may have swapped their values */
  constructor(
    private readonly deps: BridgeContext,
    private readonly broker: Broker,
    private readonly rules: readonly OutboundRule[],
    private readonly doubt: () => void,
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

  /** Called when the peer has sent the messages that waited for the bridge. */
  settled(): void {
    this.#settling = false;
  }

  /** Called when no local change waits to be sent. */
  delivered(): void {
    this.#lost.clear();
  }

  /** Called for each message that the bridge sends. */
  sent(message: Message): void {
    if (this.#both && this.#isValue(message) && this.#sourceOf(message.topic) !== undefined) {
      this.#sentAt = this.deps.context.clock.monotonic();
    }
  }

  /** True if an unsent change may lose against a value of the peer. */
  get possible(): boolean {
    return this.#doubtfulRules.length > 0;
  }

  /** Returns true if the peer has sent this very value since the connect. */
  peerHas({ topic, payload }: Message): boolean {
    return this.#heard.get(topic) === payloadHash(payload);
  }

  /** Measures the peer's clock, and marks the unsent changes for which the peer has newer values. */
  async find(peer: PeerQueries): Promise<void> {
    const { name, rules } = this.deps.settings;
    const doubtful = this.#doubtfulRules;
    if (doubtful.length === 0 && rules.every(({ direction }) => direction === "out")) {
      this.#mayBeRestored = false;
      return;
    }
    const clocks = peer.ask({ ask: "look", topics: [] });
    // The caller reports a failure. Until the next connect, the clocks then count as equal.
    this.#clocks = Promise.allSettled([clocks]);
    await clocks;
    /** The local topic and the rule of each unsent value, by its topic at the peer. */
    const unsent = new Map<string, readonly [string, OutboundRule]>();
    for (const rule of doubtful) {
      for await (const value of this.broker.values.scan(rule.filter, true)) {
        if (unsent.size >= MOST_TOPICS || !rule.carries(value.topic)) continue;
        const remote = rule.remoteTopic(value.topic);
        if (remote !== undefined && this.#wasPending(value)) {
          unsent.set(remote, [value.topic, rule]);
        }
      }
    }
    for (const { topic: remote, version } of await peer.look(unsent.keys())) {
      const [topic, rule] = unsent.get(remote) ?? [];
      if (version === undefined || topic === undefined) continue;
      // With `direction: out`, a value loses only against a deletion that a bridge has delivered.
      if (rule?.settings.direction === "out" && !(version.bridged && version.hash === "")) continue;
      const mine = await this.broker.values.get(topic);
      if (mine === undefined) continue;
      // The peer has a later value of this very broker if this broker was restored from a backup.
      // A wrong clock gives the same picture, so the clocks must agree.
      if (version.bridged && Math.abs(peer.aheadMs) > AGREEING_MS) continue;
      const held = localVersion(name, mine, peer.aheadMs);
      if (!held.bridged && replaces(peerVersion(version, peer.aheadMs), held, true)) {
        this.#lose(mine, remote);
      }
    }
    this.#mayBeRestored = false;
  }

  /** Called when an inbound message arrives, before any later acknowledgement is handled. */
  arrived(request: PublishRequest): void {
    const source = this.#both && this.#isValue(request) && this.#sourceOf(request.topic);
    if (source && source.lag > 0) {
      this.#pendingAtArrival.set(request, pendingOn(source, request.topic));
    }
  }

  /** Returns true if `keepsLocal` must be asked before an inbound message is stored. */
  concerns(request: PublishRequest): boolean {
    if (!this.#settling && !this.#both) return false;
    if (!this.#isValue(request)) return false;
    if (this.#settling || this.#pendingAtArrival.has(request)) return true;
    const source = this.#sourceOf(request.topic);
    return source !== undefined &&
      (source.lag > 0 || this.deps.context.clock.monotonic() - this.#sentAt < CROSSING_MS);
  }

  /** Returns true if the local value `mine` wins against the inbound message `request`. */
  async keepsLocal(request: PublishRequest, mine: Message | undefined): Promise<boolean> {
    const { topic, payload } = request;
    const hash = payloadHash(payload);
    const source = this.#sourceOf(topic);
    if (source !== undefined && this.#peer === undefined && this.#heard.size < MOST_TOPICS) {
      if (this.#settling) this.#heard.set(topic, hash);
    }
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
    if (pending && (older || ms === undefined)) return true;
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
   * Returns true if `request`, a value that this broker once sent to the peer, must be stored here
   * again. The broker then has no value for the topic or an older one, as after a restore.
   */
  hasForgotten(request: PublishRequest, mine: Message | undefined): boolean {
    const { topic } = request;
    if (!this.#isValue(request) || !this.rules.some((rule) => rule.carries(topic))) return false;
    if (mine === undefined) return true;
    const heldMs = originMsOf(mine) ?? toMilliseconds(mine.timestamp);
    return (timeOf(request) ?? -Infinity) > heldMs;
  }

  /** Returns `doubts`. If it is true, asks for a round that makes the values of `topic` equal. */
  #doubted(topic: string, doubts: boolean): boolean {
    if (!doubts) return false;
    const resent = this.#peer === undefined && this.#sourceOf(topic) !== undefined;
    if (resent && this.contested.size < MOST_TOPICS) this.contested.add(topic);
    this.doubt();
    return true;
  }

  /** The rules whose unsent changes must be compared with the peer's values before they are sent. */
  get #doubtfulRules(): OutboundRule[] {
    return this.rules.filter(({ settings, valueSources }) =>
      (settings.direction === "both" || this.#mayBeRestored) &&
      valueSources.some(({ lag }) => lag > 0)
    );
  }

  /** Returns the source that sends the values of `topic`, if its rule has `direction: both`. */
  #sourceOf(topic: string): BridgeSource | undefined {
    const rule = this.#both ? this.rules.find((each) => each.carries(topic)) : undefined;
    if (rule?.settings.direction !== "both") return undefined;
    return rule.valueSource(this.broker.routes.holder(topic));
  }

  #isValue(message: Pick<Message, "topic" | "retain">): boolean {
    return leavesValue(this.broker.values.kindOf(message.topic), message);
  }

  #lose({ topic, timestamp }: Message, remote = topic): void {
    if (this.#lost.size < MOST_TOPICS) this.#lost.set(remote, { topic, upTo: timestamp });
  }

  /** Returns true if `message`, which already has its topic at the peer, must not be sent. */
  #hasLost({ topic, timestamp, retain }: Message): boolean {
    if (this.#lost.size === 0) return false;
    const lost = this.#lost.get(topic);
    return lost !== undefined && timestamp <= lost.upTo &&
      this.#isValue({ topic: lost.topic, retain });
  }
}

/**
 * Returns the Unix time in ms at which the first broker received an inbound message, if it is
 * known. A saguin writes that time into the id of a message, and every MQTT 5 broker forwards ids.
 */
function timeOf({ arrival }: PublishRequest): number | undefined {
  if (arrival?.receivedMs !== undefined) return arrival.receivedMs;
  return arrival?.qos === undefined ? undefined : timeInId(arrival.id ?? "");
}

/**
 * Returns the Unix time in ms at which the first broker received a stored message that came over a
 * bridge, if it is known. The local time of arrival says nothing about the order at the peer.
 */
function originMsOf({ headers, messageId, bridge: mark }: Message): number | undefined {
  // Without a trail in its mark, the message got its id from this broker.
  return timeIn(headers, RECEIVED_HEADER) ?? (mark.includes("@") ? timeInId(messageId) : undefined);
}

function timeInId(id: string): number | undefined {
  const found = UUID_V7.exec(id);
  return found ? parseInt(found[1] + found[2], 16) : undefined;
}
