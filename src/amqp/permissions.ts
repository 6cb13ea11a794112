import type { AccessControl } from "../auth/acl/access.ts";
import { type AmqpGrant, isTopicGrant } from "../auth/acl/amqp_rules.ts";
import type { ClientRules } from "../auth/acl/client_rules.ts";
import type { AmqpVerb } from "../auth/acl/file/document.ts";
import { limitsTopics } from "../auth/rights.ts";
import type { Routes } from "../broker/routes.ts";
import { QUEUE_FORM } from "../topics/queue_filter.ts";
import type { HostDefinitions } from "./definitions/host_definitions.ts";
import { DottedLevels } from "./crossing/dotted_levels.ts";
import { filterOf, isTopic, topicOf } from "./crossing/names.ts";
import {
  type Binding,
  CROSSING_EXCHANGE,
  DEFAULT_EXCHANGE,
  Exchange,
} from "./exchanges/exchange.ts";
import { type Author, RouteGuard } from "./exchanges/route_guard.ts";
import { type AmqpMessage, bodyBytes } from "./message.ts";
import { type AmqpRefusal, type ObjectKind, placeOf, refuse, Reply } from "./reply.ts";
import { DIRECT_REPLY } from "./wire/properties.ts";
import { isOwn, loginOf, userOf } from "./owner.ts";

export const GENERATED_PREFIX = "amq.gen-";
export const REPLY_PREFIX = `${DIRECT_REPLY}.`;

/** The default exchange in ACL rules and URL paths, where an empty name is not possible. */
export const DEFAULT_EXCHANGE_ALIAS = "amq.default";

const KNOWN_LOGINS = 16_384;
/** The limit for the total length of the cached owners' texts. */
const KNOWN_LENGTH = 2 * 1024 * 1024;

/** A generated name cannot be guessed, so any user who knows it may send messages to it. */
export function isServerNamed(name: string): boolean {
  return name.startsWith(GENERATED_PREFIX) || name.startsWith(REPLY_PREFIX);
}

type DeclaredObjects = ReadonlyMap<string, { readonly declaredBy: string | null }>;

interface UserRules {
  readonly rules: ClientRules;
  readonly may: AmqpGrant;
  /** The user may open the virtual host. */
  readonly opens: boolean;
  /** False if no rule lets the user publish to any topic. */
  readonly writes: boolean;
}

interface Objects {
  readonly name: string;
  readonly isDefault: boolean;
  readonly definitions: HostDefinitions;
  readonly settings: {
    readonly name: string;
    readonly crossing: boolean;
    readonly dottedLevels: "check" | "route";
  };
  readonly queues: DeclaredObjects;
  readonly exchanges: DeclaredObjects;
  readonly jobQueues: ReadonlyMap<string, unknown>;
  topicBindingsBefore(
    queue: string,
    former: boolean,
  ): Iterable<Pick<Binding, "routingKey" | "boundBy">>;
}

/**
 * Checks a user's permissions on the queues and exchanges of one virtual host. The checks use the
 * ACL file and, in a restricted host, the host's stored permissions. Each method whose name
 * begins with `to` returns a refusal, or undefined if the action is allowed. A `user` of null, as
 * for an operator, may do everything. Any other `user` is an owner's text, as `owner.ts` describes.
 */
export class AmqpPermissions {
  readonly dottedLevels = new DottedLevels();
  readonly #logins = new Map<string, UserRules | null>();
  #knownLength = 0;
  #restricted = false;

  constructor(
    private readonly objects: Objects,
    private readonly access: AccessControl,
    private readonly routes: Routes,
  ) {}

  /** Call it after the ACL file or a stored permission has changed. */
  refresh(): void {
    this.#forget();
    this.#restricted = this.objects.definitions.settings.restricted;
  }

  /** True if only a deny rule keeps an MQTT topic from the bindings that its dots match. */
  get routesByDots(): boolean {
    return this.objects.settings.dottedLevels === "route";
  }

  get hasAclFile(): boolean {
    return this.access.acl !== undefined;
  }

  get hasSources(): boolean {
    return this.access.hasSources;
  }

  /** True if there is an ACL file, or a login source whose logins can carry rules of their own. */
  get limitsAnybody(): boolean {
    return this.access.acl !== undefined || this.access.hasSources;
  }

