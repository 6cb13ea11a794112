import type { AckDrain } from "../broker/drain.ts";
import { endsWithin } from "../platform/async/waiting.ts";
import { type Addition, Turns } from "./declaring/turns.ts";
import type { AccessControl } from "../auth/acl/access.ts";
import type { Routes } from "../broker/routes.ts";
import type { Clock } from "../platform/time/clock.ts";
import type { Ids } from "../platform/ids.ts";
import { errorText, type Log } from "../platform/log/log.ts";
import type { Timers } from "../platform/time/timers.ts";
import type { AmqpChange, AmqpStore } from "../storage/contract/amqp.ts";
import type { Provider } from "../storage/contract.ts";
import { allFlushed } from "../storage/contract/flushes.ts";
import type { Alarm } from "./alarm.ts";
import type { TuneOffer } from "./connection/tuning.ts";
import { ResponseTopics } from "./crossing/response_topics.ts";
import type { AmqpCounters } from "./counters.ts";
import {
  type Binding,
  type BindingDestination,
  CROSSING_EXCHANGE,
  Exchange,
  type ExchangeOptions,
} from "./exchanges/exchange.ts";
import { type FormerBinding, FormerBindings, isOnTopics } from "./former_bindings.ts";
import { AmqpPermissions, REPLY_PREFIX } from "./permissions.ts";
import { DeadLetters } from "./publishing/dead_letters.ts";
import type { JobQueue } from "./queues/job_queue.ts";
import { AmqpQueue, type QueueHost, type QueueOptions } from "./queues/queue.ts";
import type { Residence } from "./queues/residence.ts";
import type { ObjectKind } from "./reply.ts";
import type { Removals } from "./queues/removals.ts";
import type { ConsumerSource } from "./queues/source.ts";
import { EMPTY_TABLE, type FieldTable, textOf } from "./wire/table.ts";
import { HostDefinitions } from "./definitions/host_definitions.ts";
import {
  ALTERNATE_EXCHANGE,
  type AppliedPolicies,
  effectiveArguments,
} from "./definitions/policies.ts";
import { prefixOf, withPrefix } from "./hosts/names.ts";
import type { SharedState } from "./hosts/shared.ts";
import type { Deliveries } from "./channel/deliveries.ts";
import type { Refusals } from "./refusals.ts";
import type { MeasuredConnection } from "./memory_use.ts";
import { carriedLength } from "./owner.ts";

/** How long a reply waits for the outcomes of other clients' jobs, which only make its counts exact. */
const OTHERS_JOBS_MS = 500;

/** A direct reply-to address must be hard to guess, because anyone who knows it may send to it. */
const REPLY_TOKEN_BYTES = 16;

/** They are durable, but they are created at each start instead of being stored. */
const PREDECLARED = [
  ["amq.direct", "direct"],
  ["amq.fanout", "fanout"],
  [CROSSING_EXCHANGE, "topic"],
  ["amq.headers", "headers"],
  ["amq.match", "headers"],
] as const;

export interface HostSettings {
  readonly name: string;
  readonly maxReady: number;
  readonly maxReadyBytes: number | undefined;
  readonly crossing: boolean;
  readonly whenFull: "refuse" | "always_refuse" | "skip";
  readonly dottedLevels: "check" | "route";
  readonly requeueCountsAttempt: boolean;
  readonly closeWhenSessionsFull: boolean;
  readonly transientQos: number;
  readonly maxObjects: number;
}

export interface HostOptions {
  readonly provider: Provider;
  readonly timers: Timers;
  readonly log: Log;
  readonly ids: Ids;
  readonly clock: Clock;
  readonly access: AccessControl;
  readonly routes: Routes;
  readonly drain: AckDrain;
  readonly refusals: Refusals;
}

export interface OpenConnection extends MeasuredConnection {
  readonly address: string;
  /** The login as an owner's text (see `owner.ts`). It is empty for an anonymous client. */
  readonly user: string;
  readonly claimedUser: string;
  readonly channels: {
    readonly size: number;
    all(): readonly { readonly number: number; readonly deliveries: Deliveries }[];
  };
  readonly agreed: TuneOffer;
  readonly clientProperties: FieldTable;
  /** True while a publish waits because of storage, memory or a rate limit. */
  readonly blocked: boolean;
}

/** One write of a change to queues, exchanges or bindings. These run one at a time, in order. */
export type StoredPart = () => Promise<void>;

/**
 * One virtual host, which holds the exchanges, queues and bindings in memory.
 * `declaring/` handles declarations, and `publishing/` handles incoming messages.
 */
