/**
 * Binding a queue to `amq.topic` needs the `read` permission on the bound topics. This file warns
 * about users in an ACL file who probably lack that permission.
 */
import type { ChannelConfiguration, Configuration } from "../../../config/configuration.ts";
import { connects } from "../amqp_rules.ts";
import type { AclDocument, ChannelRule, Rule, TopicRule } from "./document.ts";
import { Pattern } from "../pattern.ts";

type GrantingRule = ChannelRule | TopicRule;

/**
 * The broker cannot know which bindings clients will create, so it guesses. Of the users who can read
 * no topic, it warns about:
 *
 * - a user who can write topics and can read queues or exchanges
 * - a user who has a `read` rule for the exchange `amq.topic`
 */
export function bindingWarnings(
  { amqp, channels }: Configuration,
  acl: { readonly document: AclDocument } | undefined,
): string[] {
  if (!amqp?.crossing || acl === undefined) return [];
  const readable = channels.filter(({ type }) => type !== "queue");
  const warnings = new Set<string>();
  // Many users may have the same roles, which are looked through once.
  const alike = Map.groupBy(
    acl.document.entries,
    ({ roles }) => JSON.stringify(roles.map(({ name }) => name)),
  );
  for (const [entry] of alike.values()) {
    const role = entry.roles.find(connects);
    if (role === undefined) continue;
    const missing = missingRules(entry.roles.flatMap(({ rules }) => rules), readable);
    if (missing.length === 0) continue;
    warnings.add(
      `a binding to amq.topic needs read on its topics, or it is refused with 403; if users of role ` +
        `${role.name} bind these, add to the role: ${missing.join(", ")}`,
    );
  }
  return [...warnings];
}

function missingRules(
  rules: readonly Rule[],
  readable: readonly ChannelConfiguration[],
): string[] {
  const grants = rules.filter((rule): rule is GrantingRule =>
    rule.kind === "topic"
      ? !rule.deny
      : rule.kind === "channel" && readable.some(({ name }) => name === rule.channel)
  );
  // An AMQP connection has no client id, so a rule with %c grants it nothing.
  const usable = grants.filter(({ written }) => !written?.includes("%c"));
  if (usable.some(({ verbs }) => verbs.includes("read"))) return [];
  const unread = usable.filter(({ verbs }) => verbs.includes("write"));
  const names = rules.flatMap((rule) =>
    rule.kind === "amqp" && rule.vhost === undefined && rule.verbs.includes("read")
      ? new Pattern(rule.written)
      : []
  );
  const namesTopics = names.some((each) => each.literals > 0 && each.matches("amq.topic"));
  if (!(namesTopics || names.length > 0 && unread.length > 0)) return [];
  const subjects = unread.length > 0
    ? unread.map(subjectOf)
    : ['topic: "#"', ...readable.map(({ name }) => `channel: "${name}"`)];
  return [...new Set(subjects)].map((subject) => `{${subject}, allow: [read]}`);
}

function subjectOf(rule: GrantingRule): string {
  const filter = JSON.stringify(rule.written);
  if (rule.kind === "topic") return `topic: ${filter}`;
  return `channel: "${rule.channel}"${rule.written === undefined ? "" : `, filter: ${filter}`}`;
}
