/** The estimated memory of one entry in bytes, without its topic. */
const ENTRY_BYTES = 64;

function entryBytes(topic: string): number {
  return ENTRY_BYTES + 2 * topic.length;
}

/**
 * The topics of a `latest` channel on which a connection has received a value that a full disk kept
 * from being stored. The stored values of these topics are older than the client's values.
 */
export class UnstoredTopics {
  readonly #topics = new Set<string>();
  #bytes = 0;

  constructor(private readonly maxBytes: number) {}

  has(topic: string): boolean {
    return this.#topics.has(topic);
  }

  /** Returns true if `topic` is in the set or can be added within the memory limit. */
  fits(topic: string): boolean {
    return this.has(topic) || this.#bytes + entryBytes(topic) <= this.maxBytes;
  }

  add(topic: string): void {
    if (this.has(topic)) return;
    this.#topics.add(topic);
    this.#bytes += entryBytes(topic);
  }

  delete(topic: string): void {
    if (this.#topics.delete(topic)) this.#bytes -= entryBytes(topic);
  }
}
