/** What an ACL file says of AMQP queues and exchanges, by their names. */
import type { Configuration } from "../../config/configuration.ts";
import type { AclDocument, AmqpRule, AmqpVerb, Role, UserEntry } from "./document.ts";
import { Pattern } from "./pattern.ts";

/** The rule that says aloud what a file without any `amqp:` rule grants. */
const EVERY_AMQP_NAME = '{amqp: "*", allow: [configure, write, read]}';

/** Whether one user may do `verb` with `name`. `own`: the user declared it, or is about to. */
export type AmqpGrant = (verb: AmqpVerb, name: string, own: boolean) => boolean;

/**
 * A user with `amqp:` rules has what they name. A user without any has what it declares itself, under
 * names that nobody's rule claims. A file without any such rule grants every name to everybody.
 * `implicit_amqp_rights: refuse` turns the last two off.
 */
export class AmqpRules {
  readonly #silent: boolean;
  /** Whoever declared one of these names first would otherwise read what others send there. */
  readonly #claimed: readonly Pattern[];

  constructor(private readonly document: AclDocument) {
    // Many users may have one large role, which is looked through once.
    const byRole = new Map(document.roles.values().map((role) => [role, rulesOf([role])]));
    this.#silent = document.implicitAmqpRights &&
      byRole.values().every((rules) => rules.length === 0);
    const names = document.entries.flatMap(({ roles, pattern }) =>
      roles.flatMap((role) => byRole.get(role)!).map((rule) => amqpNames(rule, pattern.text))
    );
    this.#claimed = [...new Set(names)].map((text) => new Pattern(text))
      .filter(({ literals }) => literals > 0);
  }

  /** The roles that have every queue and exchange only because the file says nothing of them. */
  get grantedBySilence(): { readonly role: string; readonly everyTopic: boolean }[] {
    if (!this.#silent) return [];
    const { roles, entries } = this.document;
    const unnarrowed = new Set(
      entries.flatMap((entry) => this.bindsEveryTopic(entry) ? entry.roles : []),
    );
    return [...roles.values()].filter(connects).map((role) => ({
      role: role.name,
      everyTopic: unnarrowed.has(role),
    }));
  }

  /** In a file without `amqp:` rules, so does a user who may connect and has no rule about any topic. */
  bindsEveryTopic(entry: UserEntry | undefined): boolean {
    return this.#silent && entry !== undefined &&
      !entry.roles.some(({ rules }) => rules.some((rule) => "filters" in rule)) &&
      entry.roles.some(connects);
  }

  /** Whether some user has a rule other than `*` that covers `name`. */
  claims(name: string): boolean {
    return this.#claimed.some((names) => names.matches(name));
  }

  grant(entry: UserEntry | undefined, user: string): AmqpGrant {
    if (this.#silent) return () => true;
    if (entry === undefined) return () => false;
    const rules = rulesOf(entry.roles);
    if (rules.length === 0 && this.document.implicitAmqpRights) {
      return (_verb, name, own) => own && !this.claims(name);
    }
    const granted = rules.filter((rule) => !amqpRuleWithheld(rule, user))
      .map((rule) => ({ verbs: rule.verbs, names: new Pattern(amqpNames(rule, user)) }));
    return (verb, name) =>
      granted.some(({ verbs, names }) => verbs.includes(verb) && names.matches(name));
  }
}

/** Each is worth a warning at the start and from `--check-config`, where AMQP listens. */
export function rolesWithEveryAmqpName(
  { amqp, channels }: Configuration,
  acl: { readonly amqp: AmqpRules } | undefined,
) {
  if (amqp === undefined || acl === undefined) return [];
  const readable = channels.filter(({ type }) => type !== "queue").map(({ name }) =>
    `channel: "${name}"`
  );
  const reading = ['topic: "#"', ...readable].map((subject) => `{${subject}, allow: [read]}`);
  return acl.amqp.grantedBySilence.map(({ role, everyTopic }) => {
    everyTopic &&= amqp.crossing;
    return { role, everyTopic, write: [EVERY_AMQP_NAME, ...everyTopic ? reading : []].join(", ") };
  });
}

/** Whether the role lets its users log in to AMQP. */
export function connects({ rules }: Role): boolean {
  return rules.some((rule) => rule.kind === "broker" && rule.subject === "amqp");
}

/** The pattern of a rule as it reads for `user`. */
export function amqpNames({ written }: AmqpRule, user: string): string {
  return written.replaceAll("%u", () => user);
}

/** An empty name, or one with a star, would widen the pattern that it is put into. */
export function amqpRuleWithheld({ written }: AmqpRule, user: string): boolean {
  return written.includes("%u") && (user === "" || user.includes("*"));
}

function rulesOf(roles: Iterable<Role>): AmqpRule[] {
  return [...roles].flatMap(({ rules }) => rules.filter((rule) => rule.kind === "amqp"));
}
