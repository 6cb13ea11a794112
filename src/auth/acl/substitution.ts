/** Replaces `%u` with the user name and `%c` with the client id in the filters of ACL rules. */

/**
 * The values for `%u` and `%c`. `clientId` is undefined if only the user is known, as for AMQP and
 * `--acl`.
 */
export interface Subject {
  readonly user: string;
  readonly clientId: string | undefined;
}

/** The reason why a rule with `%u` or `%c` grants nothing to a client. */
export type WithheldValue =
  /** The user name or client id contains `+`, `#` or `/`, which would widen the filter. */
  | "wildcard"
  /** The rule uses `%c`, but there is no client id. */
  | "no client id";

const SUBSTITUTED = /%[uc]/g;

export function isTemplate(filter: string): boolean {
  return /%[uc]/.test(filter);
}

export function usesClientId(filter: string): boolean {
  return filter.includes("%c");
}

/**
 * Returns why a rule with these filters grants nothing to `subject`, or undefined if the rule
 * applies.
 */
export function withheld(filters: readonly string[], subject: Subject): WithheldValue | undefined {
  const { user, clientId } = subject;
  if (filters.some(usesClientId)) {
    if (clientId === undefined) return "no client id";
    if (reachesBeyondLevel(clientId)) return "wildcard";
  }
  const usesUser = filters.some((filter) => filter.includes("%u"));
  return usesUser && reachesBeyondLevel(user) ? "wildcard" : undefined;
}

function reachesBeyondLevel(value: string): boolean {
  return /[+#/]/.test(value);
}

/** Replaces `%u` and `%c` in a filter. Inserted text is not searched again. */
export function substitute(filter: string, { user, clientId }: Subject): string {
  return filter.replaceAll(SUBSTITUTED, (mark) => mark === "%u" ? user : clientId ?? "");
}

/**
 * Returns a filter that covers `filter` for every possible user name and client id, including those
 * with a `/`.
 */
export function forEveryName(filter: string): string {
  return filter.replace(/[^/]*%[uc].*/s, "#");
}

/**
 * Returns the filter of a denial for `subject`. If the name cannot be inserted, the denial is
 * widened to all names, so that no name can escape it.
 */
export function denialFor(filter: string, subject: Subject): string {
  if (subject.clientId === undefined) filter = filter.replaceAll(/[^/]*%c[^/]*/g, "+");
  return withheld([filter], subject) === undefined
    ? substitute(filter, subject)
    : forEveryName(filter);
}
