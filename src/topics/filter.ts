/**
 * Validates, matches and compares Topic Names and Topic Filters (MQTT 5, section 4.7).
 *
 * All functions except `topicFault` and `filterFault` assume valid arguments. No function splits a
 * string or recurses per level, because a topic may have thousands of levels and every message is
 * matched.
 */

const SLASH = 0x2f;
const PLUS = 0x2b;
const HASH = 0x23;
const DOLLAR = 0x24;

/** A validation error, with a message for the person who wrote the text. */
export interface FilterFault {
  readonly fault: string;
}

export function isFault(outcome: unknown): outcome is FilterFault {
  return typeof outcome === "object" && outcome !== null && "fault" in outcome;
}

/**
 * Returns why the topic is invalid (MQTT 5, sections 4.7.1 and 4.7.3), or undefined. The length
 * limit is checked elsewhere.
 */
export function topicFault(topic: string): string | undefined {
  if (topic.length === 0) return "a topic name has at least one character";
  for (let i = 0; i < topic.length; i++) {
    const c = topic.charCodeAt(i);
    if (c === PLUS || c === HASH) {
      return `a topic name holds no wildcard, and this one has "${topic[i]}"`;
    }
    if (c === 0) return "a topic name holds no NUL character";
  }
  return undefined;
}

/**
 * Returns why the filter is invalid (MQTT 5, section 4.7.1), or undefined. The extra rules for a
 * channel's filter are not checked here.
 */
export function filterFault(filter: string): string | undefined {
  if (filter.length === 0) return "a topic filter has at least one character";
  const last = filter.length - 1;
  for (let i = 0; i <= last; i++) {
    const c = filter.charCodeAt(i);
    if (c === 0) return "a topic filter holds no NUL character";
    if (c !== PLUS && c !== HASH) continue;
    const starts = i === 0 || filter.charCodeAt(i - 1) === SLASH;
    const ends = i === last || filter.charCodeAt(i + 1) === SLASH;
    if (!starts || !ends) return `"${filter[i]}" stands for a whole level of a topic filter`;
    if (c === HASH && i !== last) return `"#" stands only at the end of a topic filter`;
  }
  return undefined;
}

/** Counts the levels, including empty ones. */
export function levels(topicOrFilter: string): number {
  let count = 1;
  for (let at = topicOrFilter.indexOf("/"); at >= 0; at = topicOrFilter.indexOf("/", at + 1)) {
    count++;
  }
  return count;
}

/** A wildcard in the first level does not match a `$` topic (MQTT 5, section 4.7.2). */
export function matches(filter: string, topic: string): boolean {
  if (topic.charCodeAt(0) === DOLLAR && filter.charCodeAt(0) !== DOLLAR) return false;
  return matchesFrom(filter, 0, topic, 0);
}

/** Matches from `f` in the filter and `t` in the topic. Each must be the start of a level. */
export function matchesFrom(filter: string, f: number, topic: string, t: number): boolean {
  const filterEnd = filter.length;
  const topicEnd = topic.length;
  while (f < filterEnd) {
    let c = filter.charCodeAt(f);
    if (c === HASH) return true;
    if (c === PLUS) {
      f++;
      while (t < topicEnd && topic.charCodeAt(t) !== SLASH) t++;
    } else {
      while (c !== SLASH) {
        if (t === topicEnd || topic.charCodeAt(t) !== c) return false;
        t++;
        if (++f === filterEnd) break;
        c = filter.charCodeAt(f);
      }
      if (t < topicEnd && topic.charCodeAt(t) !== SLASH) return false;
    }
    if (f === filterEnd) return t === topicEnd;
    f++;
    if (t === topicEnd) return f === filterEnd - 1 && filter.charCodeAt(f) === HASH;
    t++;
  }
  // The filter ends in "/", so the topic's last level must be empty too.
  return t === topicEnd;
}

