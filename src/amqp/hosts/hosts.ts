import type { Log, LogFields } from "../../platform/log.ts";
import { Serial } from "../../platform/serial.ts";
import { bindingWrites } from "../declaring/bindings.ts";
import { noRoom } from "../declaring/common.ts";
import { DefinitionTable } from "../definitions/table.ts";
import { userFrom } from "../definitions/users.ts";
import { Exchange } from "../exchanges/exchange.ts";
import { ApiError, type Json, shortFrom } from "../management/json.ts";
import { granted } from "../management/messages.ts";
import type { AmqpQueue } from "../queues/queue.ts";
import { type AmqpRefusal, refuse, Reply } from "../reply.ts";
import { applyRights } from "../revocation.ts";
import {
  type HostOptions,
  type HostSettings,
  type OpenConnection,
  type StoredPart,
  VirtualHost,
} from "../virtual_host.ts";
import { splitName } from "./names.ts";
import { SharedState } from "./shared.ts";
import { userOf } from "../owner.ts";

/**
 * An empty virtual host counts as this many objects towards `broker.amqp.max_objects`: the host
 * itself and its `amq.` exchanges.
 */
const HOST_OBJECTS = 6;

/**
 * All virtual hosts of the broker. This class creates and deletes them, and stores their
 * definitions, such as policies. Each method that changes something throws an ApiError for a
 * refusal, and a StorageFailure if the database fails.
 */
export class VirtualHosts {
  /**
   * The default virtual host, which `broker.amqp.vhost` names. Only this host has access to MQTT
   * topics and to the configured job queues.
   */
  readonly default: VirtualHost;
  readonly shared: SharedState;
  /** The users that were imported from a RabbitMQ definitions file, with their password hashes. */
  readonly users = new DefinitionTable("user", userFrom);
  readonly #hosts = new Map<string, VirtualHost>();
  /** Runs the changes to hosts and definitions one at a time. */
  readonly #changes = new Serial();

  constructor(private readonly settings: HostSettings, private readonly options: HostOptions) {
    this.shared = new SharedState(options.provider.amqp(), options, () => this.objectCount);
    this.default = new VirtualHost(settings, options, this.shared, true);
    this.#hosts.set(settings.name, this.default);
    options.access.onReplaced(() => this.#hosts.forEach((host) => applyRights(host)));
  }

  get(name: string): VirtualHost | undefined {
    return this.#hosts.get(name);
  }

  all(): IteratorObject<VirtualHost> {
    return this.#hosts.values();
  }

  queues(): IteratorObject<AmqpQueue> {
    return this.all().flatMap(({ queues }) => queues.values());
  }

  connections(): IteratorObject<OpenConnection> {
    return this.all().flatMap(({ connections }) => connections.values());
  }

  /** Finds a queue by the name that is unique across all hosts, and returns it with its host. */
  findQueue(uniqueName: string): { host: VirtualHost; queue: AmqpQueue } | undefined {
    const [vhost, name] = splitName(uniqueName);
    const host = vhost === "" ? this.default : this.get(vhost);
    const queue = host?.queues.get(name);
    return queue && { host: host!, queue };
  }

  /** The number of objects in all hosts, which `broker.amqp.max_objects` limits. */
  get objectCount(): number {
    let count = this.users.size + (this.#hosts.size - 1) * HOST_OBJECTS;
    for (const host of this.#hosts.values()) count += host.objectCount;
    return count;
  }

  /** The approximate memory of all policies, permissions and users, in bytes. */
  get definitionBytes(): number {
    const tables = this.all().flatMap(({ definitions }) => definitions.tables);
    return tables.reduce((sum, { bytes }) => sum + bytes, this.users.bytes);
  }

  /** The memory of the rights that objects keep of the logins that made them, in bytes. */
  get carriedBytes(): number {
    if (!this.options.access.hasSources) return 0;
    return this.all().reduce((sum, host) => sum + host.carriedBytes, 0);
  }

  /** Returns the host that a client asks for in connection.open, or a refusal. */
  open(name: string, user: string): VirtualHost | AmqpRefusal {
    const host = this.get(name);
    if (host === undefined || host.deleted) {
      return refuse(Reply.NotAllowed, `vhost ${name} not found`);
    }
    const refusal = host.permissions.toOpen(user);
    const most = host.definitions.limit("max-connections");
    if (refusal !== undefined || host.connections.size < most) return refusal ?? host;
    return refuse(
      Reply.NotAllowed,
      `access to vhost '${name}' refused for user '${
        userOf(user)
      }': connection limit (${most}) is reached`,
    );
  }

  /**
   * Creates a virtual host in memory, without storing it. It is used at startup for hosts that are
   * already in storage.
   */
  restore(name: string): VirtualHost {
    const host = this.#build(name);
    this.#hosts.set(name, host);
    return host;
  }

  #build(name: string): VirtualHost {
    const settings = { ...this.settings, name, crossing: false };
    const log = withFields(this.options.log, { vhost: name });
    return new VirtualHost(settings, { ...this.options, log }, this.shared, false);
  }

  /**
   * Updates the settings of a virtual host, and creates the host if it does not exist.
   * @param changed a function that receives the current settings and returns the ones to change
   */
  put(name: string, changed: (current: Json) => Json): Promise<VirtualHost> {
    return this.#changes.run(async () => {
      const host = this.get(name) ?? this.#build(definedName(shortFrom(name, "vhost")));
      const { host: table, settings } = host.definitions;
      await this.#define(host, table, "", { ...settings, ...changed(settings) });
      this.#hosts.set(name, host);
      return host;
    });
  }

