import { AccessControl } from "../auth/acl/access.ts";
import { PublishBudgets } from "../auth/publish_rates.ts";
import { BRIDGE_NOTES } from "../config/bridges.ts";
import type { Configuration } from "../config/configuration.ts";
import {
  BROADCAST_LOG,
  type LatestStore,
  type Provider,
  RETAINED,
  StorageFailure,
  type StoreSpec,
} from "../storage/contract.ts";
import { Broadcast } from "./broadcast/broadcast.ts";
import { settleClaims } from "./publishing/claims.ts";
import { AppendChannel } from "./channels/append.ts";
import { LatestChannel } from "./channels/latest.ts";
import { QueueChannel } from "./channels/queue.ts";
import { permit } from "./lifecycle/connect_access.ts";
import type { Context } from "./context.ts";
import { ControlTopics } from "./control/control.ts";
import { VERBS } from "./control/request.ts";
import { ExactlyOnce, type HoldPlace } from "./publishing/exactly_once.ts";
import type { ClientLink } from "./session/link.ts";
import { BroadcastLog } from "./broadcast/log.ts";
import { Publisher, type PublishRequest } from "./publishing/publish.ts";
import type { ReasonCode, Refusal } from "./refusals/reason.ts";
import type { LifecycleDependencies } from "./lifecycle/dependencies.ts";
import { Relays } from "./publishing/relays.ts";
import { Restoration } from "./lifecycle/restore.ts";
import { type Placement, Routes } from "./routes.ts";
import type { Session } from "./session/session.ts";
import { type DisconnectCause, Sessions } from "./lifecycle/sessions.ts";
import { Shares } from "./share/shares.ts";
import {
  type SubscribeAnswer,
  type SubscribeRequest,
  Subscriptions,
} from "./subscribing/subscribe.ts";
import { Sweeps } from "./lifecycle/sweeps.ts";
import { Wills } from "./lifecycle/wills.ts";
import type { Channel } from "./channels/channel.ts";
import type { ConnectRequest, PassedOver, SessionClaim } from "./lifecycle/claim.ts";
import { Withdrawals } from "./lifecycle/withdrawals.ts";
import { Joins } from "./subscribing/joins.ts";
import { ConsumerGroups } from "./channels/consumer_groups.ts";
import { SystemTopics } from "./broadcast/system_topics.ts";
import { OPERATIONS_NOTES } from "../storage/notes.ts";

/**
 * The broker core: what listeners talk to. It knows sessions, channels and stores, and no socket.
 * Made from a configuration and its providers; `open` before the first listener, `close` after the last.
 */
export class Broker {
  readonly routes: Routes<Channel>;
  readonly publisher: Publisher;
  readonly exactlyOnce: ExactlyOnce;
  readonly sessions: Sessions;
  readonly withdrawals: Withdrawals;
  readonly shares: Shares;
  readonly groups: ConsumerGroups;
  readonly budgets: PublishBudgets;
  readonly #subscriptions: Subscriptions;
  readonly #control: ControlTopics;
  readonly #broadcastLog: BroadcastLog;
  readonly #sweeps: Sweeps;
  readonly #wills: Wills;
  readonly #deps: LifecycleDependencies;
  readonly #providers: ReadonlyMap<string, Provider>;
  readonly #sessionProvider: Provider;
  readonly #retained: LatestStore;
  readonly #channels: readonly Channel[];

