import { type Provider, type PublishEntry, StorageFailure } from "../../storage/contract.ts";

/** A joint write ends at this size, or at this many deliveries, which are all made in one turn. */
const MOST_BYTES = 4 * 1024 * 1024;
const MOST_REACH = 16 * 1024;

/** A failed joint write wastes work, so this many messages after it should be stored singly. */
export const SINGLY_AFTER_FAILURE = 1_024;

/** What a publish is told if it was not stored because the joint write failed. */
export const NOT_TRIED = new StorageFailure("failed", "a write that it was part of has failed");

/**
 * Stores several publishes as one entry in each provider. An entry is stored whole or not at all, so
 * none of them can be stored without those before it, and yet they share a commit.
 */
export class JointWrite {
  readonly #entries = new Map<Provider, PublishEntry[]>();
  /** The entries of the first publish, which are tried alone if the joint write fails. */
  readonly #first = new Set<PublishEntry>();
  #publishes = 0;
  #count = 0;
  #bytes = 0;
  #reach = 0;
  #usesMemory = false;
  #isSubmitted = false;
  #mostProviders = Infinity;

  constructor(private readonly failed: () => void) {}

  /** Runs `publish`, which may call `takes`. Returns true if another publish may follow it. */
  add(publish: () => void): boolean {
    const before = this.#count;
    this.#publishes++;
    publish();
    return this.#count > before && this.hasRoom;
  }

  get hasRoom(): boolean {
    // A memory provider answers at once, so it has no commit to share.
    return !this.#usesMemory && this.#bytes < MOST_BYTES && this.#reach < MOST_REACH &&
      this.#entries.size <= this.#mostProviders;
  }

  /**
   * One provider can store its entry while another refuses. If no receipts record that, every
   * publish of the write would be stored there a second time.
   */
  lacksReceipts(): void {
    this.#mostProviders = 1;
  }

  /** Returns false if the caller must submit the entry itself. */
  takes(provider: Provider, entry: PublishEntry): boolean {
    this.#usesMemory ||= provider.kind === "memory";
    if (this.#isSubmitted || provider.kind === "memory") return false;
    this.#entries.getOrInsert(provider, []).push(entry);
    if (this.#publishes === 1) this.#first.add(entry);
    this.#count++;
    this.#bytes += entry.bytes;
    this.#reach += entry.reach ?? 0;
    return true;
  }

  submit(): void {
    this.#isSubmitted = true;
    for (const [provider, entries] of this.#entries) {
      if (this.#publishes > 1) provider.submit(this.#joined(provider, entries));
      else for (const entry of entries) provider.submit(entry);
    }
  }

  #joined(provider: Provider, entries: readonly PublishEntry[]): PublishEntry {
    const marks = entries.flatMap(({ marks }) => marks ?? []);
    return {
      rows: entries.flatMap(({ rows }) => rows),
      bytes: entries.reduce((sum, { bytes }) => sum + bytes, 0),
      reach: this.#reach,
      marks: marks.length > 0 ? marks : undefined,
      unpromised: entries.every(({ unpromised }) => unpromised),
      settled: (failure) => {
        if (failure !== undefined) this.failed();
        for (const entry of entries) {
          if (failure === undefined) entry.settled(undefined);
          else if (this.#first.has(entry)) provider.submit(entry);
          else entry.settled(NOT_TRIED);
        }
      },
    };
  }
}
