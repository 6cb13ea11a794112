/**
 * Inside AMQP, one text stands for whoever acts or owns a queue, an exchange or a binding. For most
 * logins it is the user name. For a login of a source it also holds the source and the login's
 * rights, so that a durable binding keeps the rights that it was made with:
 *
 * ```
 * pump-7<U+001F>{"source":"jwt","rights":{"roles":["device"]}}
 * ```
 *
 * No user name holds a control character, so no client can choose such a text.
 */
import { accountOf } from "../auth/identity.ts";
import { type Carried, NO_RIGHTS } from "../auth/rights.ts";
import { areRights } from "../storage/sessions/login_text.ts";

const SEPARATOR = "\x1f";

/** The rights are limited, because every durable object that the login makes stores them. */
export const MOST_AMQP_RIGHTS_SIZE = 8 * 1024;

export function ownerText(user: string, { source, rights }: Carried): string {
  return source === undefined ? user : user + SEPARATOR + JSON.stringify({ source, rights });
}

/** Logs and replies show only the user name. */
export function userOf<Owner extends string | null>(owner: Owner): Owner {
  const end = owner?.indexOf(SEPARATOR) ?? -1;
  return end < 0 ? owner : owner!.slice(0, end) as Owner;
}

/** See `accountOf`. The source stands first in the text, so the rights need not be parsed. */
export function accountOfOwner(owner: string | null): string | null {
  if (!owner?.includes(SEPARATOR)) return owner;
  const user = userOf(owner);
  const [, source = "jwt"] = /^.\{"source":"(\w+)"/.exec(owner.slice(user.length)) ?? [];
  return accountOf({ user, source: source as Carried["source"] });
}

/** Nobody owns what another source's user of the same name has declared. */
export function isOwn(declaredBy: string | null, owner: string | null): boolean {
  return declaredBy === owner || accountOfOwner(declaredBy) === accountOfOwner(owner);
}

/** Returns the length of what an owner's text holds beside the user name. */
export function carriedLength(owner: string | null): number {
  const end = owner?.indexOf(SEPARATOR) ?? -1;
  return end < 0 ? 0 : owner!.length - end;
}

/** A damaged text gives no rights at all. */
export function loginOf(owner: string): Carried | undefined {
  const end = owner.indexOf(SEPARATOR);
  if (end < 0) return undefined;
  const damaged = { source: "jwt", rights: NO_RIGHTS } as const;
  try {
    const login: Carried = JSON.parse(owner.slice(end + 1));
    return typeof login.source === "string" && areRights(login.rights) ? login : damaged;
  } catch {
    return damaged;
  }
}
