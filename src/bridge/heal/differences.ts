import {
  addToSums,
  bucketOf,
  type ComparedSet,
  MOST_BUCKETS,
  type TopicVersion,
} from "../../broker/values/comparison.ts";
import type { Message } from "../../storage/record.ts";
import type { PeerQueries } from "./queries.ts";

/** The number of values that a bucket holds on average. */
const VALUES_PER_BUCKET = 8;
/** The number of topics that are compared and held in memory in one step. */
const TOPICS_AT_ONCE = 2_048;
/** The size in bytes of a bucket's number in a query. */
const BUCKET_BYTES = 5;

/** Yields the local values of a rule, each with its topic at the rule's destination. */
export type LocalValues = (deletions: boolean) => AsyncIterable<readonly [string, Message]>;

/** The buckets whose values differ between the two brokers, as far as one step covers them. */
export interface Difference {
  /** The local topics in these buckets, by their topics at the destination. */
  readonly local: ReadonlyMap<string, string>;
  /** The peer's values and deletions in these buckets, or none if they were not asked for. */
  readonly listed: readonly TopicVersion[];
}

/** Finds the topics of one rule whose values may differ between this broker and a saguin peer. */
export class Differences {
  /** The sums of both brokers for each bucket that differed, although nothing had to be copied. */
  #accepted = new Map<number, string>();

  /** @param lists true if values come in by the rule, so that the peer must list its topics */
  constructor(
    private readonly set: Omit<ComparedSet, "buckets">,
    private readonly lists: boolean,
    private readonly local: LocalValues,
  ) {}

  /**
   * Calls `repair` for the topics that may differ.
   * @param repair returns false if the difference is to stay. The same difference is then not
   *   reported again.
   */
  async find(peer: PeerQueries, repair: (found: Difference) => Promise<boolean>): Promise<void> {
    let sums = await this.#sums(peer, 1);
    if (sums.differing.size === 0) return;
    const wanted = 2 ** Math.ceil(Math.log2(Math.max(1, sums.count / VALUES_PER_BUCKET)));
    const buckets = Math.min(MOST_BUCKETS, wanted);
    if (buckets > 1) sums = await this.#sums(peer, buckets);
    const before = this.#accepted;
    this.#accepted = new Map([...sums.differing].filter(([at, pair]) => before.get(at) === pair));
    const open = [...sums.differing.keys()].filter((bucket) => !this.#accepted.has(bucket));
    const fitting = Math.min(
      TOPICS_AT_ONCE * buckets / sums.count,
      peer.queryBytes / BUCKET_BYTES,
    );
    const step = async (some: number[]): Promise<void> => {
      const set = { ...this.set, buckets };
      const listed = this.lists
        ? (await peer.ask({ ask: "list", set, buckets: some })).versions
        : [];
      if (listed === undefined) {
        if (some.length === 1) throw new Error(`${set.filter} has too many topics to compare`);
        await step(some.splice(0, some.length >> 1));
        return await step(some);
      }
      const local = new Map<string, string>();
      const chosen = new Set(some);
      for await (const [topic, value] of this.local(true)) {
        if (chosen.has(bucketOf(topic, buckets))) local.set(topic, value.topic);
      }
      if (await repair({ local, listed })) return;
      for (const bucket of some) this.#accepted.set(bucket, sums.differing.get(bucket)!);
    };
    while (open.length > 0) await step(open.splice(0, Math.max(1, Math.floor(fitting))));
  }

  /** Makes the next search report every difference again. */
  forget(): void {
    this.#accepted.clear();
  }

  async #sums(peer: PeerQueries, buckets: number) {
    const mine = new Uint32Array(buckets);
    let count = 0;
    for await (const [topic, value] of this.local(false)) {
      addToSums(mine, topic, value);
      count++;
    }
    const theirs = await peer.ask({ ask: "sums", set: { ...this.set, buckets } });
    const differing = new Map<number, string>();
    mine.forEach((sum, at) => {
      if (sum !== theirs.sums![at]) differing.set(at, `${buckets} ${sum} ${theirs.sums![at]}`);
    });
    return { differing, count: Math.max(1, count, theirs.count ?? 0) };
  }
}