  /** Stores one definition of a virtual host, such as a policy, and applies it. */
  define(host: VirtualHost, table: DefinitionTable<unknown>, name: string, json: Json) {
    return this.#changes.run(() => this.#define(host, table, definedName(name), json));
  }

  async #define(host: VirtualHost, table: DefinitionTable<unknown>, name: string, json: Json) {
    if (host.deleted) throw new ApiError(404, "Not Found");
    const entry = table.parse(name, json);
    if (table.holds(entry)) return;
    if (table.get(name) === undefined) granted(noRoom(host));
    const definition = { vhost: host.storedName, kind: table.kind, name, value: entry.text };
    await host.save({ change: "define", definition });
    putInForce(host, table, name, () => table.set(entry));
  }

  /** Deletes one definition of a host. Returns false if the definition does not exist. */
  undefine(host: VirtualHost, table: DefinitionTable<unknown>, name: string): Promise<boolean> {
    return this.#changes.run(async () => {
      if (host.deleted || table.get(name) === undefined) return false;
      const definition = { vhost: host.storedName, kind: table.kind, name };
      await host.save({ change: "undefine", definition });
      putInForce(host, table, name, () => table.delete(name));
      return true;
    });
  }

  /** Deletes a virtual host with all its messages, and closes its connections. */
  delete(host: VirtualHost): Promise<void> {
    return this.#changes.run(async () => {
      if (host.isDefault) {
        throw new ApiError(400, "the virtual host that broker.amqp.vhost names cannot be deleted");
      }
      if (host.deleted) return;
      host.deleted = true;
      try {
        const refusal = refuse(Reply.ConnectionForced, `vhost '${host.name}' was deleted`);
        for (const connection of [...host.connections]) connection.raise(refusal, undefined);
        await host.inTurn(() => empty(host));
        // The permissions are deleted last, so that a crash leaves no queue without them.
        await host.save({ change: "delete-vhost", vhost: host.name });
      } catch (error) {
        host.deleted = false;
        throw error;
      }
      this.#hosts.delete(host.name);
      await host.deadLetters.stop();
    });
  }

  /** Stops all hosts and stores the pending acknowledgements. No connection may be open. */
  async stop(): Promise<void> {
    this.shared.alarm.stop();
    await this.#changes.ended();
    await Promise.all(this.all().map((host) => host.stop()));
  }
}

/**
 * Returns `name` if it is a valid name for a virtual host, a policy or a user.
 * @throws ApiError if it is empty or contains U+0000
 */
function definedName(name: string): string {
  if (name !== "" && !name.includes("\0")) return name;
  throw new ApiError(400, "a name must not be empty or contain the character U+0000");
}

/** Runs `change`, which sets or deletes the definition `name` in `table`, and applies the result. */
function putInForce(
  host: VirtualHost,
  table: DefinitionTable<unknown>,
  name: string,
  change: () => void,
): void {
  const { policies, operatorPolicies } = host.definitions;
  const changed = [policies, operatorPolicies].find((each) => each === table);
  const before = changed?.get(name);
  change();
  if (changed === undefined) return applyRights(host);
  // A policy affects only the names that its old or its new pattern matches.
  const versions = [before, changed.get(name)];
  host.applyPolicies((object) => versions.some((policy) => policy?.pattern.test(object)));
}

/** Deletes all queues, exchanges and bindings of a host, in memory and in storage. */
async function empty(host: VirtualHost): Promise<void> {
  const stored: StoredPart[] = [];
  // The deletion of a queue or an exchange does not remove a binding between two `amq.` exchanges.
  for (const binding of host.bindings()) {
    if (binding.destination instanceof Exchange) {
      stored.push(...bindingWrites(host, "unbind", binding));
    }
  }
  host.removeBindings(host.bindings(), stored);
  for (const queue of [...host.queues.values()]) host.removeQueue(queue, stored);
  for (const exchange of [...host.exchanges.values()]) {
    if (!exchange.name.startsWith("amq.")) host.removeExchange(exchange, stored);
  }
  for (const part of stored) await part();
}

/** Returns a log that adds `more` to the fields of every line. */
function withFields(log: Log, more: LogFields): Log {
  const at = (level: "debug" | "info" | "warn" | "error") => (msg: string, fields?: LogFields) =>
    log[level](msg, { ...fields, ...more });
  return {
    debug: at("debug"),
    info: at("info"),
    warn: at("warn"),
    error: at("error"),
    enabled: (level) => log.enabled(level),
  };
}
