import type { SessionStore, StoredWill } from "../storage/contract.ts";
import type { ConsumerGroups } from "./channels/groups/consumer_groups.ts";
import type { Context } from "./context.ts";
import type { ControlTopics } from "./control/control.ts";
import {
  type ConnectRequest,
  ORIGINAL_IS_ALIVE,
  type PassedOver,
  type SessionClaim,
} from "./lifecycle/claim.ts";
import { connectWithAnswers, permit } from "./lifecycle/connect_access.ts";
import type { LifecycleDependencies } from "./lifecycle/dependencies.ts";
import type { DisconnectCause, Sessions } from "./lifecycle/sessions.ts";
import type { Withdrawals } from "./lifecycle/withdrawals.ts";
import type { Peers } from "./peers/peers.ts";
import type { DirectWay } from "./publishing/direct/direct_way.ts";
import type { PublishRequest } from "./publishing/pipeline.ts";
import type { ReasonCode, Refusal } from "./refusals/reason.ts";
import type { ClientLink } from "./session/link.ts";
import type { Session } from "./session/session.ts";
import { beginsAtEnd, type FilterRequest, type SubscribeRequest } from "./subscribing/subscribe.ts";

interface Parts
  extends
    Pick<LifecycleDependencies, "access" | "broadcast" | "routes" | "subscriptions" | "wills"> {
  readonly sessions: Sessions;
  readonly withdrawals: Withdrawals;
  readonly groups: ConsumerGroups;
  readonly control: ControlTopics;
  readonly peers: Peers;
  readonly direct: DirectWay;
}

export class ClientRequests {
  constructor(
    private readonly context: Context,
    private readonly store: SessionStore,
    private readonly parts: Parts,
  ) {}

  /** Returns a refusal, or the request to pass to `connect`. */
  permit(request: ConnectRequest): ConnectRequest | Refusal {
    return permit(request, this.parts.access, this.parts.routes, this.context.log);
  }

  /**
   * For a `SessionClaim`, the listener must finish the handshake. `PassedOver` means that a newer
   * CONNECT with the same client id got the session.
   */
  connect(request: ConnectRequest): Promise<SessionClaim | PassedOver | Refusal> {
    const asked = request.access?.rules.asked;
    if (asked === undefined) return this.#connect(request);
    return connectWithAnswers(asked, request.will, this.parts.routes, () => this.#connect(request));
  }

  async #connect(request: ConnectRequest): Promise<SessionClaim | PassedOver | Refusal> {
    if (request.will !== undefined) {
      const refusal = this.parts.wills.refusal(request.will, request.access?.rules);
      if (refusal !== undefined) return refusal;
    }
    if (request.saguin) await this.parts.peers.serve();
    const claim = await this.parts.sessions.claim(request);
    if (claim === ORIGINAL_IS_ALIVE) {
      this.parts.peers.gateways.refusedCopy(this.parts.sessions.get(request.clientId));
    }
    // A reload may have brought the first ACL file while the claim waited.
    if ("session" in claim) this.parts.withdrawals.limit(claim.session);
    return claim;
  }

  /** Called when the listener has completed a claim. */
  connected(session: Session): void {
    this.parts.withdrawals.connected(session);
  }

  /** Called before the publish is stored, so that no old Will can be queued behind it. */
  publishedOnWillTopic(session: Session): void {
    void this.parts.sessions.standIn(session);
  }

  /** Called for the NBIRTH of a Sparkplug node whose NDEATH is `will`. */
  publishedBirth(will: StoredWill): void {
    this.parts.wills.replaceOlder(will);
  }

  /** Called when a DISCONNECT has been read, before the earlier publishes are answered. */
  disconnecting(session: Session, link: ClientLink, how: DisconnectCause): void {
    this.parts.sessions.disconnects.announced(session, link, how);
  }

  async disconnected(session: Session, link: ClientLink, how: DisconnectCause): Promise<void> {
    this.parts.peers.gateways.disconnected(session.clientId, link);
    try {
      await Promise.all([
        this.parts.groups.flush(session),
        this.parts.sessions.disconnected(session, link, how),
      ]);
    } finally {
      this.parts.peers.senders.close(session.clientId, link);
      this.parts.peers.twoWay.close(session, link);
    }
  }

  /** Returns true if a change of the session's subscriptions may have to wait for a flush. */
  gainsByBatch(session: Session, added: readonly FilterRequest[]): boolean {
    return this.parts.subscriptions.gainsByBatch(session, added);
  }

  /** @param between runs between two requests, and resolves to false to give up the rest */
  subscribe(
    session: Session,
    requests: readonly SubscribeRequest[],
    between: () => Promise<boolean>,
  ): Promise<void> {
    const { subscriptions, direct, broadcast } = this.parts;
    // A restart would owe the new subscription an older message that entered the log after it.
    // A repeated one must not wait for that write, which may stand behind a slow disk.
    const storeOlder = () => {
      if (!session.durable || !beginsAtEnd(session, requests)) return undefined;
      broadcast.order.endSharing();
      return direct.waiting.flush();
    };
    const subscribe = () => subscriptions.subscribe(session, requests, between, storeOlder);
    return this.#changing(session, () => storeOlder()?.then(subscribe) ?? subscribe());
  }

  unsubscribe(session: Session, filters: readonly string[]): Promise<ReasonCode[]> {
    return this.#changing(session, () => this.parts.subscriptions.unsubscribe(session, filters));
  }

  /** The promise resolves after any replies have been sent. */
  request(
    session: Session,
    link: ClientLink,
    publish: PublishRequest,
  ): Promise<Refusal | undefined> {
    const route = this.parts.routes.route(publish.topic);
    if (route.kind !== "control") throw new Error("not a control topic");
    const asked = route.request;
    if (asked.verb === "compare") return this.parts.peers.compare({ session, link, publish });
    const handle = () => this.parts.control.handle(session, link, asked, publish);
    // A worker's response to a job does not wait for any write of its session.
    return route.request.verb === "response" ? handle() : this.#answering(session, handle);
  }

  /** Raises the priority of the session's storage writes, because the client waits for a reply. */
  async #answering<T>(session: Session, work: () => Promise<T>): Promise<T> {
    const { store } = this;
    store.raisePriority(session.clientId);
    try {
      return await work();
    } finally {
      store.restorePriority(session.clientId);
    }
  }

  /** The client id is locked meanwhile, so no other connection can take over the session. */
  #changing<T>(session: Session, work: () => Promise<T>): Promise<T> {
    return this.#answering(session, () => this.parts.sessions.inTurn(session.clientId, work));
  }
}
