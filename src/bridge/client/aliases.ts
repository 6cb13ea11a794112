/** The maximum number of Topic Aliases that a bridge uses on one connection. */
const MOST_ALIASES = 1_024;
/**
 * A Topic Alias may be reassigned to another topic after it has been unused for this many
 * publishes.
 */
const IDLE_PUBLISHES = 2_048;
/**
 * A topic of at most this many bytes gets no Topic Alias. The alias property itself takes three
 * bytes, so it would save nothing.
 */
const SHORT_TOPIC = 3;

export interface PeerAlias {
  readonly number: number;
  /**
   * True once the peer is known to have stored the alias. A peer may refuse or ignore a publish
   * before it stores the alias, so the topic is repeated until a publish is acknowledged.
   */
  known: boolean;
  /** The number of publishes on the connection when the alias was last used. */
  usedAt: number;
}

/**
 * Assigns MQTT 5 Topic Aliases (section 3.3.2.3.4) on a bridge's connection. A topic keeps its
 * alias as long as the topic is in use, even if other topics get none. Reassigning aliases all the
 * time would cost bytes and save none.
 */
export class PeerAliases {
  /** The alias of each topic, least recently used first. */
  readonly #aliases = new Map<string, PeerAlias>();
  readonly #most: number;
  #publishes = 0;

  /** @param maximum the peer's Topic Alias Maximum */
  constructor(maximum: number) {
    this.#most = Math.min(maximum, MOST_ALIASES);
  }

  /** Returns the alias for the next publish on `topic`, or undefined if the topic gets none. */
  of(topic: string): PeerAlias | undefined {
    if (this.#most === 0 || topic.length <= SHORT_TOPIC) return undefined;
    const now = ++this.#publishes;
    const alias = this.#aliases.get(topic);
    // The order is refreshed only now and then, because moving an entry is slow.
    if (alias !== undefined && now - alias.usedAt < IDLE_PUBLISHES / 2) return alias;
    const used = alias ?? this.#free(now);
    if (used === undefined) return undefined;
    used.usedAt = now;
    this.#aliases.delete(topic);
    this.#aliases.set(topic, used);
    return used;
  }

  #free(now: number): PeerAlias | undefined {
    const { size } = this.#aliases;
    if (size < this.#most) return { number: size + 1, known: false, usedAt: now };
    const [[topic, { number, usedAt }]] = this.#aliases;
    if (now - usedAt < IDLE_PUBLISHES) return undefined;
    this.#aliases.delete(topic);
    return { number, known: false, usedAt: now };
  }
}
