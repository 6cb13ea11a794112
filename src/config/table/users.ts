/** The configuration keys of the users who are managed at run time. */
import type { Key } from "./key.ts";
import { count, optionalBlock, provider } from "./kinds.ts";
import { DEFAULT_PROVIDER } from "./storage.ts";

export const USER_KEYS = [
  {
    path: "broker.auth.users",
    kind: optionalBlock,
    doc: "Enables [run-time users](users.md), which operators add and change on the web page or " +
      "with the routes below `/v1/users`.",
  },
  {
    path: "broker.auth.users.storage",
    kind: provider,
    default: DEFAULT_PROVIDER,
    doc: "The storage provider that holds the users. Its type must be sqlite, or postgresql " +
      "without `acknowledge: committed`.",
  },
  {
    path: "broker.auth.users.max_users",
    kind: count(1, 1_000_000),
    default: "100000",
    doc: "The maximum number of run-time users. Stored users above it are kept.",
  },
] as const satisfies readonly Key[];
