/** Checks the operands of `--passwd`. */
import { visible } from "../platform/text/visible.ts";

const PASSWD_VERBS = ["list", "add", "delete", "scope"] as const;

/** It may contain a password, which must never be printed. */
export type PasswdCommand = { readonly kind: "passwd"; readonly file: string } & Change;

type Change =
  | { readonly verb: "list" }
  /** If `password` is undefined, the command prompts for it. */
  | { readonly verb: "add"; readonly user: string; readonly password: string | undefined }
  | { readonly verb: "delete"; readonly user: string }
  /** `routes` is a comma-separated list of scopes. */
  | { readonly verb: "scope"; readonly user: string; readonly routes: string };

const OPERANDS = {
  list: "FILE",
  add: "FILE USER [PASSWORD]",
  delete: "FILE USER",
  scope: "FILE USER ROUTES|all|everything",
} as const;

/**
 * Error messages never quote an argument that follows the subcommand, because it could be a
 * misplaced password.
 */
export function readPasswd(
  verb: string,
  operands: readonly string[],
): PasswdCommand | { readonly refusal: string } {
  const known = PASSWD_VERBS.find((name) => name === verb);
  if (known === undefined) {
    const says = verb === ""
      ? "--passwd needs a command"
      : `--passwd has no command ${visible(verb)}`;
    return { refusal: `${says}; write list, add, delete or scope` };
  }
  const wanted = OPERANDS[known];
  const [least, most] = known === "add" ? [2, 3] : [wanted.split(" ").length, undefined];
  if (operands.length < least || operands.length > (most ?? least)) {
    const more = operands.length > least && known === "add"
      ? "; put a password with spaces in quotes"
      : "";
    return { refusal: `--passwd ${known} takes ${wanted}${more}` };
  }
  const [file, user, third] = operands;
  if (file === "") return { refusal: `--passwd ${known} names no file` };
  switch (known) {
    case "list":
      return { kind: "passwd", verb: known, file };
    case "add":
      return { kind: "passwd", verb: known, file, user, password: third };
    case "delete":
      return { kind: "passwd", verb: known, file, user };
    case "scope":
      return { kind: "passwd", verb: known, file, user, routes: third };
  }
}
