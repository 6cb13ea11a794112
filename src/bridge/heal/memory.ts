import type { LogPlace } from "../../broker/peers/places.ts";
import { toMilliseconds } from "../../platform/time/clock.ts";
import { errorText } from "../../platform/log/log.ts";
import type { Provider } from "../../storage/contract.ts";
import { HEALING } from "../../storage/notes/bridge_kinds.ts";
import { matches } from "../../topics/filter.ts";
import type { BridgeContext } from "../context.ts";
import { PeerNote } from "../notes.ts";
import type { OutboundRule } from "../outbound/rule.ts";
import { findNewRules, type NewRule, newTopicTest } from "./new_rules.ts";

const MOST_CHANNELS = 1_024;

/**
 * How far the bridge has read in one message log of the remote broker. A message counts as read
 * once the bridge has stored or dropped it.
 */
interface HandledUpTo {
  readonly offset: number;
  /** The earliest and the latest timestamp of these messages, on the remote broker's clock. */
  readonly firstMs: number;
  readonly lastMs: number;
}

interface HealingNote {
  /** True if the bridge has ever had an MQTT session at the remote broker. */
  readonly met: boolean;
  readonly owesValues: boolean;
  /** For each outbound filter, a Unix time. Values that were published before it are not sent. */
  readonly starts: [filter: string, ms: number][];
  readonly handled: [channel: string, upTo: HandledUpTo][];
  /** The address of the last connection. */
  readonly address?: string;
  /** The rules that were added without a written `send_existing_values`. */
  readonly newRules?: NewRule[];
}

/** Stores what a bridge knows about its peer, so that it synchronizes correctly after a restart. */
export class HealingMemory {
  /** True if the bridge had been connected before this start. */
  hadMet = false;
  /** Returns true if a saguin gets the value of this topic although it is older than its rule. */
  isNewTopic = newTopicTest([]);
  readonly #note: PeerNote<HealingNote>;
  #address: string | undefined;
  #met = false;
  #owesValues = false;
  #starts = new Map<string, number>();
  #handled = new Map<string, HandledUpTo>();
  #newRules: NewRule[] = [];
  #dirty = false;
  #writing: Promise<void> | undefined;
  #failing = false;

  constructor(private readonly deps: BridgeContext, private readonly home: Provider) {
    this.#note = new PeerNote<HealingNote>(home, HEALING, deps.settings, "", "healing");
  }

  /**
   * @param rules the opened outbound rules. Without a note about the remote broker, their stored
   *   read positions show whether the bridge has run before.
   * @throws StorageFailure
   */
  async load(rules: readonly OutboundRule[]): Promise<void> {
    const stored = await this.#note.read();
    this.hadMet = this.#met = stored?.met ?? rules.some(({ resumed }) => resumed);
    this.#address = stored?.address;
    this.#owesValues = stored?.owesValues ?? false;
    this.#starts = new Map(stored?.starts);
    this.#handled = new Map(stored?.handled);
    const { settings, context } = this.deps;
    this.#newRules = stored?.newRules ?? [];
    if (settings.sendExistingValues === undefined) await this.#addNewRules(rules);
    const start = settings.sendExistingValues ? 0 : toMilliseconds(context.clock.wall());
    for (const { direction, filter } of settings.rules) {
      const known = this.#starts.get(filter);
      if (direction === "in" || (known !== undefined && (known === 0 || start > 0))) continue;
      this.#starts.set(filter, start);
      this.#owesValues ||= start === 0;
      this.#dirty = true;
    }
    this.#dirty ||= this.#note.garbled;
    // The note may have said that values are owed.
    if (this.#note.garbled && stored === undefined) this.oweAll();
    await this.save();
  }

  async #addNewRules(rules: readonly OutboundRule[]): Promise<void> {
    for (const found of await findNewRules(this.home, this.deps.settings, rules)) {
      const { filter, topic } = found.rule;
      if (this.#newRules.some(({ rule }) => rule.filter === filter && rule.topic === topic)) {
        continue;
      }
      this.#newRules.push(found);
      this.#dirty = true;
    }
    this.isNewTopic = newTopicTest(this.#newRules);
  }

  /** True if the bridge must send its values again, because the peer may have lost them. */
  get owesValues(): boolean {
    return this.#owesValues;
  }

  set owesValues(owes: boolean) {
    this.#dirty ||= owes !== this.#owesValues;
    this.#owesValues = owes;
  }

  /** Records the address of a new connection. Returns true if the last one may have had another. */
  moveTo(address: string): boolean {
    if (address === this.#address) return false;
    const moved = this.#address !== undefined || this.#met && this.deps.settings.peers.length > 1;
    // Another broker has other records at the same offsets.
    if (moved) this.#handled.clear();
    this.#address = address;
    this.#dirty = true;
    return moved;
  }

  /** Returns true if the remote broker has lost the bridge's MQTT session. */
  connected(sessionPresent: boolean): boolean {
    const lost = this.#met && !sessionPresent;
    if (lost) this.oweAll();
    this.#dirty ||= !this.#met;
    this.#met = true;
    void this.save();
    return lost;
  }

  /** Also owes the values that were published before their rule was added. */
  oweAll(): void {
    for (const filter of this.#starts.keys()) this.#starts.set(filter, 0);
    this.#owesValues = this.#dirty = true;
  }

  /** Returns true if the Unix time `ms` is before the bridge began to forward `topic`. */
  precedesRule(topic: string, ms: number): boolean {
    for (const [filter, start] of this.#starts) {
      if (ms >= start && matches(filter, topic)) return false;
    }
    return true;
  }

  /**
   * The offset alone is not enough, because a broker that was restored from a backup reuses
   * offsets.
   */
  hasHandled({ channel, offset, ms }: LogPlace): boolean {
    const upTo = this.#handled.get(channel);
    return upTo !== undefined && offset <= upTo.offset && ms >= upTo.firstMs && ms <= upTo.lastMs;
  }

  handled(place: LogPlace): void {
    const { channel, offset, ms } = place;
    const before = this.#handled.get(channel);
    if (this.hasHandled(place) || (!before && this.#handled.size >= MOST_CHANNELS)) return;
    const firstMs = Math.min(ms, before?.firstMs ?? ms);
    // After the peer has started to use offsets again, a later time of an old record means nothing.
    const lastMs = before === undefined || offset <= before.offset
      ? ms
      : Math.max(ms, before.lastMs);
    this.#handled.set(channel, { offset, firstMs, lastMs });
    this.#dirty = true;
  }

  /** A failure is logged, and the next call tries again. */
  async save(): Promise<void> {
    while (this.#writing !== undefined) await this.#writing;
    if (!this.#dirty) return;
    this.#dirty = false;
    await (this.#writing = this.#write().finally(() => this.#writing = undefined));
  }

  async #write(): Promise<void> {
    try {
      await this.#note.write({
        met: this.#met,
        owesValues: this.#owesValues,
        starts: [...this.#starts],
        handled: [...this.#handled],
        address: this.#address,
        newRules: this.#newRules.length > 0 ? this.#newRules : undefined,
      });
      this.#failing = false;
    } catch (error) {
      this.#dirty = true;
      if (!this.#failing) {
        this.deps.warn("a bridge cannot store what it knows of its peer", {
          error: errorText(error),
        });
      }
      this.#failing = true;
    }
  }
}
