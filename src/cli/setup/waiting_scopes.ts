import { waitingScopes } from "../../server/upgrade_notes/kept_version.ts";
import type { Dependencies } from "../main.ts";
import { passwd } from "../passwd.ts";

/** The step `waiting-scopes`, which runs as root once the package's new broker is healthy. */
export async function waitingScopesStep(_: readonly string[], on: Dependencies): Promise<number> {
  let code = 0;
  for (const scopes of waitingScopes()) {
    code = await passwd({ kind: "passwd", verb: "scope", ...scopes }, on) || code;
  }
  return code;
}