  private constructor(
    readonly context: Context,
    configuration: Configuration,
    providers: ReadonlyMap<string, Provider>,
    readonly access: AccessControl,
  ) {
    const provider = (name: string): Provider => providers.get(name)!;
    this.#providers = providers;
    this.#sessionProvider = provider(configuration.session.storage);
    const broadcast = new Broadcast([...providers.values()]);
    const placements = placeChannels(configuration, provider, context, broadcast);
    this.#channels = placements.map(({ channel }) => channel);
    this.routes = new Routes(placements, context.limits);
    const sessionStore = this.#sessionProvider.sessions();
    this.#broadcastLog = new BroadcastLog(
      this.#sessionProvider.append(BROADCAST_LOG),
      sessionStore,
      context,
    );
    const retainedProvider = provider(configuration.retained.storage);
    const retained = retainedProvider.latest(RETAINED);
    this.#retained = retained;
    const homes = new Map<string, Provider>([
      [BROADCAST_LOG, this.#sessionProvider],
      [RETAINED, retainedProvider],
    ]);
    const shares = new Shares(this.#broadcastLog, context, configuration.share.expiresAfterMs);
    this.shares = shares;
    this.groups = new ConsumerGroups(context, this.routes, shares, configuration.share);
    this.publisher = new Publisher(context, {
      routes: this.routes,
      broadcast,
      broadcastLog: this.#broadcastLog,
      shares,
      retained,
      providerOf: (store) => homes.get(store.channel)!,
    }, new Relays(configuration));
    this.budgets = new PublishBudgets(context.clock, context.timers);
    this.#wills = new Wills(
      context,
      this.publisher,
      access,
      (clientId) => this.sessions.get(clientId)?.link !== undefined,
    );
    this.exactlyOnce = new ExactlyOnce(
      context,
      this.publisher,
      configuration.qos2,
      this.#logPlace,
      (clientId, writes) => void this.sessions.teardown.pendingCleanup.leave(clientId, writes),
    );
    const { sysIntervalMs } = configuration.mqtt;
    const counted = { sessions: () => this.sessions.values(), retained: () => retained.size() };
    const system = sysIntervalMs === undefined
      ? undefined
      : new SystemTopics(context, sysIntervalMs, broadcast, counted);
    const joins = new Joins(context, this.routes, broadcast, shares, {
      store: retained,
      order: broadcast.order,
      broadcastLog: this.#broadcastLog,
      logProvider: this.#sessionProvider,
    }, system);
    this.#subscriptions = new Subscriptions(
      context,
      this.routes,
      this.#broadcastLog,
      shares,
      this.groups,
      joins,
      sessionStore,
    );
    this.#deps = {
      appendChannels: this.#channels.filter((channel) => channel.kind === "append"),
      queueChannels: this.#channels.filter((channel) => channel.kind === "queue"),
      broadcastLog: this.#broadcastLog,
      access,
      routes: this.routes,
      broadcast,
      wills: this.#wills,
      exactlyOnce: this.exactlyOnce,
      subscriptions: this.#subscriptions,
      joins,
      shares,
    };
    this.sessions = new Sessions(context, sessionStore, this.#deps);
    this.withdrawals = new Withdrawals(context, this.sessions, this.#deps);
    this.#control = new ControlTopics(
      context,
      this.routes,
      this.groups,
      configuration.channels,
      (clientId) => this.hangUp(clientId),
      ({ access }, channel) => access?.rules.verbs(channel.name) ?? VERBS[channel.kind],
      ({ access }) => access?.rules.mayDisconnect ?? true,
    );
    access.onReplaced(() => {
      broadcast.forget();
      for (const session of this.sessions.values()) session.permissionsChanged();
    });
    this.#sweeps = new Sweeps(context, configuration, this.#channels, retained);
  }

  /** Messages of the broadcast log that somebody is owed. */
  get logLength(): number {
    return this.#broadcastLog.owed;
  }

  get #logPlace(): HoldPlace {
    return { store: this.#broadcastLog.store, provider: this.#sessionProvider, channel: undefined };
  }

  /**
   * Opens every provider and brings back what it keeps. `access`: what an ACL file grants; without it,
   * everybody may do everything. `join`: whoever takes part in publishing brings back what it keeps, before
   * the first Will; the providers are open.
   * @throws StorageFailure; every provider opened before it is closed again
   */
  static async open(
    context: Context,
    configuration: Configuration,
    providers: ReadonlyMap<string, Provider>,
    access = new AccessControl(configuration, undefined),
    join: (broker: Broker) => Promise<void> | void = () => {},
  ): Promise<Broker> {
    const opened: Provider[] = [];
    try {
      for (const [name, provider] of providers) {
        await provider.open(storesOf(configuration, name));
        opened.push(provider);
      }
      const broker = new Broker(context, configuration, providers, access);
      if (configuration.operations !== undefined) {
        for (const { unresolved } of broker.#deps.queueChannels) await unresolved.load();
      }
      await join(broker);
      await broker.#restore(configuration.session.willGraceMs);
      return broker;
    } catch (error) {
      for (const provider of opened) await provider.abandon();
      throw error;
    }
  }

  async #restore(willGraceMs: number | undefined): Promise<void> {
    await settleClaims(this.context, this.routes, this.#retained);
    const restoration = new Restoration(
      this.context,
      this.#sessionProvider.sessions(),
      this.sessions,
      this.#deps,
    );
    await restoration.load();
    await this.groups.restore(this.#deps.appendChannels, restoration.handedByGroups);
    await this.#restoreHolds();
    await this.withdrawals.review();
    await restoration.settle();
    const now = this.context.clock.wall();
    const held = (clientId: string) => this.sessions.get(clientId) !== undefined;
    const maxExpiry = this.sessions.grantedExpiry(Infinity);
    for (const provider of this.#providers.values()) {
      await provider.sweepPositions(held, now, maxExpiry);
    }
    await this.#sweeps.start();
    restoration.awaitReturns(willGraceMs);
  }

  /** Holds come back with their sessions; the others are dropped and counted. */
  async #restoreHolds(): Promise<void> {
    for (const provider of this.#providers.values()) {
      const { kept, abandoned } = await provider.recoverHolds((_channel, { clientId }) =>
        this.sessions.get(clientId) !== undefined
      );
      this.context.counters.qos2Abandoned += abandoned;
      for (const { channel, clientId, packetId, heldAt } of kept) {
        const session = this.sessions.get(clientId);
        const place = this.#holdPlace(channel);
        if (session === undefined || place === undefined) continue;
        this.exactlyOnce.restore(session, packetId, place, heldAt);
      }
    }
  }

  #holdPlace(name: string): HoldPlace | undefined {
    if (name === BROADCAST_LOG) return this.#logPlace;
    const channel = this.routes.channel(name);
    return channel === undefined
      ? undefined
      : { store: channel.store, provider: channel.provider, channel };
  }

  // ------------------------------------------------------------------------- what listeners ask for

  /** What the permissions make of a CONNECT whose user is known: it goes to `connect` next. */
  permit(request: ConnectRequest): ConnectRequest | Refusal {
    return permit(request, this.access, this.routes, this.context.log);
  }

  /** Serves a CONNECT whose own checks passed: a claim, or why it is refused. */
  async connect(request: ConnectRequest): Promise<SessionClaim | PassedOver | Refusal> {
    if (request.will !== undefined) {
      const refusal = this.#wills.refusal(request.will, request.access?.rules);
      if (refusal !== undefined) return refusal;
    }
    return await this.sessions.claim(request);
  }

  async disconnected(session: Session, link: ClientLink, how: DisconnectCause): Promise<void> {
    await Promise.all([this.groups.flush(session), this.sessions.disconnected(session, link, how)]);
  }

  /** `answer` is called once, in the turn in which the SUBACK is due. */
  async subscribe(
    session: Session,
    request: SubscribeRequest,
    answer: SubscribeAnswer,
  ): Promise<void> {
    await this.#changing(session, () => this.#subscriptions.subscribe(session, request, answer));
  }

  unsubscribe(session: Session, filters: readonly string[]): Promise<ReasonCode[]> {
    return this.#changing(session, () => this.#subscriptions.unsubscribe(session, filters));
  }

  /** A request to a control topic; replies have left when it resolves. */
  request(
    session: Session,
    link: ClientLink,
    publish: PublishRequest,
  ): Promise<Refusal | undefined> {
    const route = this.routes.route(publish.topic);
    if (route.kind !== "control") throw new Error("not a control topic");
    const handle = () => this.#control.handle(session, link, route.request, publish);
    // The answer to a job waits for no write of its session.
    return route.request.verb === "response" ? handle() : this.#answering(session, handle);
  }

  /** While a packet of the client waits for the store, its writes are answering ones. */
  async #answering<T>(session: Session, work: () => Promise<T>): Promise<T> {
    const store = this.#sessionProvider.sessions();
    store.mark(session.clientId);
    try {
      return await work();
    } finally {
      store.unmark(session.clientId);
    }
  }

  /** As `#answering`, for what changes the session's record: in turn with a takeover of it. */
  #changing<T>(session: Session, work: () => Promise<T>): Promise<T> {
    return this.#answering(session, () => this.sessions.inTurn(session.clientId, work));
  }

  /** Ends a client's connection, not its session. False when it is not connected. */
  hangUp(clientId: string, closeReason: { code: ReasonCode; reason: string } = HUNG_UP): boolean {
    const link = this.sessions.get(clientId)?.link;
    link?.end(closeReason);
    return link !== undefined;
  }

  // ------------------------------------------------------------------------ what operations asks for

  /** Every channel, in no order that means anything. */
  get channels(): readonly Channel[] {
    return this.#channels;
  }

  /** By name; those that something is kept in. */
  get providers(): ReadonlyMap<string, Provider> {
    return this.#providers;
  }

  get retained(): LatestStore {
    return this.#retained;
  }

  get willsWaiting(): number {
    return this.#wills.waiting;
  }

  /**
   * Resolves once every publish that was there before has been taken into the pipeline: the turn of
   * the event loop is the one place that all of them pass, and nothing holds it across a disk.
   */
  publishTurn(): Promise<void> {
    return new Promise((resolve) => setTimeout(resolve, 0));
  }

  /** Tells every connected client, and stores every session. Listeners have stopped accepting. */
  async stopSessions(): Promise<void> {
    this.#sweeps.stop();
    await this.#stopQueues();
    await this.sessions.disconnects.stop();
    // What the ending connections gave back is written before the providers close.
    await this.#stopQueues();
  }

  async #stopQueues(): Promise<void> {
    for (const channel of this.#channels) if (channel.kind === "queue") await channel.stop();
  }

  /**
   * Stores what is still owed and closes the providers. Every connection is gone.
   * @return false when a provider did not keep everything, which was logged
   */
  async close(): Promise<boolean> {
    let whole = true;
    await this.groups.stop();
    await this.context.drain.flush("departed");
    await this.#broadcastLog.flush();
    for (const [name, provider] of this.#providers) {
      try {
        await provider.close();
      } catch (error) {
        if (!(error instanceof StorageFailure)) throw error;
        this.context.log.error("a storage provider did not close cleanly", {
          provider: name,
          error: error.message,
        });
        whole = false;
      }
    }
    return whole;
  }
}

