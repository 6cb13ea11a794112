/** Finds the rules of mosquitto's ACL files that are converted, but no longer do what they did. */
import { isTemplate, usesClientId, withheld } from "../../../auth/acl/substitution.ts";
import { AclFile, type AclLine } from "../../../mosquitto/acl_file.ts";
import type { MosquittoListener } from "../../../mosquitto/listeners.ts";
import { MosquittoImport } from "../../../mosquitto/move.ts";
import { readLine } from "../../../passwords/lines.ts";
import { quoted } from "../../../platform/text/visible.ts";
import { intersects, isSystem } from "../../../topics/filter.ts";

const BRIDGE_STATE = "$SYS/broker/connection/+/state";

const NAMES_SHOWN = 5;

/** @param clientIds those of the saved sessions */
export function ruleDifferences(
  listeners: readonly MosquittoListener[],
  move: MosquittoImport,
  clientIds: readonly string[],
): string[] {
  // The converter has reported the faults of these files already.
  const unheard = new MosquittoImport(move.source, move.directory);
  const found = listeners.flatMap((listener) => {
    const file = listener.aclFile &&
      unheard.read(listener.aclFile, "", (path) => new AclFile(path, unheard, true));
    if (file === undefined) return [];
    const users = [...new Set([...usersOf(listener, move), ...file.users.keys()])];
    const ids = listener.keys.client_id_from_user ? users : clientIds;
    return [
      ...[...file.patterns, ...file.anonymous, ...[...file.users.values()].flat()]
        .filter(writesBridgeState).map((line) =>
          `${placeOf(line)} lets a bridge from another broker report its state below $SYS, but ` +
          "saguin drops such messages. Give that bridge a notification_topic outside $SYS, and " +
          "the right to write there."
        ),
      ...file.patterns.filter(({ filter }) => isTemplate(filter)).flatMap((line) => {
        const hasUser = line.filter.includes("%u");
        if (hasUser && !listener.named) {
          return `${placeOf(line)} does not apply on a listener that checks no password, ` +
            "because names count for nothing there. Give that listener a password_file.";
        }
        return writesBridgeState(line) ? [] : [
          ...hasUser ? unfit(line, "user name", users) : [],
          ...usesClientId(line.filter) ? unfit(line, "client id", ids) : [],
        ];
      }),
    ];
  });
  return [...new Set(found)];
}

function usersOf({ keys }: MosquittoListener, move: MosquittoImport): string[] {
  return (move.files.get(String(keys.password_file)) ?? "").split("\n").flatMap((line) => {
    const read = readLine(line);
    return typeof read === "object" ? read.user : [];
  });
}

function writesBridgeState({ filter, deny, verbs }: AclLine): boolean {
  return !deny && verbs.includes("write") && isSystem(filter) && intersects(filter, BRIDGE_STATE);
}

function unfit(line: AclLine, kind: string, all: readonly string[]): string[] {
  const names = all.filter((user) => withheld(["%u"], { user, clientId: undefined }));
  if (names.length === 0) return [];
  const more = names.length > NAMES_SHOWN ? ` and ${names.length - NAMES_SHOWN} more` : "";
  return [
    `${placeOf(line)} ${line.deny ? "denies more than it did" : "grants nothing"} to ` +
    `${names.slice(0, NAMES_SHOWN).map(quoted).join(", ")}${more}, because a ${kind} with /, + ` +
    "or # is not filled in. After the move, write out those topics in acl.yaml.",
  ];
}

function placeOf({ at, filter }: AclLine): string {
  return `${at.file}:${at.line}: The rule for ${filter}`;
}
