/** Keeps commands from writing data that the package's kept executable would refuse. */
import { resolve } from "node:path/posix";
import {
  isVersionKept,
  KEPT_DROP_IN,
  KEPT_EXECUTABLE,
} from "../server/upgrade_notes/kept_version.ts";
import { readArguments } from "./arguments.ts";

/** Says why a command that would write data in the new format must wait, or returns undefined. */
export function keptVersionRefusal(argv: readonly string[]): string | undefined {
  if (!isVersionKept() || argv[0] === "--setup-step") return undefined;
  const command = readArguments(argv);
  if ("refusal" in command) return undefined;
  switch (command.kind) {
    case "config":
      // A trial with other data does no harm.
      if (!isOfService(command.file ?? Deno.env.get("SAGUIN_CONFIG"), command.data)) return;
      break;
    case "import":
    case "salvage":
    case "migrate":
    case "sqlite-to-postgresql":
    case "postgresql-to-sqlite":
      break;
    default:
      return undefined;
  }
  return "the service still runs the earlier version, which could not read what this command writes. " +
    `Finish the upgrade with sudo saguin-setup, or type ${KEPT_EXECUTABLE} in place of saguin`;
}

function isOfService(file: string | undefined, data = Deno.env.get("SAGUIN_DATA")): boolean {
  if (data !== undefined && resolve(data) === "/var/lib/saguin") return true;
  if (file === undefined) return false;
  if (resolve(file).startsWith("/etc/saguin/")) return true;
  try {
    return Deno.readTextFileSync(KEPT_DROP_IN).split(/[\s="']/).includes(resolve(file));
  } catch (error) {
    // The drop-in is private if one of the owner's is.
    if (error instanceof Deno.errors.PermissionDenied) return false;
    throw error;
  }
}