export function levelEnd(text: string, at: number): number {
  const end = text.indexOf("/", at);
  return end < 0 ? text.length : end;
}

function isWildcard(text: string, at: number, end: number, wildcard: number): boolean {
  return end - at === 1 && text.charCodeAt(at) === wildcard;
}

function sameLevel(
  a: string,
  aAt: number,
  aEnd: number,
  b: string,
  bAt: number,
  bEnd: number,
): boolean {
  if (aEnd - aAt !== bEnd - bAt) return false;
  for (let i = aAt, j = bAt; i < aEnd; i++, j++) {
    if (a.charCodeAt(i) !== b.charCodeAt(j)) return false;
  }
  return true;
}

/** No topic matches both filters if one begins with a wildcard and the other with `$`. */
function dollarApart(a: string, b: string): boolean {
  const first = a.charCodeAt(0);
  const other = b.charCodeAt(0);
  return (first === DOLLAR && (other === PLUS || other === HASH)) ||
    (other === DOLLAR && (first === PLUS || first === HASH));
}

export function intersects(a: string, b: string): boolean {
  if (dollarApart(a, b)) return false;
  let aAt = 0;
  let bAt = 0;
  for (;;) {
    const aEnd = levelEnd(a, aAt);
    const bEnd = levelEnd(b, bAt);
    if (isWildcard(a, aAt, aEnd, HASH) || isWildcard(b, bAt, bEnd, HASH)) return true;
    if (
      !isWildcard(a, aAt, aEnd, PLUS) && !isWildcard(b, bAt, bEnd, PLUS) &&
      !sameLevel(a, aAt, aEnd, b, bAt, bEnd)
    ) return false;
    const aStops = aEnd === a.length;
    const bStops = bEnd === b.length;
    if (aStops && bStops) return true;
    // The parent level of "/#" would be the empty topic, which does not exist.
    if (aStops) return isWildcard(b, bEnd + 1, b.length, HASH) && bEnd > 0;
    if (bStops) return isWildcard(a, aEnd + 1, a.length, HASH) && aEnd > 0;
    aAt = aEnd + 1;
    bAt = bEnd + 1;
  }
}

/** Returns true if filter `a` matches every topic that filter `b` matches. */
export function covers(a: string, b: string): boolean {
  if (dollarApart(a, b)) return false;
  let aAt = 0;
  let bAt = 0;
  for (;;) {
    const aEnd = levelEnd(a, aAt);
    const bEnd = levelEnd(b, bAt);
    if (isWildcard(a, aAt, aEnd, HASH)) return true;
    const aPlus = isWildcard(a, aAt, aEnd, PLUS);
    if (isWildcard(b, bAt, bEnd, HASH)) {
      // "+/#" is equivalent to "#" where the parent level is not a valid topic: at the first level,
      // and below an empty first level.
      return bAt <= 1 && aPlus && isWildcard(a, aEnd + 1, a.length, HASH);
    }
    if (
      !aPlus && (isWildcard(b, bAt, bEnd, PLUS) || !sameLevel(a, aAt, aEnd, b, bAt, bEnd))
    ) return false;
    const aStops = aEnd === a.length;
    if (bEnd === b.length) return aStops || isWildcard(a, aEnd + 1, a.length, HASH);
    if (aStops) return false;
    aAt = aEnd + 1;
    bAt = bEnd + 1;
  }
}

const RANK_LITERAL = 0;
const RANK_PLUS = 1;
const RANK_END = 2;
const RANK_HASH = 3;

function rank(filter: string, at: number, end: number): number {
  if (at > filter.length) return RANK_END;
  if (isWildcard(filter, at, end, HASH)) return RANK_HASH;
  return isWildcard(filter, at, end, PLUS) ? RANK_PLUS : RANK_LITERAL;
}

/**
 * Orders two topic filters by how specific they are. Returns a negative number if `a` is more
 * specific, and zero only for equal filters. The first level that differs decides. From most to
 * least specific, a level is: a literal, `+`, the end of the filter, `#`.
 */
