/** Reads EMQX's `acl` value, which a token or a back end's answer carries, into topic rules. */
import type { LoginRights, LoginTopicRule } from "../../storage/contract.ts";
import { filterFault } from "../../topics/filter.ts";

/** The maximum number of topic rules of one login. Each publish and delivery may read them all. */
export const MOST_TOPIC_RULES = 1_000;

export type TopicRulesReading =
  | {
    readonly rights: Pick<LoginRights, "topics" | "topicsOnly">;
    /** The number of rules whose `qos` or `retain` cannot be expressed, so that they grant less. */
    readonly narrowed: number;
  }
  /** The end of a sentence that begins with the name of the value. It quotes no input. */
  | { readonly fault: string };

const ACTIONS = new Map<unknown, LoginTopicRule["action"]>([
  ["publish", "write"],
  ["pub", "write"],
  ["subscribe", "read"],
  ["sub", "read"],
  ["all", "all"],
]);

/**
 * Reads a list of `{permission, action, topic, qos, retain}`, or the older `{pub, sub, all}` of
 * filters. A value that is not understood is a fault, because a skipped rule could be a denial.
 */
export function readTopicRules(acl: unknown): TopicRulesReading {
  if (typeof acl !== "object" || acl === null) return { fault: "is neither a list nor an object" };
  if (Array.isArray(acl)) return readList(acl);
  const list: unknown[] = [];
  for (const [action, topics] of Object.entries(acl)) {
    if (!["pub", "sub", "all"].includes(action) || !Array.isArray(topics)) {
      return { fault: "has something other than the lists pub, sub and all" };
    }
    for (const topic of topics) list.push({ permission: "allow", action, topic });
  }
  const reading = readList(list);
  return "fault" in reading
    ? reading
    : { ...reading, rights: { ...reading.rights, topicsOnly: true } };
}

function readList(list: readonly unknown[]): TopicRulesReading {
  if (list.length > MOST_TOPIC_RULES) return { fault: `has more than ${MOST_TOPIC_RULES} rules` };
  const topics: LoginTopicRule[] = [];
  let narrowed = 0;
  for (const [i, item] of list.entries()) {
    const fault = (says: string) => ({ fault: `has a rule (number ${i + 1}) ${says}` });
    if (typeof item !== "object" || item === null) return fault("that is no object");
    const { permission, action: word, topic, topics: several, qos, retain } = item as Record<
      string,
      unknown
    >;
    const action = ACTIONS.get(word);
    if (permission !== "allow" && permission !== "deny") {
      return fault("whose permission is neither allow nor deny");
    }
    if (action === undefined) return fault("whose action is not publish, subscribe or all");
    const filters = several ?? [topic];
    if (!Array.isArray(filters)) return fault("whose topics are no list");
    const conditional = !isEveryQos(qos) ||
      (action !== "read" && retain !== undefined && retain !== "all");
    if (conditional) narrowed++;
    for (const written of filters) {
      if (typeof written !== "string") return fault("without a topic");
      const literal = written.startsWith("eq ");
      const filter = literal ? written.slice(3) : written;
      if (filterFault(filter) !== undefined) return fault("whose topic is no valid filter");
      // A condition cannot be checked, so such a rule never allows and always denies.
      if (conditional && permission === "allow") continue;
      const deny = permission === "deny";
      topics.push({ action, filter, ...deny && { deny }, ...literal && { literal } });
    }
  }
  if (topics.length > MOST_TOPIC_RULES) return { fault: `has more than ${MOST_TOPIC_RULES} rules` };
  return { rights: { topics }, narrowed };
}

function isEveryQos(qos: unknown): boolean {
  if (qos === undefined) return true;
  const levels = String(qos).split(",").map((level) => level.trim());
  return ["0", "1", "2"].every((level) => levels.includes(level));
}
