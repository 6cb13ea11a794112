/**
 * Retains a certificate of each Sparkplug birth, as chapter 10 of Sparkplug 3.0 asks of an aware
 * server. It never refuses a birth. `certificate_rights.ts` decides who may read a certificate.
 */
import type { Context } from "../broker/context.ts";
import type { Release } from "../broker/publishing/copies.ts";
import { JointWrite } from "../broker/publishing/joint_write.ts";
import type { Accepted, Backpressure, PublishCallback } from "../broker/publishing/pipeline.ts";
import type { CertificateKeeper, Publisher } from "../broker/publishing/publish.ts";
import type { Refusal } from "../broker/refusals/reason.ts";
import { RESERVED_PREFIX } from "../broker/session/delivery.ts";
import { SPARKPLUG_SENDER } from "../broker/sparkplug_sender.ts";
import type { Problem } from "../platform/problem.ts";
import { eraseValues } from "../storage/paging/emptying.ts";
import { type BorrowedMessage, type Message, NO_PROPERTIES } from "../storage/record.ts";
import { CERTIFICATES } from "../topics/filter.ts";
import { CertificateWrites } from "./certificate_writes.ts";

/** A bridge may have put levels before the namespace. */
const BIRTH = /(^|\/)spBv1\.0\/[^/]+\/(NBIRTH|DBIRTH\/[^/]+)\/[^/]+$/;

const EMPTY = new Uint8Array();

export class Certificates implements CertificateKeeper {
  readonly #writes: CertificateWrites;

  constructor(private readonly publisher: Publisher, private readonly context: Context) {
    this.#writes = new CertificateWrites(publisher, context);
  }

  /** An empty message is no birth. It deletes a retained one, or the value of a channel. */
  isBirth({ topic, payload }: Pick<BorrowedMessage, "topic" | "payload">): boolean {
    return topic.includes("BIRTH/") && payload.length > 0 && topic[0] !== "$" && BIRTH.test(topic);
  }

  store(
    birth: Accepted,
    callback: PublishCallback,
    token: number,
    release: Release | undefined,
  ): Backpressure {
    const { publisher } = this;
    const { topic, qos } = birth.message;
    const write = this.#writes.begin(this.#certificateOf(CERTIFICATES + topic, birth.message));
    let isAnswered = false;
    const answered = (refusal: Refusal | undefined) => {
      isAnswered = true;
      const answer = () => callback.answered(token, refusal);
      const waits = refusal === undefined && !(qos === 0 && callback.silentAtQos0);
      if (!waits) answer();
      if (refusal === undefined || refusal.passedOn) write.finish(waits ? answer : undefined);
      else write.cancel();
    };
    const sharesCommit = this.#sharesCommit(birth, release);
    // If this write fails, the birth is tried alone, so that its certificate cannot get it refused.
    const own = sharesCommit && !callback.joint ? new JointWrite(() => {}) : undefined;
    const joint = own ?? callback.joint;
    let backpressure!: Backpressure;
    const storeBirth = () => {
      const redirected = redirect(callback, joint, answered);
      backpressure = publisher.storeAlone(birth, redirected, token, release);
    };
    if (own === undefined) storeBirth();
    else own.add(storeBirth);
    if (sharesCommit && !isAnswered) joint!.add(() => write.join(joint!));
    own?.submit();
    const { home } = this.#writes;
    const overloaded = backpressure.overloaded ?? (home.accepting ? undefined : home);
    return { overloaded, fanOut: backpressure.fanOut };
  }

  /**
   * Returns true if one transaction can hold a birth and its certificate. Otherwise the certificate
   * follows the birth, because a refused birth must not get one.
   */
  #sharesCommit({ channel, copies }: Accepted, release: Release | undefined): boolean {
    const { home } = this.#writes;
    const needed = copies.filter(({ rows, unstored }) => rows.length > 0 && !unstored);
    // A birth that is tried again alone would reach a bridge's bypass behind the data that follow it.
    return home.kind !== "memory" && !copies.some(({ bypass }) => bypass) &&
      [channel, release, ...needed].every((part) => part === undefined || part.provider === home);
  }

  /** A birth holds until the next one, so its certificate has no Message Expiry Interval. */
  #certificateOf(topic: string, birth: BorrowedMessage | undefined): Message {
    const { contentType, payloadFormat } = birth?.properties ?? NO_PROPERTIES;
    const userProperties = birth?.headers.filter(([name]) => !name.startsWith(RESERVED_PREFIX));
    const request = {
      topic,
      payload: birth === undefined ? EMPTY : new Uint8Array(birth.payload),
      qos: birth?.qos ?? 1,
      retain: true,
      properties: { contentType, payloadFormat, userProperties },
    };
    return this.publisher.messageOf(request, undefined, SPARKPLUG_SENDER) as Message;
  }

  remove(topic: string): Promise<Refusal | undefined> {
    return this.#writes.remove(this.#certificateOf(topic, undefined));
  }

  async erase(filter: string): Promise<number> {
    const own = filter.startsWith("$") ? filter : CERTIFICATES + filter;
    this.#writes.forget(own);
    await this.#writes.settled();
    return await eraseValues(this.publisher.destinations.retained, own);
  }

  /**
   * Deletes the certificates when the feature is off. They would go stale, and be open to readers
   * who may not read the births. What clients have retained on these topics stays.
   * @throws StorageFailure
   */
  async clear(): Promise<void> {
    this.#writes.forget(`${CERTIFICATES}#`);
    await this.#writes.settled();
    const removed = await eraseValues(
      this.publisher.destinations.retained,
      `${CERTIFICATES}#`,
      ({ clientId }) => clientId === SPARKPLUG_SENDER,
    );
    if (removed === 0) return;
    this.context.log.info("removed the Sparkplug certificates, which are off", { removed });
  }

  problems(): Iterable<Problem> {
    return this.#writes.problems();
  }

  stop(): void {
    this.#writes.stop();
  }
}

/** Returns a callback like `callback`, whose answer goes to `answered` instead. */
function redirect(
  callback: PublishCallback,
  joint: JointWrite | undefined,
  answered: (refusal: Refusal | undefined) => void,
): PublishCallback {
  const { promised, waitsForRoom, retrying, reached, silentAtQos0, user, address } = callback;
  return {
    ...{ promised, waitsForRoom, retrying, reached, silentAtQos0, user, address, joint },
    // The certificate is a write, so its birth gains nothing on the direct way.
    pace: undefined,
    payloadCopied: undefined,
    // Its answer waits for the certificate, which does not wait for others.
    patience: undefined,
    unpromised: callback.unpromised,
    unconfirmed: callback.unconfirmed,
    storesFirst: callback.storesFirst,
    isOwn: callback.isOwn,
    orderKey: callback.orderKey,
    isAmqp: callback.isAmqp,
    withheld: callback.withheld,
    markIn: callback.markIn?.bind(callback),
    taken: callback.taken?.bind(callback),
    reachedNobody: callback.reachedNobody?.bind(callback),
    partlyStored: callback.partlyStored?.bind(callback),
    answered: (_token, refusal) => answered(refusal),
  } satisfies Record<keyof PublishCallback, unknown> & PublishCallback;
}
