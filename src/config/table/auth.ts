/** The configuration keys of the login sources: the places beside password files that know users. */
import { JWT_KEYS } from "./jwt.ts";
import type { Key } from "./key.ts";
import { LOGIN_BACK_END_KEYS } from "./login_back_end.ts";
import { optionalBlock } from "./kinds.ts";
import { USER_KEYS } from "./users.ts";

/** The login sources, in the order in which they are asked. Each has a block in `broker.auth`. */
export const LOGIN_SOURCES = ["users", "jwt", "http"] as const;
export type LoginSourceName = typeof LOGIN_SOURCES[number];

export function loginSourcesKey(listener: string): Key {
  return {
    path: `${listener}.login_sources`,
    field: false,
    kind: {
      of: "texts",
      fault: (name) =>
        LOGIN_SOURCES.some((source) => source === name)
          ? undefined
          : "is no login source; write users, jwt or http",
    },
    default: { says: "all that broker.auth has" },
    doc: "Which login sources of `broker.auth` this listener asks: `users`, `jwt` or `http`. " +
      "They are always asked in that order. With `[]`, the listener asks none of them.",
  };
}

export const AUTH_KEYS = [
  {
    path: "broker.auth",
    kind: optionalBlock,
    doc: "Ways to log in besides password files: run-time users, tokens and an HTTP back end. If " +
      "you configure any of them, `allow_anonymous` defaults to false. Adding or removing one " +
      "takes a restart.",
  },
  ...USER_KEYS,
  ...JWT_KEYS,
  ...LOGIN_BACK_END_KEYS,
] as const satisfies readonly Key[];