export function compareExactness(a: string, b: string): number {
  let aAt = 0;
  let bAt = 0;
  for (;;) {
    const aEnd = levelEnd(a, aAt);
    const bEnd = levelEnd(b, bAt);
    const aRank = rank(a, aAt, aEnd);
    const bRank = rank(b, bAt, bEnd);
    if (aRank !== bRank) return aRank - bRank;
    if (aRank === RANK_END || aRank === RANK_HASH) return 0;
    if (aRank === RANK_LITERAL && !sameLevel(a, aAt, aEnd, b, bAt, bEnd)) {
      return a.slice(aAt, aEnd) < b.slice(bAt, bEnd) ? -1 : 1;
    }
    aAt = aEnd + 1;
    bAt = bEnd + 1;
  }
}

interface SharedFilter {
  readonly share: string;
  readonly filter: string;
}

const SHARE = "$share";

function beginsShare(filter: string): boolean {
  return levelEnd(filter, 0) === SHARE.length &&
    filter.slice(0, SHARE.length).toLowerCase() === SHARE;
}

/**
 * Splits a shared subscription into its share name and filter (MQTT 5, section 4.8.2). Returns
 * undefined for an ordinary filter. The caller must validate the inner filter.
 */
export function splitShared(filter: string): SharedFilter | FilterFault | undefined {
  if (!beginsShare(filter)) return undefined;
  if (!filter.startsWith(SHARE)) {
    return { fault: "a shared subscription begins with $share in lower case" };
  }
  const nameAt = SHARE.length + 1;
  const nameEnd = levelEnd(filter, nameAt);
  if (nameEnd <= nameAt) {
    return { fault: "$share/<ShareName>/<filter>: the ShareName is missing" };
  }
  if (nameEnd + 1 >= filter.length) {
    return { fault: "$share/<ShareName>/<filter>: the filter is missing" };
  }
  const share = filter.slice(nameAt, nameEnd);
  if (share.includes("+") || share.includes("#")) {
    return { fault: "a ShareName holds neither + nor #" };
  }
  const inner = filter.slice(nameEnd + 1);
  if (beginsShare(inner)) {
    return { fault: "a shared subscription does not hold another one" };
  }
  return { share, filter: inner };
}

export function isSystem(topicOrFilter: string): boolean {
  return topicOrFilter === "$SYS" || topicOrFilter.startsWith("$SYS/");
}

/** The beginning of the topics of presence events, as EMQX has them. */
export const PRESENCE_EVENTS = "$SYS/brokers/";
/** The beginning of the topics on which presence retains each client's state. */
export const PRESENCE_STATES = "$SYS/presence/";

/** Returns true if a topic, or every topic of a filter, is a presence event or state. */
export function isPresence(topicOrFilter: string): boolean {
  return topicOrFilter.startsWith(PRESENCE_EVENTS) || topicOrFilter.startsWith(PRESENCE_STATES);
}

/** The beginning of the topics of alerts. */
export const ALERTS = "$SYS/alerts/";
/** No rule's name begins with an underscore. */
export const ALERT_TEST = `${ALERTS}_test`;

/** Returns true if a topic, or every topic of a filter, is that of an alert. */
export function isAlert(topicOrFilter: string): boolean {
  return topicOrFilter.startsWith(ALERTS);
}

/** The beginning of the topics on which a Sparkplug aware server retains the births. */
export const CERTIFICATES = "$sparkplug/certificates/";

/**
 * Returns the topic filter after the `$share/<ShareName>/` prefix, or undefined if `filter` is not
 * a valid shared subscription.
 */
export function sharedInner(filter: string): string | undefined {
  if (!filter.startsWith("$share/")) return undefined;
  const shared = splitShared(filter);
  return shared === undefined || isFault(shared) ? undefined : shared.filter;
}
