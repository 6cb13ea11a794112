/**
 * Imports a RabbitMQ definitions file. An import adds and replaces entries, but deletes none. An
 * entry that saguin does not support is reported, and the import continues.
 */
import { AMQP_VERBS } from "../../auth/acl/file/document.ts";
import { Pace } from "../../platform/async/pace.ts";
import { bind } from "../declaring/bindings.ts";
import type { Asker } from "../declaring/common.ts";
import { declareExchange } from "../declaring/exchanges.ts";
import { declareQueue } from "../declaring/queues.ts";
import type { VirtualHosts } from "../hosts/hosts.ts";
import { ApiError, type Json, shortFrom, wordFrom } from "../management/json.ts";
import { granted } from "../management/messages.ts";
import { bindingKeys, exchangeRequest, queueRequest } from "../management/requests.ts";
import { QUEUE_ARGUMENTS } from "../queues/arguments.ts";
import type { VirtualHost } from "../virtual_host.ts";
import { textField } from "../wire/table.ts";
import { isObject } from "../../platform/json_object.ts";
import type { DefinitionsFile } from "./document.ts";
import { expressionFrom } from "./expressions.ts";
import { topicPermissionName } from "./host_definitions.ts";
import { idleKeys, matches, type Policy } from "./policies.ts";
import type { DefinitionTable } from "./table.ts";
import { ownerText } from "../owner.ts";

/** An entry of the definitions, or a part of an entry, that has no effect in saguin. */
interface NotCarried {
  readonly kind: string;
  readonly vhost: string | undefined;
  readonly name: string;
  readonly reason: string;
}

interface ImportOptions {
  /** The host to import into, if the file is the export of a single host. */
  readonly into?: VirtualHost;
  /** True if an AMQP listener needs a login, or there is an ACL file. */
  readonly loginsByFile: boolean;
}

type NoteLoss = (reason: string) => void;

/** The global parameters that only identify a RabbitMQ cluster. */
const CLUSTER_IDENTITY = [
  "internal_cluster_id",
  "cluster_name",
  "cluster_tags",
  "imported_definition_hash_value",
];

/**
 * Imports a RabbitMQ definitions file. Logs and returns the entries that have no effect in saguin.
 * @throws StorageFailure if the database fails
 * @throws ApiError if the broker has no room for an entry. The entries before it stay imported.
 */
export async function importDefinitions(
  hosts: VirtualHosts,
  definitions: DefinitionsFile,
  options: ImportOptions,
): Promise<readonly NotCarried[]> {
  const run = new Import(hosts, definitions, options);
  await run.all();
  const { log } = hosts.default;
  for (const { kind, vhost, name, reason } of run.notCarried) {
    log.warn("an AMQP definition was not carried over", { kind, vhost, name, reason });
  }
  log.info("imported AMQP definitions", { not_carried_over: run.notCarried.length });
  return run.notCarried;
}

class Import {
  readonly notCarried: NotCarried[] = [];
  readonly #pace: Pace;
  readonly #restricted = new Set<unknown>();
  /** The topic permissions of the file that could not be stored. */
  readonly #lostTopicPermissions = new Set<Json>();

  constructor(
    private readonly hosts: VirtualHosts,
    private readonly file: DefinitionsFile,
    private readonly options: ImportOptions,
  ) {
    this.#pace = new Pace(hosts.default.clock);
  }