export class VirtualHost implements QueueHost {
  readonly name: string;
  readonly clock: Clock;
  readonly permissions: AmqpPermissions;
  readonly deadLetters: DeadLetters = new DeadLetters(this);
  readonly formerBindings: FormerBindings = new FormerBindings(this);
  readonly provider: Provider;
  readonly store: AmqpStore;
  readonly timers: Timers;
  readonly log: Log;
  readonly ids: Ids;
  readonly removals: Removals;
  readonly residence: Residence;
  readonly alarm: Alarm;
  readonly refusals: Refusals;
  readonly counters: AmqpCounters;
  readonly definitions = new HostDefinitions();
  readonly prefix: string;
  /** True once an operator has begun to delete the host. */
  deleted = false;
  readonly responseTopics = new ResponseTopics();
  readonly connections = new Set<OpenConnection>();
  readonly exchanges = new Map<string, Exchange>();
  readonly queues = new Map<string, AmqpQueue>();
  /** The `queue` channels. If an AMQP queue has the same name, consumers get the job queue. */
  readonly jobQueues = new Map<string, JobQueue>();
  /** The reason why each binding is suspended. */
  readonly suspendedBindings = new Map<Binding, string>();
  /** The queues for direct reply-to. Clients can publish to them, but not bind, purge or delete. */
  readonly #replies = new Map<string, AmqpQueue>();
  /** The bindings that lead to each queue and exchange. */
  readonly #bound = new Map<BindingDestination, Set<Binding>>();
  /** The exclusive queues of each connection. */
  readonly #owned = new Map<object, Set<AmqpQueue>>();
  #bindingCount = 0;
  readonly #changes = new Turns(() =>
    Math.min(
      this.settings.maxObjects - this.shared.countObjects(),
      this.definitions.limit("max-queues") - this.queues.size,
    )
  );
  /** Resolves when the writes of `runLater` have been tried. */
  laterWrites: Promise<unknown> | undefined;
  #due = new Set<{ pump(): void }>();

  constructor(
    readonly settings: HostSettings,
    options: HostOptions,
    readonly shared: SharedState,
    /** True for the host that `broker.amqp.vhost` names. Only this host is connected to MQTT. */
    readonly isDefault: boolean,
  ) {
    this.name = settings.name;
    this.prefix = isDefault ? "" : prefixOf(this.name);
    this.clock = options.clock;
    this.permissions = new AmqpPermissions(this, options.access, options.routes);
    this.provider = options.provider;
    this.store = options.provider.amqp();
    this.timers = options.timers;
    this.log = options.log;
    this.ids = options.ids;
    this.refusals = options.refusals;
    this.alarm = shared.alarm;
    this.removals = shared.removals;
    this.residence = shared.residence;
    this.counters = shared.counters;
    for (const [name, type] of PREDECLARED) {
      const flags = { durable: true, autoDelete: false, internal: false };
      this.addExchange(name, { ...flags, type, args: EMPTY_TABLE, declaredBy: null });
    }
  }

  /** The default host is stored under the empty name, because the configuration gives its name. */
  get storedName(): string {
    return this.isDefault ? "" : this.name;
  }

  /** @throws StorageFailure */
  async save(change: AmqpChange): Promise<void> {
    await this.store.change(withPrefix(this.prefix, change));
    const deletes = change.change === "delete-queue" || change.change === "delete-exchange";
    if (deletes) this.provider.flushes?.wrote(this);
  }

  /** Waits for the flush of every stored change. */
  flushed(): Promise<void> | undefined {
    return this.store.flushed("changes");
  }

  /** Notes a stored change of an object or of a binding to it. */
  saved(object: BindingDestination): void {
    this.provider.flushes?.wrote(object);
  }

  /** Waits for the flush of what `saved` has noted about this object, or about deletions if it is gone. */
  flushedAbout(kind: ObjectKind, name: string): Promise<void> | undefined {
    const { flushes } = this.provider;
    if (flushes === undefined) return undefined;
    const object = (kind === "queue" ? this.queues : this.exchanges).get(name);
    const isStored = object instanceof Exchange ? object.durable : object?.stored;
    return isStored === false ? undefined : flushes.of(object ?? this);
  }

  get objectCount(): number {
    return this.queues.size + this.exchanges.size - PREDECLARED.length + this.#bindingCount +
      this.definitions.size;
  }

  source(name: string): ConsumerSource | undefined {
    return this.jobQueues.get(name) ?? this.queues.get(name);
  }

  /** Returns the queue that the default exchange routes this key to. */
  addressed(key: string): AmqpQueue | undefined {
    return this.queues.get(key) ?? this.#replies.get(key);
  }

  sources(): ConsumerSource[] {
    return [...this.queues.values(), ...this.jobQueues.values()];
  }

  *bindings(): Iterable<Binding> {
    for (const exchange of this.exchanges.values()) yield* exchange.bindings();
  }

  /** Yields the bindings that lead here, directly or through exchanges, back to `amq.topic`. */
  *bindingsBefore(last: BindingDestination): Generator<Binding> {
    const reached = new Set([last]);
    for (const destination of reached) {
      for (const binding of this.#bound.get(destination) ?? []) {
        yield binding;
        if (!isOnTopics(binding)) reached.add(binding.exchange);
      }
    }
  }

  /** Yields the bindings on `amq.topic` that lead to a queue, and the `former` ones if asked. */
  *topicBindingsBefore(name: string, former: boolean): Iterable<Omit<FormerBinding, "upTo">> {
    const queue = this.queues.get(name);
    if (queue === undefined) return;
    yield* this.bindingsBefore(queue).filter(isOnTopics);
    if (former) yield* this.formerBindings.of(queue);
  }

  get carriedBytes(): number {
    let bytes = 0;
    for (const { declaredBy } of this.queues.values()) bytes += carriedLength(declaredBy);
    for (const { declaredBy } of this.exchanges.values()) bytes += carriedLength(declaredBy);
    for (const { boundBy } of this.bindings()) bytes += carriedLength(boundBy);
    return bytes;
  }

  /** All queues of all hosts share one sequence. */
  nextSeq(): number {
    return ++this.shared.lastSeq;
  }

  nextQueueId(): number {
    return ++this.shared.lastQueueId;
  }

  // ------------------------------------------------------------------------------- turns of the loop

  schedule(queue: { pump(): void }): void {
    this.#due.add(queue);
    if (this.#due.size > 1) return;
    queueMicrotask(() => {
      const due = this.#due;
      this.#due = new Set();
      for (const each of due) each.pump();
    });
  }

  inTurn<T>(change: () => T | Promise<T>): Promise<T> {
    return this.#changes.run(change);
  }

  addInTurn<T>(addition: Addition<T>): Promise<T> {
    return this.#changes.add(addition);
  }

  changed(): Promise<unknown> {
    return this.#changes.ended();
  }

  // ------------------------------------------------------------------------------------------ objects

  addExchange(name: string, options: ExchangeOptions): void {
    const exchange = new Exchange(name, options);
    this.#applyToExchange(exchange);
    this.exchanges.set(name, exchange);
  }

  addQueue(name: string, options: QueueOptions): AmqpQueue {
    const queue = new AmqpQueue(name, options, this);
    this.#applyToQueue(queue);
    this.queues.set(name, queue);
    const { owner } = options;
    if (owner !== undefined) {
      this.#owned.getOrInsert(owner, new Set()).add(queue);
    }
    return queue;
  }

  policiesOf({ name, policy }: AmqpQueue): AppliedPolicies {
    return this.definitions.policiesOf(policy.quorum ? "quorum_queues" : "classic_queues", name);
  }

  /** `affects` selects the queues and exchanges by name. Each is tested against all policies. */
  applyPolicies(affects: (name: string) => boolean = () => true): void {
    for (const exchange of this.exchanges.values()) {
      if (affects(exchange.name)) this.#applyToExchange(exchange);
    }
    const changed = [...this.queues.values()].filter((queue) =>
      affects(queue.name) && this.#applyToQueue(queue)
    );
    // A lower length limit drops messages at once.
    for (const queue of changed) queue.start();
  }

  /** Returns true if this changed the queue's settings. */
  #applyToQueue(queue: AmqpQueue): boolean {
    const applied = this.policiesOf(queue);
    const matched = (applied.policy ?? applied.operatorPolicy) !== undefined;
    return queue.configure(matched ? effectiveArguments(queue.args, applied) : queue.args);
  }

  #applyToExchange(exchange: Exchange): void {
    const { policy } = this.definitions.policiesOf("exchanges", exchange.name);
    const own = exchange.args.get(ALTERNATE_EXCHANGE);
    exchange.alternate = textOf(own ?? policy?.value.definition.get(ALTERNATE_EXCHANGE));
  }

  /** The queue is deleted when its consumer is cancelled. */
  addReplyQueue(): AmqpQueue {
    const name = REPLY_PREFIX + this.ids.token(REPLY_TOKEN_BYTES);
    const options = { id: 0, durable: false, autoDelete: true, owner: undefined, declaredBy: null };
    const queue = new AmqpQueue(name, { ...options, args: EMPTY_TABLE }, this);
    this.#replies.set(name, queue);
    return queue;
  }

  addBinding(binding: Binding): void {
    const { exchange, destination } = binding;
    exchange.bind(binding);
    this.#bindingCount++;
    this.#bound.set(destination, (this.#bound.get(destination) ?? new Set<Binding>()).add(binding));
  }

  /**
   * Removes the bindings in `first`, and each auto-delete exchange that loses its last outgoing
   * binding, with the bindings that route to it. `stored` collects the storage writes, which the
   * caller must run.
   */
  removeBindings(first: Iterable<Binding>, stored: StoredPart[]): void {
    // The set grows during the loop, because a chain of exchanges may be too long for recursion.
    const bindings = new Set(first);
    for (const binding of bindings) {
      const { exchange, destination } = binding;
      stored.unshift(...this.formerBindings.retire(binding));
      exchange.unbind(binding);
      this.#bindingCount--;
      this.suspendedBindings.delete(binding);
      const bound = this.#bound.get(destination)!;
      if (bound.delete(binding) && bound.size === 0) this.#bound.delete(destination);
      if (!exchange.autoDelete || exchange.bindingCount > 0 || exchange.deleted) continue;
      for (const next of this.#forgetExchange(exchange, stored)) bindings.add(next);
    }
  }

  removeExchange(exchange: Exchange, stored: StoredPart[]): void {
    this.removeBindings(this.#forgetExchange(exchange, stored), stored);
  }

  /** Returns the exchange's incoming and outgoing bindings, which the caller removes. */
  #forgetExchange(exchange: Exchange, stored: StoredPart[]): Binding[] {
    const { name } = exchange;
    exchange.deleted = true;
    this.exchanges.delete(name);
    stored.push(async () => {
      // A declaration that ran before this write may have stored a new exchange with the same name.
      if (!exchange.durable || this.exchanges.get(name)?.durable) return;
      await this.save({ change: "delete-exchange", name });
    });
    return [...exchange.bindings(), ...this.#bound.get(exchange) ?? []];
  }

  /** Returns the number of messages that were ready. */
  removeQueue(queue: AmqpQueue, stored: StoredPart[]): number {
    if (this.queues.get(queue.name) !== queue) return 0;
    this.queues.delete(queue.name);
    if (queue.owner !== undefined) this.#owned.get(queue.owner)?.delete(queue);
    const count = queue.delete();
    this.removeBindings(this.#bound.get(queue) ?? [], stored);
    if (queue.stored) stored.push(() => this.#deleteStored(queue));
    else this.counters.droppedByGone += queue.dropped;
    return count;
  }

  /** A long queue is deleted in many small transactions, so that publishes can run in between. */
  async #deleteStored(queue: AmqpQueue): Promise<void> {
    const { id } = queue;
    // Pending dead letters still need their rows.
    await this.deadLetters.of(queue);
    while (await this.store.clear(id));
    await this.save({ change: "delete-queue", id });
  }

  unused(queue: AmqpQueue): void {
    if (this.#replies.delete(queue.name)) return void queue.delete();
    const stored: StoredPart[] = [];
    this.removeQueue(queue, stored);
    this.runLater(stored);
  }

  /** Runs storage writes for which no client waits. */
  runLater(stored: readonly StoredPart[]): void {
    for (const part of stored) {
      this.laterWrites = this.inTurn(part).catch((error) =>
        this.log.error("cannot delete an AMQP object in its store; it returns at the next start", {
          error: errorText(error),
        })
      );
    }
  }

  removeQueuesOf(owner: object): void {
    const stored: StoredPart[] = [];
    for (const queue of this.#owned.get(owner) ?? []) this.removeQueue(queue, stored);
    this.#owned.delete(owner);
    this.runLater(stored);
  }

  /**
   * Waits until earlier acks, nacks and rejects are stored, with their dead letters and including
   * those of jobs. Returns undefined if there is nothing to wait for. `count` is a value of
   * `removals.added`. Rejects with a StorageFailure.
   */
  settledBy(
    { mayHaveSettled }: { readonly mayHaveSettled: boolean },
    count = this.removals.added,
  ): Promise<unknown> | undefined {
    const jobs = allFlushed(Array.from(this.jobQueues.values(), ({ settling }) => settling));
    const deadLetters = this.deadLetters.caused();
    if (mayHaveSettled) return allFlushed([this.removals.gone(count), jobs, ...deadLetters]);
    const waitsForJobs = jobs !== undefined && !this.provider.isLockedOut;
    const counted = waitsForJobs ? endsWithin(jobs, OTHERS_JOBS_MS, this.timers) : undefined;
    return allFlushed([counted, ...deadLetters]);
  }

  /** Resolves once all settlements so far are stored. Rejects with a StorageFailure. */
  async everythingSettled(): Promise<void> {
    await this.settledBy({ mayHaveSettled: true });
  }

  /** Stores the pending acknowledgements. All connections must be closed first. */
  async stop(): Promise<void> {
    await this.changed();
    await Promise.all(this.deadLetters.caused());
    await this.deadLetters.stop();
    for (const queue of this.queues.values()) queue.stop();
    await this.everythingSettled();
  }
}