  /**
   * Whether a deny rule for reading an MQTT topic can exist. Such a rule also applies to dead
   * letters, which must not reach a queue that the denied user has bound.
   */
  get deniesSomeReading(): boolean {
    return this.objects.settings.crossing &&
      (this.access.hasSources || (this.access.acl?.amqp.deniesSomeReading ?? false));
  }

  #login(owner: string | null): UserRules | undefined {
    if (!this.limitsAnybody || owner === null) return undefined;
    let login = this.#logins.get(owner);
    if (login === undefined) {
      if (this.#logins.size >= KNOWN_LOGINS || this.#knownLength >= KNOWN_LENGTH) this.#forget();
      this.#logins.set(owner, login = this.#compile(owner) ?? null);
      this.#knownLength += owner.length;
    }
    return login ?? undefined;
  }

  #forget(): void {
    this.#logins.clear();
    this.#knownLength = 0;
  }

  /** Returns undefined if nothing limits it. */
  #compile(owner: string): UserRules | undefined {
    const { access, objects } = this;
    const { acl } = access;
    const user = userOf(owner);
    const carried = loginOf(owner);
    const rights = carried && access.rightsOf(user, carried);
    if (rights?.superuser || (acl === undefined && rights === undefined)) return undefined;
    const rules = access.rules(user, undefined, undefined, carried);
    const hasTopicRules = rights !== undefined && limitsTopics(rights);
    if (acl === undefined) {
      // Another user's queue could hold the very topics that the login's rules deny.
      const may: AmqpGrant = (_verb, _name, own) => own && rules.mayConnectAmqp;
      return { rules, may, opens: objects.isDefault, writes: hasTopicRules };
    }
    const entry = rights?.roles ? { roles: acl.rolesNamed(rights.roles) } : acl.entry(user);
    const ruled = acl.amqp.opens(entry, user, objects);
    // Outside the default host, the stored permissions alone decide for a user without a rule.
    const delegated = !ruled && this.#restricted && !objects.isDefault && entry !== undefined;
    const may = delegated ? () => true : acl.amqp.grant(entry, user, objects);
    const writes = hasTopicRules ||
      entry !== undefined &&
        entry.roles.some(({ rules }) =>
          rules.some((rule) => isTopicGrant(rule) && rule.verbs.includes("write"))
        );
    return { rules, may, opens: ruled || delegated, writes };
  }

  /** Returns the user's rules for MQTT topics, or undefined if nothing limits the user. */
  rulesOf(user: string | null): ClientRules | undefined {
    return this.#login(user)?.rules;
  }

  toOpen(user: string): AmqpRefusal | undefined {
    const { name, definitions } = this.objects;
    const why = this.#restricted && definitions.permissions.get(userOf(user)) === undefined
      ? "the user has no permission in this vhost"
      : this.#login(user)?.opens === false && "no amqp rule names this vhost";
    return why
      ? refuse(
        Reply.NotAllowed,
        `access to vhost '${name}' refused for user '${userOf(user)}': ${why}`,
      )
      : undefined;
  }

  /** Checks only the stored RabbitMQ permissions, which only a `restricted` host enforces. */
  byStored(
    user: string | null,
    verb: AmqpVerb,
    kind: ObjectKind,
    name: string,
  ): AmqpRefusal | undefined {
    if (!this.#restricted || user === null) return undefined;
    if (kind === "exchange" && name === DEFAULT_EXCHANGE) name = DEFAULT_EXCHANGE_ALIAS;
    if (this.objects.definitions.grants(userOf(user), verb, kind, name)) return undefined;
    return refuse(
      Reply.AccessRefused,
      `access to ${placeOf(kind, name, this.objects.name)} refused for user '${userOf(user)}': ` +
        `the user's permission in this vhost does not grant ${verb}`,
    );
  }

  to(user: string | null, verb: AmqpVerb, kind: ObjectKind, name: string): AmqpRefusal | undefined {
    return this.byStored(user, verb, kind, name) ?? this.#byAcl(user, verb, kind, name);
  }

  #byAcl(
    user: string | null,
    verb: AmqpVerb,
    kind: ObjectKind,
    name: string,
  ): AmqpRefusal | undefined {
    const login = this.#login(user);
    if (login === undefined) return undefined;
    const { queues, exchanges, settings } = this.objects;
    const isDefault = kind === "exchange" && name === DEFAULT_EXCHANGE;
    if (isDefault) name = DEFAULT_EXCHANGE_ALIAS;
    const found = (kind === "queue" ? queues : exchanges).get(name);
    const own = found === undefined ? !isDefault : isOwn(found.declaredBy, user);
    if (own && isServerNamed(name) || login.may(verb, name, own)) return undefined;
    const place = placeOf(kind, name, settings.name);
    return refuse(
      Reply.AccessRefused,
      `access to ${place} refused for user '${userOf(user)}': no amqp rule grants ${verb}`,
    );
  }

  mayPublishTo(user: string | null, topic: string, empty = false): boolean {
    return this.rulesOf(user)?.mayPublish(topic, this.routes.holder(topic)?.name, empty) ?? true;
  }

  writesNoTopic(user: string | null): boolean {
    return this.#login(user)?.writes === false;
  }

  /**
   * Guesses whether `topic` is an MQTT topic rather than a queue's name. It is a topic if a channel
   * stores it, or if an allow rule names its first level.
   */
  namesBranchOf(topic: string): boolean {
    return this.routes.holder(topic) !== undefined ||
      (this.access.acl?.amqp.namesBranchOf(topic) ?? false);
  }

  /** Checks the permission to publish to a queue through the default exchange. */
  toSendTo(user: string | null, queue: string): AmqpRefusal | undefined {
    const withheld = this.byStored(user, "write", "exchange", DEFAULT_EXCHANGE);
    if (withheld !== undefined) return withheld;
    const refusal = this.#byAcl(user, "write", "queue", queue);
    if (refusal === undefined || isServerNamed(queue)) return undefined;
    return this.#byAcl(user, "write", "exchange", DEFAULT_EXCHANGE) && refusal;
  }

  /**
   * Checks that `user` may use a dead-letter or alternate exchange. `key` is the queue's
   * `x-dead-letter-routing-key`, if it has one.
   */
  toPassOn(user: string | null, exchange: string, key?: string): AmqpRefusal | undefined {
    return exchange === DEFAULT_EXCHANGE && key !== undefined
      ? this.toSendTo(user, key)
      : this.to(user, "write", "exchange", exchange);
  }

  /**
   * This is checked for each message, because the answer can change. For example, `exchange` may
   * not exist at first, and another user can later declare it and so become its owner.
   */
  passesOn(declaredBy: string | null, exchange: string, key?: string): boolean {
    return this.toPassOn(declaredBy, exchange, key) === undefined;
  }

  /**
   * Whether `user` may publish to `amq.topic`, directly or through other exchanges. `empty` means
   * that the message has no body.
   */
  writesKey(user: string | null, key: string, empty: boolean): boolean {
    const rules = this.rulesOf(user);
    if (rules === undefined) return true;
    const topic = topicOf(key);
    if (rules.deniesKey(topic)) return false;
    const beyondGrants = topic === "" || topic.startsWith("$");
    if (beyondGrants || !isTopic(topic)) {
      if (this.to(user, "write", "exchange", CROSSING_EXCHANGE) !== undefined) return false;
    }
    // A key with a `+` is no topic, but it reaches the bindings of the topics beside it.
    return beyondGrants || this.mayPublishTo(user, topic, empty);
  }

  /** Returns undefined if routing needs no check of topic permissions. */
  guard(user: string | null, message: AmqpMessage): RouteGuard | undefined {
    if (!this.limitsAnybody) return undefined;
    return this.guardOf({ user, rules: this.rulesOf(user) }, bodyBytes(message) === 0);
  }

  guardOf(author: Author, empty: boolean): RouteGuard | undefined {
    return this.limitsAnybody && this.objects.settings.crossing
      ? new RouteGuard(this, author, empty)
      : undefined;
  }

  /**
   * Whether a queue with the name of a Response Topic may receive the replies. Without this check,
   * a user could steal replies by declaring such a queue.
   */
  mayShadow(
    queue: { readonly name: string; readonly declaredBy: string | null },
    topic: string,
  ): boolean {
    const rules = this.rulesOf(queue.declaredBy);
    return rules === undefined || isServerNamed(queue.name) ||
      this.access.acl?.amqp.claims(queue.name, this.objects.name) ||
      rules.mayRead(topic, this.routes.holder(topic)?.name);
  }

  /**
   * Whether the owner of a queue or an exchange has lost `write` on its dead-letter or alternate
   * `exchange`, or has left the ACL file. The next user who declares the object then owns it.
   */
  isAbandoned(declaredBy: string | null, exchange: string | undefined, key?: string): boolean {
    return exchange !== undefined &&
      (this.rulesOf(declaredBy)?.listed === false || !this.passesOn(declaredBy, exchange, key));
  }

  /** `purges` means that the messages are only removed, so that former bindings do not count. */
  toConsume(user: string | null, name: string, purges = false): AmqpRefusal | undefined {
    if (!this.objects.jobQueues.has(name)) {
      return this.to(user, "read", "queue", name) ?? this.#toTakeOverBindings(user, name, !purges);
    }
    const rules = this.rulesOf(user);
    if (rules === undefined || rules.mayConsume(name)) {
      return this.byStored(user, "read", "queue", name);
    }
    if (!purges) this.access.refusedFilter(rules, QUEUE_FORM + name);
    return refuse(
      Reply.AccessRefused,
      `user '${userOf(user)}' may not take jobs of queue channel '${name}'`,
    );
  }

  /**
   * Refuses a queue that another login of the same name has bound, directly or through exchanges, to
   * topics which this login may not read. The login may still remove such a binding, or bind it
   * again with its own rights. The queue then opens once the binding's messages are gone.
   */
  #toTakeOverBindings(
    user: string | null,
    queue: string,
    former: boolean,
  ): AmqpRefusal | undefined {
    const rules = this.access.hasSources ? this.rulesOf(user) : undefined;
    if (rules === undefined || !this.objects.settings.crossing) return undefined;
    for (const { routingKey, boundBy } of this.objects.topicBindingsBefore(queue, former)) {
      if (boundBy === user || userOf(boundBy) !== userOf(user)) continue;
      const filter = filterOf(routingKey);
      if (rules.narrows ? rules.grantsFilter?.(filter) : rules.maySubscribe(filter)) continue;
      return refuse(
        Reply.AccessRefused,
        `access to ${placeOf("queue", queue, this.objects.name)} refused for user ` +
          `'${userOf(user)}': a login with other rights bound it to '${routingKey}'`,
      );
    }
    return undefined;
  }

  /** Any permission on a queue is enough to see its message count. */
  toCount(user: string | null, name: string): AmqpRefusal | undefined {
    if (this.objects.jobQueues.has(name)) {
      return this.rulesOf(user)?.verbs(name).length === 0 ? this.toConsume(user, name) : undefined;
    }
    return this.toSendTo(user, name) && this.to(user, "configure", "queue", name) &&
      this.to(user, "read", "queue", name);
  }

  toUnbind({ destination, boundBy }: Binding): AmqpRefusal | undefined {
    const kind = destination instanceof Exchange ? "exchange" : "queue";
    return this.to(boundBy, "write", kind, destination.name);
  }

  /** A binding to `amq.topic` is checked like the equivalent MQTT subscription. */
  toBind(binding: Binding): AmqpRefusal | undefined {
    const { exchange: { name }, routingKey, boundBy: user } = binding;
    const { settings } = this.objects;
    if (name !== CROSSING_EXCHANGE || !settings.crossing) {
      return this.toUnbind(binding) ?? this.to(user, "read", "exchange", name);
    }
    const filter = filterOf(routingKey);
    const rules = this.rulesOf(user);
    if (rules === undefined || rules.maySubscribe(filter)) {
      return this.toUnbind(binding) ?? this.byStored(user, "read", "exchange", name);
    }
    this.access.refusedFilter(rules, filter);
    return refuse(
      Reply.AccessRefused,
      `access to topic '${routingKey}' in ${
        placeOf("exchange", name, settings.name)
      } refused for ` +
        `user '${userOf(user)}': no rule grants reading ${filter}`,
    );
  }

  /**
   * Whether the user who created a binding may read the MQTT topic `topic`. This is checked for
   * each message, because a binding can match more than the ACL allows. For example, the binding
   * key `a.#` matches the topic `a.b/c`, but the ACL filter `a/#` does not.
   */
  hears({ boundBy }: Binding, topic: string): boolean {
    const rules = this.rulesOf(boundBy);
    if (rules === undefined) return true;
    const channel = this.routes.holder(topic)?.name;
    if (rules.mayRead(topic, channel) || channel !== undefined && rules.mayConsume(channel)) {
      return true;
    }
    this.access.refusedRead(rules, topic, channel);
    return false;
  }
}