  /** Permissions come before queues, so that an interrupted import leaves no queue unprotected. */
  async all(): Promise<void> {
    const { file } = this;
    if (this.options.into === undefined) await this.#access();
    else {
      for (const list of ["users", "vhosts", "permissions", "topic_permissions"] as const) {
        if (file[list].length === 0) continue;
        throw new ApiError(400, `these definitions have ${list}; import them at /api/definitions`);
      }
    }
    await this.#each(
      "key",
      file.unknownKeys.map((name) => ({ name })),
      (_, note) => note("saguin does not know this key"),
    );
    await this.#each("global_parameter", file.global_parameters, ({ name }, note) => {
      if (!CLUSTER_IDENTITY.includes(String(name))) note("saguin has no global parameters");
    });
    const isPolicy = ({ component }: Json) => component === "operator_policy";
    await this.#each(
      "parameter",
      file.parameters.filter((each) => !isPolicy(each)),
      this.#parameter,
    );
    const operatorPolicies = file.parameters.filter(isPolicy)
      .map(({ vhost, name, value }) => ({ ...objectOf(value), vhost, name }));
    await this.#policies("operator_policy", operatorPolicies, "operatorPolicies");
    await this.#policies("policy", file.policies, "policies");
    await this.#each("exchange", file.exchanges, this.#exchange);
    await this.#each("queue", file.queues, this.#queue);
    await this.#each("binding", file.bindings, this.#binding);
  }

  async #access(): Promise<void> {
    const { file, hosts } = this;
    const permissions = [...file.permissions, ...file.topic_permissions];
    // In RabbitMQ, a host in which no user has a permission is closed to all users.
    if (file.users.length + permissions.length > 0) {
      const { vhosts, queues, exchanges, bindings } = file;
      for (const entry of [...permissions, ...queues, ...exchanges, ...bindings]) {
        this.#restricted.add(this.#hostName(entry));
      }
      for (const { name } of vhosts) this.#restricted.add(name);
    }
    // An export of saguin says for each host whether it is restricted.
    for (const { name, restricted } of file.vhosts) {
      if (restricted === true) this.#restricted.add(name);
      if (restricted === false) this.#restricted.delete(name);
    }
    await this.#each("vhost", file.vhosts, this.#vhost);
    await this.#each("user", file.users, this.#user);
    await this.#each("topic_permission", file.topic_permissions, this.#topicPermission);
    await this.#each("permission", file.permissions, this.#permission);
    // An existing host is restricted only now, so that its permitted users stay connected.
    for (const { name } of [...hosts.all()]) {
      if (this.#restricted.has(name)) await hosts.put(name, () => ({ restricted: true }));
    }
  }

  /** If an entry is refused, the reason is recorded and the import continues. */
  async #each(
    kind: string,
    entries: readonly Json[],
    step: (this: Import, entry: Json, note: NoteLoss) => Promise<unknown> | void,
  ): Promise<void> {
    for (const entry of entries) {
      await this.#pace.yieldIfDue();
      const name = kind === "binding"
        ? `${entry.source} to ${entry.destination}`
        : String(entry.name ?? entry.user ?? "");
      const vhost = this.options.into?.name ?? entry.vhost?.toString();
      const note = (reason: string) => void this.notCarried.push({ kind, vhost, name, reason });
      try {
        await step.call(this, entry, note);
      } catch (error) {
        if (!(error instanceof ApiError) || error.status >= 500) throw error;
        note(error.message);
      }
    }
  }

  #hostName({ vhost }: Json): unknown {
    return this.options.into?.name ?? vhost ?? this.hosts.default.name;
  }

  #host(entry: Json): VirtualHost {
    const name = shortFrom(this.#hostName(entry), "vhost");
    const host = this.hosts.get(name);
    if (host === undefined) {
      throw new ApiError(400, `there is no vhost '${name}'; list it under vhosts`);
    }
    return host;
  }

  async #vhost(entry: Json, note: NoteLoss): Promise<void> {
    const name = shortFrom(entry.name, "name");
    const { description, tags, default_queue_type, limits } = {
      ...entry,
      ...objectOf(entry.metadata),
    };
    const settings: Json = { description, tags, default_queue_type };
    if (default_queue_type === "stream") {
      note("saguin has no streams, so the default queue type is classic");
      settings.default_queue_type = "classic";
    }
    if (Object.keys(objectOf(limits)).length > 0) settings.limits = objectOf(limits);
    if (this.hosts.get(name) === undefined) settings.restricted = this.#restricted.has(name);
    const given = Object.entries(settings).filter(([, value]) =>
      (value ?? undefined) !== undefined
    );
    await this.hosts.put(name, () => Object.fromEntries(given));
  }

  async #user(entry: Json, note: NoteLoss): Promise<void> {
    const { hosts } = this;
    await hosts.define(hosts.default, hosts.users, shortFrom(entry.name, "name"), entry);
    if (this.options.loginsByFile) {
      note(
        "the password does not count where a listener needs a login or an ACL file is in use; add the user with saguin --passwd",
      );
    }
    if (String(entry.tags ?? "") !== "") {
      note("tags have no effect; operators are in broker.operations.password_file");
    }
    if (Object.keys(objectOf(entry.limits)).length > 0) note("saguin has no limits for a user");
  }

  async #permission(entry: Json, note: NoteLoss): Promise<void> {
    const host = this.#host(entry);
    const { permissions } = host.definitions;
    const user = shortFrom(entry.user, "user");
    const json: Json = {};
    for (const verb of AMQP_VERBS) {
      try {
        expressionFrom(json[verb] = entry[verb], verb);
      } catch (error) {
        if (!(error instanceof ApiError)) throw error;
        note(`${error.message}, so the permission does not grant ${verb}`);
        json[verb] = "";
      }
    }
    try {
      const limits = (lost: Json) => lost.user === user && this.#hostName(lost) === host.name;
      if (this.#lostTopicPermissions.values().some(limits)) {
        throw new ApiError(400, "a topic permission that limits this permission was refused");
      }
      await this.hosts.define(host, permissions, user, json);
    } catch (error) {
      // An earlier permission could grant more than the new one, which was refused.
      await this.hosts.undefine(host, permissions, user);
      throw error;
    }
  }

  async #topicPermission(entry: Json, note: NoteLoss): Promise<void> {
    this.#lostTopicPermissions.add(entry);
    const host = this.#host(entry);
    const { topicPermissions: table } = host.definitions;
    const exchange = shortFrom(entry.exchange, "exchange");
    const name = topicPermissionName(shortFrom(entry.user, "user"), exchange);
    await this.hosts.define(host, table, name, entry);
    this.#lostTopicPermissions.delete(entry);
    for (const verb of table.get(name) ?? []) {
      note(
        `saguin cannot limit ${verb} to some routing keys, so the user may not ${verb} exchange '${exchange}' at all`,
      );
    }
  }

  async #parameter(entry: Json, note: NoteLoss): Promise<void> {
    if (entry.component !== "vhost-limits") {
      return note(`saguin has no parameters of the component '${entry.component}'`);
    }
    await this.hosts.put(this.#host(entry).name, () => ({ limits: objectOf(entry.value) }));
  }

  #policies(kind: string, entries: readonly Json[], tableName: "policies" | "operatorPolicies") {
    // The highest priority comes first, or a weaker policy could drop messages for a moment.
    const rank = ({ priority }: Json) => Number(priority) || 0;
    return this.#each(kind, entries.toSorted((a, b) => rank(b) - rank(a)), async (entry, note) => {
      const host = this.#host(entry);
      const table: DefinitionTable<Policy> = host.definitions[tableName];
      const name = shortFrom(entry.name, "name");
      await this.hosts.define(host, table, name, entry);
      const policy = table.get(name);
      if (policy === undefined) return;
      for (const key of idleKeys(policy)) note(`the key '${key}' has no effect in saguin`);
      for (const channel of host.jobQueues.keys()) {
        if (!matches(policy, "classic_queues", channel)) continue;
        note(`'${channel}' is a queue channel, which only the configuration file can change`);
      }
    });
  }

  async #exchange(entry: Json): Promise<void> {
    const name = shortFrom(entry.name, "name");
    // Older exports list the default exchange, which always exists.
    if (name === "") return;
    granted(await declareExchange(this.#host(entry), exchangeRequest(name, entry), askerOf(entry)));
  }

  async #queue(entry: Json, note: NoteLoss): Promise<void> {
    const request = queueRequest(shortFrom(entry.name, "name"), entry);
    if (request.queue === "") return note("the queue has no name");
    const args = new Map(request.arguments);
    // RabbitMQ exports a missing type as the text "undefined".
    const type = objectOf(entry.arguments)["x-queue-type"] ?? entry.type;
    if (typeof type === "string") {
      args.set("x-queue-type", textField(type === "undefined" ? "classic" : type));
    }
    granted(await declareQueue(this.#host(entry), { ...request, arguments: args }, askerOf(entry)));
    for (const name of args.keys()) {
      if (name.startsWith("x-") && !QUEUE_ARGUMENTS.includes(name)) {
        note(`the argument '${name}' has no effect in saguin`);
      }
    }
  }

  async #binding(entry: Json): Promise<void> {
    const type = wordFrom(entry.destination_type, "destination_type", ["queue", "exchange"]);
    const request = {
      source: shortFrom(entry.source, "source"),
      kind: type === "queue" ? "queue" : "exchange",
      destination: shortFrom(entry.destination, "destination"),
      ...bindingKeys(entry),
    } as const;
    granted(await bind(this.#host(entry), request, askerOf(entry)));
  }
}

/**
 * saguin adds `owner` to its exports. Without it the user is null, which stands for the operator.
 * `owner_login` holds the rights of an owner that a login source admitted.
 */
function askerOf({ owner, owner_login: login }: Json): Asker {
  const user = owner === undefined ? null : ownerText(shortFrom(owner, "owner"), objectOf(login));
  return { user, keepsOwners: true };
}

/** RabbitMQ writes some objects as lists of pairs, or as empty lists. */
function objectOf(value: unknown): Json {
  if (Array.isArray(value)) return Object.fromEntries(value.filter(Array.isArray));
  return isObject(value) ? value : {};
}