const HUNG_UP = { code: 0x98 as ReasonCode, reason: "hung up by an administrator" };

/** Every channel of the configuration as an object at work on its store. */
function placeChannels(
  configuration: Configuration,
  provider: (name: string) => Provider,
  context: Context,
  broadcast: Broadcast,
): Placement<Channel>[] {
  const subscribers = (topic: string) => broadcast.subscribers(topic);
  const appends = new Map<string, AppendChannel>();
  const placements: Placement<Channel>[] = [];
  for (const channel of configuration.channels) {
    if (channel.type !== "append") continue;
    const home = provider(channel.storage);
    const store = home.append(channel.name);
    store.setMaxBytes(channel.maxBytes);
    const made = new AppendChannel(channel.name, store, home, channel, context, subscribers);
    appends.set(channel.name, made);
    placements.push({
      channel: made,
      filters: channel.filters,
      deadLetter: channel.deadLetterOf !== undefined,
    });
  }
  for (const channel of configuration.channels) {
    const home = provider(channel.storage);
    if (channel.type === "latest") {
      const made = new LatestChannel(
        channel.name,
        home.latest(channel.name),
        home,
        channel,
        context,
      );
      placements.push({ channel: made, filters: channel.filters, deadLetter: false });
    } else if (channel.type === "queue") {
      const store = home.queue(channel.name);
      store.setMaxBytes(channel.maxBytes);
      const unresolved = appends.get(channel.deadLetter)!;
      const [filter] = channel.filters;
      const made = new QueueChannel(
        channel.name,
        store,
        home,
        channel,
        filter,
        unresolved,
        context,
      );
      placements.push({ channel: made, filters: channel.filters, deadLetter: false });
    }
  }
  return placements;
}

