import type { AccessControl } from "../../auth/acl/access.ts";
import type { ClientRules } from "../../auth/acl/client_rules.ts";
import { USER_REMOVED } from "../../auth/login.ts";
import { fromMilliseconds, type Nanoseconds } from "../../platform/time/clock.ts";
import { ChannelFull, isAtBound, type Login, type StoredWill } from "../../storage/contract.ts";
import { willCharge } from "../../storage/sessions/session_charge.ts";
import type { Context } from "../context.ts";
import type { WillCause } from "../diagnostics/counters.ts";
import { deniedWill } from "../subscribing/denials.ts";
import type { PublishCallback } from "../publishing/pipeline.ts";
import type { Publisher } from "../publishing/publish.ts";
import { NO_ANSWER, Reason, type Refusal } from "../refusals/reason.ts";
import type { ClientLink } from "../session/link.ts";
import type { Session } from "../session/session.ts";
import { asWill } from "../will_flag.ts";
import { type BridgeStatus, offlineFor } from "./bridge_status.ts";
import { CutWills, keyOf } from "./cut_wills.ts";
import { ReplacedConnections } from "./replaced_connections.ts";
import { WillRetries } from "./will_retries.ts";
import { willQuestion } from "./connect_access.ts";

const RETRY_ENTRY_BYTES = 1_024;

const CLIENT_IS_BACK: Refusal = {
  code: Reason.UnspecifiedError,
  reason: "its client connected again before the storage was back",
};

/** A Will that the login back end has not decided is tried again, like one whose storage is away. */
const UNDECIDED: Refusal = { ...NO_ANSWER, storageAway: true };

/**
 * Publishes Will messages through the normal publish path, and logs those that fail. A Will is:
 *
 * - published when the connection ends, if it has no Will Delay Interval;
 * - published when its delay has passed or the session ends, whichever comes first;
 * - cancelled if the client resumes the session during the delay;
 * - discarded after a normal DISCONNECT (0x00);
 * - discarded if it has a delay and another connection takes over and resumes the session;
 * - cancelled if a restart cut it off, and its device is back in time under any client id;
 * - published without its flag if its connection is replaced, and then never waits for room.
 */
export class Wills {
  /** The number of sessions whose Will Delay Interval is running. */
  waiting = 0;
  readonly retries: WillRetries;
  readonly cut = new CutWills();
  readonly replaced = new ReplacedConnections();

  constructor(
    private readonly context: Context,
    private readonly publisher: Publisher,
    private readonly access: AccessControl,
    private readonly linkOf: (clientId: string) => ClientLink | undefined,
    readonly status: BridgeStatus,
  ) {
    this.retries = new WillRetries(context.timers);
    publisher.valueStored = (topic) => {
      if (!this.retries.isEmpty) this.retries.newsOf(subjectOfValue(topic));
    };
  }

  refusal(will: StoredWill, rules: ClientRules | undefined): Refusal | undefined {
    const route = this.publisher.destinations.routes.route(will.topic);
    const denied = rules && deniedWill(rules, will, route);
    if (denied !== undefined) return denied;
    const refusal = this.publisher.refusal(request(will), route, rules);
    if (refusal === undefined) return undefined;
    // The CONNACK reports every problem with the topic itself as Topic Name invalid.
    const code = route.kind === "refused" ? Reason.TopicNameInvalid : refusal.code;
    return { ...refusal, code, reason: `the Will is refused: ${refusal.reason}` };
  }

  /**
   * Returns true if the rules no longer allow an accepted Will. A back end is asked only when the
   * Will is due.
   */
  isWithdrawn(will: StoredWill, rules: ClientRules): boolean {
    if (rules.asked === undefined) return this.refusal(will, rules) !== undefined;
    const route = this.publisher.destinations.routes.route(will.topic);
    return deniedWill(rules, will, route) !== undefined;
  }

  /**
   * `due` is given only at startup, for a Will whose delay was running when the broker stopped. It
   * is the time at which the Will must be published.
   */
  arm(session: Session, will: StoredWill | undefined, due: Nanoseconds = 0n): void {
    session.will.armed = will;
    session.will.due = due;
    session.will.unpublished = undefined;
  }

  /**
   * If the client lost its previous connection because the broker restarted, the Will of `old` is
   * discarded.
   */
  returned(old: Session): void {
    if (old.will.armed !== undefined && this.cut.has(old.will.armed)) this.resumed(old, false);
  }

  wait(session: Session, delayMs: number, due: () => void): void {
    session.will.due = this.context.clock.wall() + fromMilliseconds(delayMs);
    session.will.timer = this.context.timers.after(delayMs, due);
    this.waiting++;
  }

