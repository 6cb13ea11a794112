/**
 * Publishes certificates so that an older one never replaces a newer one. A certificate that storage
 * refuses is reported, and is tried again from memory.
 */
import type { Context } from "../broker/context.ts";
import type { JointWrite } from "../broker/publishing/joint_write.ts";
import type { Publisher } from "../broker/publishing/publish.ts";
import type { Refusal } from "../broker/refusals/reason.ts";
import { memory } from "../platform/memory/account.ts";
import { errorText } from "../platform/log/log.ts";
import { type Problem, warning } from "../platform/problem.ts";
import type { Timer } from "../platform/time/timers.ts";
import { type Provider, Unstorable } from "../storage/contract.ts";
import { type Message, recordSize } from "../storage/record.ts";
import { matches } from "../topics/filter.ts";

const RETRY_MS = 5_000;

/** Beyond these bounds a missing certificate is not kept for a retry, or is only logged. */
const MOST_KEPT_BYTES = 8 * 1024 * 1024;
const MOST_MISSING = 10_000;

/** The certificate of one birth, whose end is either `finish` or `cancel`. */
export interface CertificateWrite {
  /** Adds it to the write of its birth. */
  join(joint: JointWrite): void;
  /** The birth is accepted. `done` is called once the certificate is stored or reported. */
  finish(done?: (refusal?: Refusal) => void): void;
  cancel(): void;
}

/** The unfinished certificates of one topic. Their turns are in the order of the births. */
interface TopicTurns {
  readonly topic: string;
  /** The certificates whose births have no answer yet. */
  undecided: number;
  writing: number;
  /** The newest turn that needs no further write. */
  done: number;
  /** The newest certificate that is to be written once `writing` is 0. */
  due?: { readonly turn: number; readonly message: Message };
  readonly waiting: ((refusal?: Refusal) => void)[];
}

interface MissingCertificate {
  readonly reason: string;
  /** Undefined if it is not tried again. */
  readonly message: Message | undefined;
}

