/** Says what mosquitto's stop loses. The script finds out whether mosquitto saves, by watching its database. */
import { existsSync, statSync } from "node:fs";
import { dirname, isAbsolute } from "node:path/posix";
import { databaseLine } from "../../../mosquitto/carry_over.ts";
import type { Installation } from "../../../mosquitto/installation.ts";
import type { MosquittoImport } from "../../../mosquitto/move.ts";
import { shellWord } from "../../../platform/text/for_shell.ts";

/**
 * `saves` and `unsaved` are about a running mosquitto that was asked to save. `lost` means that the
 * move has stopped it, and it did not save.
 */
export type MosquittoState = "stopped" | "saves" | "unsaved" | "lost";

/** Returns undefined without `persistence`. */
export function databaseOf({ broker }: Installation, move: MosquittoImport): string | undefined {
  const at = databaseLine(broker);
  return at && (isAbsolute(at.value) ? at.value : move.path(at));
}

/** A line that begins with spaces belongs to the one before it. */
export function lossesAtStop(
  installation: Installation,
  move: MosquittoImport,
  state: MosquittoState,
): string[] {
  if (state === "stopped" || state === "saves") return [];
  const database = databaseOf(installation, move);
  const since = database && existsSync(database)
    ? `${statSync(database).mtime.toISOString().slice(0, 16).replace("T", " ")} UTC`
    : undefined;
  const data = since
    ? `what has changed in its retained messages and sessions since ${since}`
    : "all retained messages and sessions";
  const stale = since ? ` ${database} is stale, and clients get its old values.` : "";
  if (state === "lost") return [`mosquitto did not save at its stop, and lost ${data}.${stale}`];

  const cause = database === undefined
    ? "mosquitto runs without persistence"
    : `mosquitto did not save ${database} when asked to`;
  const { broker } = installation;
  const at = databaseLine(broker);
  const hasPlace = broker.get("persistence_location") !== undefined ||
    isAbsolute(broker.get("persistence_file")?.value ?? "");
  // mosquitto rejects a second persistence_location.
  const missing = [
    ...at ? [] : ["persistence true"],
    ...hasPlace ? [] : ["persistence_location /var/lib/mosquitto/"],
  ].map(shellWord).join(" ");
  return [
    `${cause}, so its stop loses ${data}.${stale} To keep the data, do not restart it, but run:`,
    ...missing ? [`  printf '\\n%s\\n' ${missing} | sudo tee -a ${shellWord(move.source)}`] : [],
    "  sudo systemctl reload mosquitto",
    "  Then run the setup again, which checks that mosquitto saves.",
    ...at === undefined || missing ? [] : [
      isAbsolute(at.value)
        ? `  If it does not, see its log: it needs room and the right to write in ${
          dirname(at.value)
        }.`
        : "  If it does not, make persistence_location an absolute path, and reload again.",
    ],
  ];
}
