import { waitingScopes } from "../../server/upgrade_notes/kept_version.ts";
import { passwd } from "../passwd.ts";
import type { CommandStreams } from "../streams.ts";

/** The step `waiting-scopes`, which runs as root once the package's new broker is healthy. */
export async function waitingScopesStep(_: readonly string[], on: CommandStreams): Promise<number> {
  let code = 0;
  for (const scopes of waitingScopes()) {
    code = await passwd({ kind: "passwd", verb: "scope", ...scopes }, on) || code;
  }
  return code;
}
