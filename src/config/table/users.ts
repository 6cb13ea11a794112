/** The configuration keys of the users who are managed at run time. */
import type { Key } from "./key.ts";
import { count, optionalBlock, provider } from "./kinds.ts";
import { DEFAULT_PROVIDER } from "./storage.ts";

export const USER_KEYS = [
  {
    path: "broker.auth.users",
    kind: optionalBlock,
    doc: "Enables [run-time users](users.md), which you manage while the broker runs. If you " +
      "remove the block, the stored users are kept but cannot log in.",
  },
  {
    path: "broker.auth.users.storage",
    kind: provider,
    default: DEFAULT_PROVIDER,
    doc: "The storage provider that keeps the run-time users. It must be of type `sqlite` or " +
      "`postgresql`, and a `postgresql` provider must not have `acknowledge: committed`.",
  },
  {
    path: "broker.auth.users.max_users",
    kind: count(1, 1_000_000),
    default: "100000",
    doc: "The maximum number of run-time users. Each takes about 0.5 kB of memory. Lowering the " +
      "limit deletes no stored user.",
  },
] as const satisfies readonly Key[];
