/** Asks go-auth's ACL address about topics and filters, and remembers the answers. */
import type { SourceContext } from "../source.ts";
import { errorText } from "../../platform/log/log.ts";
import type { TopicAccess } from "../acl/asked_rights.ts";
import { AnswerCache, lifetimeMs } from "./answer_cache.ts";
import type { BackEnd } from "./back_end.ts";
import { BackEndFailure } from "./endpoint.ts";
import { ACC, goAuthRequest, goAuthVerdict } from "./go_auth.ts";

/**
 * A check follows the test whether its answer is known. An answer counts this much longer for the
 * check, so that an expiry between the two is not taken for a no.
 */
const GRACE_MS = 2_000;

/** After a failure, a waiting message is asked about again in one to two times this many ms. */
const PAUSE_MS = 1_000;

/** The part of `max_requests` that questions about messages which are not due may fill. */
const SHARE_AHEAD = 3 / 4;

/** Who a question is about. The client id is empty for a caller that has none. */
export interface AskedAbout {
  readonly user: string;
  readonly clientId: string;
}

export class TopicAnswers {
  hits = 0;
  readonly cache: AnswerCache<boolean>;
  readonly #asking = new Map<string, Promise<boolean | undefined>>();
  /** The answers that must stay known, whatever happens to the cache. */
  readonly #held = new Map<string, { allowed: boolean; holders: number }>();

  constructor(private readonly context: SourceContext, private readonly backEnd: () => BackEnd) {
    this.cache = new AnswerCache(context.clock);
  }

  /** True if a further question leaves room for those that other clients wait for. */
  get hasSpareRequests(): boolean {
    const { acl } = this.backEnd();
    return acl !== undefined && acl.open < acl.options.maxRequests * SHARE_AHEAD;
  }

  knows(asker: AskedAbout, access: TopicAccess, topic: string): boolean {
    return this.cache.get(keyOf(asker, access, topic)) !== undefined;
  }

  /** Returns true only if the back end has said yes. */
  allows(asker: AskedAbout, access: TopicAccess, topic: string): boolean {
    const key = keyOf(asker, access, topic);
    const remembered = this.cache.get(key, GRACE_MS);
    if (remembered !== undefined) this.hits++;
    return remembered ?? this.#held.get(key)?.allowed ?? false;
  }

  /** Resolves to the answer, or to undefined if the back end has failed. It never rejects. */
  ask(asker: AskedAbout, access: TopicAccess, topic: string): Promise<boolean | undefined> {
    const key = keyOf(asker, access, topic);
    return this.#asking.getOrInsertComputed(
      key,
      () => this.#send(key, asker, access, topic).finally(() => this.#asking.delete(key)),
    );
  }

  async #send(key: string, asker: AskedAbout, access: TopicAccess, topic: string) {
    const backEnd = this.backEnd();
    const { configuration, acl } = backEnd;
    // A reload has removed the address, and is about to end the logins that relied on it.
    if (acl === undefined) return undefined;
    const fields = { username: asker.user, clientid: asker.clientId, topic, acc: ACC[access] };
    try {
      const { allowed } = await acl.ask(
        goAuthRequest(configuration, fields),
        (answer) => goAuthVerdict(configuration, answer),
      );
      const { aclCacheTimeMs, cacheJitterMs } = configuration;
      // An answer from before a reload serves only those who waited for it.
      const cacheMs = backEnd === this.backEnd() ? aclCacheTimeMs : PAUSE_MS;
      this.cache.set(key, allowed, lifetimeMs(allowed, cacheMs, cacheJitterMs));
      return allowed;
    } catch (error) {
      if (error instanceof BackEndFailure) return undefined;
      this.context.log.error("a question to the login back end failed on an internal error", {
        error: errorText(error),
      });
    }
  }

  /**
   * Gets an answer and keeps it known until the result is called. Resolves to undefined if the back
   * end has failed.
   */
  async hold(
    asker: AskedAbout,
    access: TopicAccess,
    topic: string,
  ): Promise<(() => void) | undefined> {
    const allowed = this.cache.get(keyOf(asker, access, topic)) ??
      await this.ask(asker, access, topic);
    return allowed === undefined ? undefined : this.keep(asker, access, topic, allowed);
  }

  /** Keeps an answer known until the result is called. */
  keep(asker: AskedAbout, access: TopicAccess, topic: string, allowed: boolean): () => void {
    const key = keyOf(asker, access, topic);
    const held = this.#held.get(key) ?? { allowed, holders: 0 };
    held.allowed = allowed;
    held.holders++;
    this.#held.set(key, held);
    return () => void (--held.holders === 0 && this.#held.delete(key));
  }

  afterPause(then: () => void): void {
    this.context.timers.after(PAUSE_MS * (1 + Math.random()), then);
  }
}

/** These questions hold no secret. The lengths keep one field from passing for a part of another. */
function keyOf({ user, clientId }: AskedAbout, access: TopicAccess, topic: string): string {
  return [ACC[access], user.length, clientId.length, user, clientId, topic].join(" ");
}