/** What provider `name` is opened with. */
function storesOf(configuration: Configuration, name: string): StoreSpec[] {
  const stores: StoreSpec[] = configuration.channels
    .filter((channel) => channel.storage === name)
    .map((channel) => ({ channel: channel.name, kind: channel.type }));
  if (configuration.session.storage === name) {
    stores.push({ channel: BROADCAST_LOG, kind: "append" });
    const kept = configuration.bridges.flatMap(({ rules }) => rules).flatMap(({ keep }) =>
      keep?.store ?? []
    );
    for (const channel of new Set(kept)) stores.push({ channel, kind: "append" });
  }
  if (configuration.bridges.length > 0) stores.push({ channel: BRIDGE_NOTES, kind: "latest" });
  if (configuration.retained.storage === name) stores.push({ channel: RETAINED, kind: "latest" });
  if (configuration.operations !== undefined) {
    stores.push({ channel: OPERATIONS_NOTES, kind: "latest" });
  }
  return stores;
}

/** Names of the providers that something is kept in; the others are inert. */
export function providersInUse(configuration: Configuration): Set<string> {
  return new Set([
    ...configuration.channels.map(({ storage }) => storage),
    configuration.session.storage,
    configuration.retained.storage,
    ...configuration.amqp === undefined ? [] : [configuration.amqp.storage],
    ...configuration.ingest === undefined ? [] : [configuration.ingest.storage],
  ]);
}