  #stopWaiting(session: Session): void {
    if (session.will.timer === undefined) return;
    session.will.timer.cancel();
    session.will.timer = undefined;
    this.waiting--;
  }

  /**
   * Resolves after the first attempt. If storage failed, the Will stays in the stored session while
   * it is retried.
   */
  publish(session: Session, cause: WillCause | "withdrawn"): Promise<void> {
    const { clientId, will: state } = session;
    const { armed: will } = state;
    this.#disarm(session);
    if (will === undefined) return state.firing ?? Promise.resolve();
    this.replaced.due(will);
    const firing = this.fire(clientId, will, cause, session.lifetime.login).then(() => {
      if (state.firing === firing) state.firing = undefined;
      const retried = this.retries.done(clientId);
      // A device that returns can still cancel a Will that is being retried.
      void Promise.resolve(retried).then(() => this.#forget(will));
      if (retried === undefined || session.link !== undefined) return;
      state.unpublished = { will, due: this.context.clock.wall() };
      void retried.then(() => state.unpublished = undefined);
    });
    state.firing = firing;
    return firing;
  }

  /**
   * The client's session does not have to exist any more. Resolves after the first attempt. If
   * storage is unavailable or full, the Will is retried until it is stored or its client reconnects.
   */
  async fire(
    clientId: string,
    will: StoredWill,
    cause: WillCause | "withdrawn",
    login: Login | undefined,
  ): Promise<void> {
    // Connected subscribers get a QoS 0 Will even if it cannot be stored, and must not get it twice.
    const reached = new WeakSet<object>();
    let passedOn = false;
    let dup = false;
    let foundNoRoom = false;
    let isPartlyStored = false;
    // The start of the broker does not wait for a back end.
    let waits = cause !== "start";
    const wasCut = this.cut.has(will);
    // A bridge that has lost only the right to its Will stays connected.
    const ownLink = cause === "withdrawn" ? this.linkOf(clientId) : undefined;
    const correct = () => this.status.correct(clientId, offlineFor(will), login!.statusFrom!);
    const notAllowed = async (refusal: Refusal) =>
      login?.statusFrom === undefined ? refusal : await correct() ?? refusal;
    const attempt = async () => {
      if (cause === "withdrawn") return correct();
      const asking = this.#ask(clientId, will, login);
      if (asking !== undefined && !(waits && await asking)) return UNDECIDED;
      if (wasCut && !this.cut.has(will)) return CLIENT_IS_BACK;
      const refusal = await this.#attempt(clientId, will, cause, login, dup, {
        retrying: passedOn,
        reached,
        partlyStored: () => isPartlyStored = true,
      });
      dup = true;
      foundNoRoom = isAtBound(refusal?.failure);
      // At `max_bytes`, a Will at QoS 0 may have gone ahead of the write that failed.
      passedOn ||= refusal?.passedOn === true || foundNoRoom;
      return refusal?.code === Reason.NotAuthorized ? await notAllowed(refusal) : refusal;
    };
    const refusal = await attempt();
    if (refusal === undefined) return;
    waits = true;
    const route = this.publisher.destinations.routes.route(will.topic);
    const place = route.kind === "channel" ? route.channel.name : `$${will.qos} ${will.retain}`;
    const isBack = () => ![undefined, ownLink].includes(this.linkOf(clientId));
    let isOvertaken = isBack() || this.replaced.by(will) !== undefined;
    const lostLogin = () => cause === "withdrawn" ? undefined : this.#lostLogin(login);
    // Storage may stay full for days. Each retry would repeat the part that is stored already.
    const isRetried = (last: Refusal) =>
      maySucceedLater(last) && !(foundNoRoom && (isPartlyStored || isOvertaken));
    const queued = isRetried(refusal) && this.retries.add({
      clientId,
      destination: refusal === UNDECIDED ? "$back end" : place,
      failsAlone: refusal === UNDECIDED || login?.statusFrom !== undefined,
      bytes: willCharge(will) + RETRY_ENTRY_BYTES,
      subject: this.#subjectOf(will, login),
      overtaken: () => {
        isOvertaken = true;
        return foundNoRoom;
      },
      hasLostLogin: () => lostLogin() !== undefined,
      attempt: async () => {
        const lost = lostLogin();
        // A late "offline" would overwrite the "online" that the client has published since.
        const isLate = isBack() || foundNoRoom && isOvertaken;
        const again = isLate ? CLIENT_IS_BACK : await (lost ? notAllowed(lost) : attempt());
        if (again !== undefined && isRetried(again)) return false;
        if (again !== undefined) this.#logDropped(clientId, will, again);
        return true;
      },
    });
    if (!queued) return this.#logDropped(clientId, will, refusal);
    const { log } = this.context;
    const fields = { client: clientId, topic: will.topic };
    if (refusal === UNDECIDED) return log.warn("a Will waits for the login back end", fields);
    log.warn("a Will waits for its storage; it is tried again every second", {
      ...fields,
      reason: refusal.reason,
    });
  }

  /** Returns a refusal if the Will's user was removed. A new password leaves a due Will alone. */
  #lostLogin(login: Login | undefined): Refusal | undefined {
    const lapse = login && this.access.lapse(login);
    return lapse === USER_REMOVED ? { code: Reason.NotAuthorized, reason: lapse.why } : undefined;
  }

  /** Drops the Wills that wait for room, and would contradict what the owner of `will` has said. */
  publishedOnTopicOf(will: StoredWill, login: Login): void {
    this.replaceOlder(will);
    if (!this.retries.isEmpty) this.retries.newsOf(this.#subjectOf(will, login));
  }

  /** Call it when the owner of `will` has said the opposite of what that Will says. */
  replaceOlder(will: StoredWill): void {
    for (const clientId of this.replaced.published(will)) this.retries.clientIsBack(clientId);
  }

  /** A Will that sets a value speaks of its topic. Any other speaks of a device with such a Will. */
  #subjectOf(will: StoredWill, login: Login | undefined): string {
    const route = this.publisher.destinations.routes.route(will.topic);
    const setsValue = route.kind === "channel" ? route.channel.kind === "latest" : will.retain;
    return setsValue ? subjectOfValue(will.topic) : `device ${keyOf(will, login)}`;
  }

  /** Asks the login back end about a Will, if that decides it and its answer is not known. */
  #ask(clientId: string, will: StoredWill, login: Login | undefined): Promise<boolean> | undefined {
    if (!login?.rights?.asks) return undefined;
    const { access, topic, channel, empty } = willQuestion(
      will,
      this.publisher.destinations.routes,
    );
    const { asked } = this.access.rules(will.user, clientId, login.listener, login);
    return asked?.pending(access, topic, channel, empty);
  }

  #attempt(
    clientId: string,
    will: StoredWill,
    cause: WillCause,
    login: Login | undefined,
    dup: boolean,
    retry: Pick<PublishCallback, "retrying" | "reached" | "partlyStored">,
  ): Promise<Refusal | undefined> {
    const { access } = this;
    const rules = access.limits(login)
      ? access.rules(will.user, clientId, login?.listener, login)
      : undefined;
    const replacedBy = this.replaced.by(will);
    return new Promise((resolve) => {
      const answered = (_token: number, refusal: Refusal | undefined) => {
        if (refusal === undefined) {
          this.context.counters.willsPublished.add(cause);
          if (replacedBy !== undefined) this.#logLate(clientId, will, replacedBy);
        }
        resolve(refusal);
      };
      const callback = {
        user: will.user,
        promised: true,
        waitsForRoom: true,
        ...retry,
        answered,
      } as const;
      const plain = { ...request(will), dup };
      const flagged = replacedBy === undefined ? asWill(plain) : { ...plain, isLateWill: true };
      this.publisher.publish(flagged, clientId, callback, 0, rules);
    });
  }

  /** If the newer connection is really another device, only this line tells of the missed death. */
  #logLate(client: string, { topic }: StoredWill, now: string): void {
    this.context.log.info("a Will counts as late because its client is back under another id", {
      client,
      now,
      topic,
    });
  }

  #logDropped(client: string, { topic }: StoredWill, { reason }: Refusal): void {
    this.context.log.warn("a Will could not be published", { client, topic, reason });
  }

  /** `takenOver` is true if the previous connection was still open. */
  resumed(session: Session, takenOver: boolean): void {
    if (session.will.armed === undefined) return;
    if (takenOver && session.will.armed.delay === 0) return void this.publish(session, "immediate");
    if (session.will.timer !== undefined) this.context.counters.willsCancelled++;
    this.discard(session);
  }

  /** Discards a forbidden Will. For a bridge, resolves after the first attempt to write `offline`. */
  withdraw(session: Session, will: StoredWill): Promise<void> | undefined {
    this.discard(session);
    if (session.lifetime.login?.statusFrom === undefined) return undefined;
    this.arm(session, offlineFor(will));
    return this.publish(session, "withdrawn");
  }

  discard(session: Session): void {
    if (session.will.armed !== undefined) this.#forget(session.will.armed);
    this.#disarm(session);
  }

  #forget(will: StoredWill): void {
    this.cut.delete(will);
    this.replaced.delete(will);
  }

  #disarm(session: Session): void {
    this.#stopWaiting(session);
    session.will.armed = undefined;
    session.will.due = 0n;
  }
}

function subjectOfValue(topic: string): string {
  return `topic ${topic}`;
}

/** Nobody can tell a Will's client of a refusal, so the Will also waits for room in its provider. */
function maySucceedLater({ storageAway, failure }: Refusal): boolean {
  return storageAway === true || isAtBound(failure) && !(failure instanceof ChannelFull);
}

function request(will: StoredWill) {
  return {
    topic: will.topic,
    payload: will.payload,
    qos: will.qos,
    retain: will.retain,
    properties: will.headers.length === 0
      ? will.properties
      : { ...will.properties, userProperties: will.headers },
  };
}
