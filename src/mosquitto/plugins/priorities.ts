/**
 * Turns a list of rules in which the first match decides into rules in which a deny always wins, as
 * in acl.yaml. The result never allows a topic that the list denies.
 *
 * A level that is `%u` counts as different from every other text, so the caller must put in the name
 * of a user who is called like a level of the rules. Any other level with `%u` or `%c` may turn out
 * to be any text.
 */
import { covers, intersects } from "../../topics/filter.ts";

export interface RankedRule {
  readonly filter: string;
  readonly allow: boolean;
}

interface Flattened<R> {
  readonly allowed: readonly R[];
  /** The deny rules that the allow rules need. A filter may be narrower than it was in the list. */
  readonly denied: readonly R[];
  /** The deny rules that touch no allow rule. */
  readonly idle: readonly R[];
  /** The allow rules that lose topics to a deny rule that they outranked. */
  readonly losses: readonly { readonly allow: R; readonly deny: R }[];
}

/** @param rules the rules in the order in which they are tried */
export function flatten<R extends RankedRule>(rules: readonly R[]): Flattened<R> {
  if (rules.every(({ allow }) => allow)) {
    const allowed = [...new Map(rules.map((rule) => [rule.filter, rule])).values()];
    return { allowed, denied: [], idle: [], losses: [] };
  }
  const live: R[] = [];
  for (const rule of rules) if (!isCovered(rule.filter, live)) live.push(rule);
  const denied: R[] = [];
  const idle: R[] = [];
  const losses = [];
  for (const [i, rule] of live.entries()) {
    if (rule.allow) continue;
    const touches = ({ allow, filter }: R) => allow && mayOverlap(filter, rule.filter);
    const above = live.slice(0, i).filter(touches);
    const below = live.slice(i).filter(touches);
    if (above.length === 0) {
      (below.length === 0 ? idle : denied).push(rule);
      continue;
    }
    // The rule is needed only where a later rule allows, and it may spare the earlier ones there.
    for (const filter of new Set(below.map((each) => overlap(rule.filter, each.filter).filter))) {
      if (isCovered(filter, above)) continue;
      const deny = { ...rule, filter };
      denied.push(deny);
      for (const allow of above) if (mayOverlap(allow.filter, filter)) losses.push({ allow, deny });
    }
  }
  return { allowed: live.filter(({ allow }) => allow), denied, idle, losses };
}

/** Returns true if one of the rules matches every topic of `filter`, for every client. */
export function isCovered(filter: string, rules: readonly RankedRule[]): boolean {
  return rules.some((rule) => covers(rule.filter, filter));
}

/** Returns true if a topic matches both filters for some client. */
export function mayOverlap(a: string, b: string): boolean {
  return intersects(forAnyClient(a), forAnyClient(b));
}

function forAnyClient(filter: string): string {
  if (!filter.includes("%")) return filter;
  return filter.split("/").map((level) => level !== "%u" && /%[uc]/.test(level) ? "+" : level)
    .join("/");
}

/**
 * Returns the filter of the topics that two overlapping filters have in common. If that depends on
 * the client id, `exact` is false, and the filter is a part of `a` that includes those topics.
 */
export function overlap(a: string, b: string): { filter: string; exact: boolean } {
  const own = a.split("/");
  const other = b.split("/");
  const levels: string[] = [];
  let exact = true;
  for (let i = 0; i < Math.max(own.length, other.length); i++) {
    if (own[i] === "#" || other[i] === "#") {
      levels.push(...(own[i] === "#" ? other : own).slice(i));
      break;
    }
    exact &&= own[i] === other[i] || own[i] === "+" || other[i] === "+";
    levels.push(own[i] === "+" ? other[i] : own[i]);
  }
  return { filter: levels.join("/"), exact };
}
