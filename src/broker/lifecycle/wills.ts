import type { AccessControl } from "../../auth/acl/access.ts";
import type { ClientRules } from "../../auth/acl/client_rules.ts";
import { fromMilliseconds, type Nanoseconds } from "../../platform/clock.ts";
import type { StoredWill } from "../../storage/contract.ts";
import type { Context } from "../context.ts";
import type { WillCause } from "../counters.ts";
import { deniedWill } from "../subscribing/denials.ts";
import type { Publisher } from "../publishing/publish.ts";
import { Reason, type Refusal } from "../reason.ts";
import type { Session } from "../session/session.ts";

/**
 * Publishes Wills through the ordinary pipeline and says when one failed.
 *
 * ```
 * armed --connection ends, delay > 0--> waiting --due | session ends--> published
 *   |  '--connection ends, delay 0 | session ends--> published      '--resumed--> cancelled
 *   '--DISCONNECT 0x00 | taken over with a delay--> discarded
 * ```
 */
export class Wills {
  /** Sessions whose Will waits out its delay. */
  waiting = 0;

  constructor(
    private readonly context: Context,
    private readonly publisher: Publisher,
    private readonly access: AccessControl,
  ) {}

  /**
   * Why a CONNECT with this Will is refused; undefined when it may be armed. `rules`: what an ACL
   * file lets the client do.
   */
  refusal(will: StoredWill, rules: ClientRules | undefined): Refusal | undefined {
    const route = this.publisher.destinations.routes.route(will.topic);
    const denied = rules && deniedWill(rules, will, route);
    if (denied !== undefined) return denied;
    const refusal = this.publisher.refusal(request(will), route, rules);
    if (refusal === undefined) return undefined;
    // A CONNECT has one code for whatever is wrong with the topic itself.
    const code = route.kind === "refused" ? Reason.TopicNameInvalid : refusal.code;
    return { ...refusal, code, reason: `the Will is refused: ${refusal.reason}` };
  }

  /** `due`: of one that waited out its delay when the broker stopped. */
  arm(session: Session, will: StoredWill | undefined, due: Nanoseconds = 0n): void {
    session.will.armed = will;
    session.will.due = due;
    session.will.cutByRestart = false;
  }

  /** The client was connected when the last run ended. */
  cutByRestart(session: Session): void {
    session.will.cutByRestart = true;
  }

  /** The client is back with a new session. Only the broker had gone, so there is nothing to announce. */
  returned(old: Session): void {
    if (old.will.cutByRestart) this.resumed(old, false);
  }

  /** The connection ended and the session goes on: `due` runs when the delay is over. */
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
   * Publishes the session's Will, if it has one, and forgets it. Resolves once it is stored or
   * refused; `session.will.firing` is the same promise meanwhile.
   */
  publish(session: Session, cause: WillCause): Promise<void> {
    const { armed: will } = session.will;
    this.#stopWaiting(session);
    session.will.armed = undefined;
    session.will.due = 0n;
    if (will === undefined) return session.will.firing ?? Promise.resolve();
    const firing = this.fire(session.clientId, will, cause, session.lifetime.login?.listener)
      .finally(() => {
        if (session.will.firing === firing) session.will.firing = undefined;
      });
    session.will.firing = firing;
    return firing;
  }

  /** Publishes a Will that no session holds, if its client may publish there still. */
  fire(
    clientId: string,
    will: StoredWill,
    cause: WillCause,
    listener: string | undefined,
  ): Promise<void> {
    const { access } = this;
    const rules = access.acl === undefined
      ? undefined
      : access.rules(will.user, clientId, listener);
    return new Promise((resolve) => {
      this.publisher.publish(
        request(will),
        clientId,
        {
          user: will.user,
          promised: true,
          answered: (_token, refusal) => {
            if (refusal === undefined) this.context.counters.willsPublished.add(cause);
            else {
              this.context.log.warn("a Will could not be published", {
                client: clientId,
                topic: will.topic,
                reason: refusal.reason,
              });
            }
            resolve();
          },
        },
        0,
        rules,
      );
    });
  }

  /**
   * The session is resumed. `takenOver`: from a connection, whose Will is published with delay 0 and
   * dropped with any other. A Will that waits is cancelled; one that was armed when the broker stopped
   * gives way to the new CONNECT's.
   */
  resumed(session: Session, takenOver: boolean): void {
    if (session.will.armed === undefined) return;
    if (takenOver && session.will.armed.delay === 0) return void this.publish(session, "immediate");
    if (session.will.timer !== undefined) this.context.counters.willsCancelled++;
    this.discard(session);
  }

  discard(session: Session): void {
    this.#stopWaiting(session);
    session.will.armed = undefined;
    session.will.due = 0n;
  }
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