export class CertificateWrites {
  readonly home: Provider;
  readonly #topics = new Map<string, TopicTurns>();
  readonly #missing = new Map<string, MissingCertificate>();
  #turns = 0;
  #keptBytes = 0;
  #retry: Timer | undefined;
  #isStopped = false;
  readonly #closeAccount = memory.add({
    name: "sparkplug_certificates",
    measure: (report) => report(this.#keptBytes, "broker", "sparkplug"),
  });

  constructor(private readonly publisher: Publisher, private readonly context: Context) {
    this.home = publisher.homeOf(publisher.destinations.retained);
  }

  begin(message: Message): CertificateWrite {
    const { topic } = message;
    const turns = this.#topics.getOrInsertComputed(
      topic,
      () => ({ topic, undecided: 0, writing: 0, done: 0, waiting: [] }),
    );
    const turn = ++this.#turns;
    turns.undecided++;
    const decided = () => {
      turns.undecided--;
      this.#next(turns);
    };
    return {
      join: (joint) => {
        if (this.#refusal(message) === undefined) this.#write(turns, turn, message, joint);
      },
      finish: (done) => {
        if (turn > (turns.due?.turn ?? 0)) turns.due = { turn, message };
        if (done !== undefined) turns.waiting.push(done);
        decided();
      },
      cancel: decided,
    };
  }

  /** Publishes an empty certificate, so that subscribers see the deletion. */
  remove(empty: Message): Promise<Refusal | undefined> {
    return new Promise((resolve) => this.begin(empty).finish(resolve));
  }

  /** Gives up the certificates that match `filter` and are not being written. */
  forget(filter: string): void {
    for (const turns of this.#topics.values()) {
      if (matches(filter, turns.topic)) turns.done = this.#turns;
    }
    for (const topic of this.#missing.keys()) if (matches(filter, topic)) this.#found(topic);
  }

  /** Resolves when the writes that have begun are over. */
  async settled(): Promise<void> {
    const busy = [...this.#topics.values()].filter(({ writing }) => writing > 0);
    await Promise.all(busy.map(({ waiting }) => new Promise((done) => waiting.push(done))));
  }

  #next(turns: TopicTurns, refusal?: Refusal): void {
    if (turns.writing > 0) return;
    const { due } = turns;
    turns.due = undefined;
    if (due !== undefined && due.turn > turns.done) {
      return this.#write(turns, due.turn, due.message, undefined);
    }
    if (turns.undecided === 0) this.#topics.delete(turns.topic);
    for (const done of turns.waiting.splice(0)) done(refusal);
  }

  #refusal({ topic, payload }: Message): Refusal | undefined {
    const { publisher } = this;
    // A certificate from before a limit was lowered can still be deleted.
    const ofTopic = payload.length > 0 && publisher.destinations.routes.topicRefusal(topic);
    return ofTopic || publisher.leaseRefusal(topic);
  }

  #write(turns: TopicTurns, turn: number, message: Message, joint: JointWrite | undefined): void {
    const { publisher } = this;
    turns.writing++;
    const answered = (_token: number, refusal: Refusal | undefined) => {
      turns.writing--;
      // A joint write may have failed for another reason, so only a write of its own counts as tried.
      if (turn > turns.done && (refusal === undefined || joint === undefined)) {
        turns.done = turn;
        if (refusal === undefined) this.#found(message.topic);
        else if (message.payload.length > 0) this.#missed(message, refusal);
      }
      this.#next(turns, refusal);
    };
    const refusal = this.#refusal(message);
    if (refusal !== undefined) return answered(0, refusal);
    // With `retrying`, subscribers get nothing from a write that fails.
    const retrying = joint !== undefined || this.#missing.get(message.topic)?.message === message;
    const accepted = publisher.accept(message, undefined, undefined);
    publisher.storeAlone(accepted, { answered, joint, retrying }, 0);
  }

  #found(topic: string): void {
    const message = this.#missing.get(topic)?.message;
    if (message !== undefined) this.#keptBytes -= recordSize(message);
    this.#missing.delete(topic);
  }

  #missed(message: Message, { reason, failure }: Refusal): void {
    const { topic } = message;
    const isRetry = this.#missing.get(topic)?.message === message;
    this.#found(topic);
    const isListed = this.#missing.size < MOST_MISSING;
    const isKept = isListed && failure !== undefined && !(failure instanceof Unstorable) &&
      this.#keptBytes + recordSize(message) <= MOST_KEPT_BYTES;
    if (isListed) this.#missing.set(topic, { reason, message: isKept ? message : undefined });
    if (isKept) {
      this.#keptBytes += recordSize(message);
      this.#retryLater();
    }
    if (isRetry) return;
    this.context.log.warn("cannot store a Sparkplug certificate", {
      topic,
      reason,
      retried: isKept,
    });
    void this.#removeOutdated(topic);
  }

  /** The certificate of an earlier birth would give its readers wrong aliases. */
  async #removeOutdated(topic: string): Promise<void> {
    const { retained } = this.publisher.destinations;
    const end = retained.next();
    try {
      const old = await retained.get(topic);
      if (old && old.offset < end) await retained.removeMany([{ topic, offset: old.offset }]);
    } catch (error) {
      const fields = { topic, error: errorText(error) };
      this.context.log.warn("cannot remove outdated Sparkplug certificates", fields);
    }
  }

  #retryLater(): void {
    if (this.#isStopped) return;
    this.#retry ??= this.context.timers.after(RETRY_MS, async () => {
      // A round ends at its first failure, which moves that certificate to the end of the list.
      for (const topic of [...this.#missing.keys()]) {
        const message = this.#missing.get(topic)?.message;
        if (message === undefined || this.#topics.has(topic) || this.#isStopped) continue;
        if (await new Promise((done) => this.begin(message).finish(done))) break;
      }
      this.#retry = undefined;
      if (this.#keptBytes > 0) this.#retryLater();
    });
  }

  *problems(): Iterable<Problem> {
    const { size } = this.#missing;
    if (size === 0) return;
    const [[topic, { reason }]] = this.#missing;
    const others = size === 1 ? "" : ` Neither are ${size - 1} more.`;
    const says = (what: string) =>
      `${what}.${others} Make room or raise the limit, and ask the node for a rebirth if this stays`;
    yield {
      ...warning("sparkplug_certificates", "", says("A Sparkplug certificate is not stored")),
      namingText: says(`The Sparkplug certificate ${topic} is not stored: ${reason}`),
    };
  }

  stop(): void {
    this.#isStopped = true;
    this.#retry?.cancel();
    this.#closeAccount();
  }
}
