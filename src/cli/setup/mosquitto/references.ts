/** Finds the units and the hooks of certbot that refer to mosquitto, and says what becomes of each. */
import { existsSync, statSync } from "node:fs";
import { basename } from "node:path/posix";
import { readText } from "../../../mosquitto/move.ts";

export const CERTBOT = "/etc/letsencrypt";

/** A file hides one of the same name in a later folder. */
const UNIT_FOLDERS = [
  "/etc/systemd/system",
  "/run/systemd/system",
  "/run/systemd/generator",
  "/usr/local/lib/systemd/system",
  "/usr/lib/systemd/system",
  "/lib/systemd/system",
];

const DEPENDENCY =
  /^(Requires|Requisite|BindsTo|PartOf|Wants|Upholds|After|Before|Conflicts)\s*=(.*\s)?mosquitto\.service(\s|$)/;
const COMMAND = /^Exec\w+\s*=.*\b(systemctl|service|pkill|killall|pidof)\b.*\bmosquitto(?![\w-])/;

/** The clients mosquitto_pub and mosquitto_sub work as before. */
const BROKER_NAME = /mosquitto(?!_(pub|sub|rr))/;

export function unitsThatName(): string[] {
  const paths = UNIT_FOLDERS.toReversed().flatMap((folder) =>
    namesIn(folder).flatMap((path) => /\.(d|requires)$/.test(path) ? namesIn(path) : path)
      .map((path) => [path.slice(folder.length + 1), path] as const)
  );
  return [...new Map(paths)].flatMap(([name, path]) => {
    const unit = name.replace(/\.(d|requires)\/.*/, "");
    if (/^(mosquitto|saguin|saguin-check)\.service$/.test(unit)) return [];
    const lines = name.includes(".requires/") ? [`Requires=${basename(name)}`] : linesIn(path);
    const keys = new Set(lines.flatMap((line) => DEPENDENCY.exec(line)?.[1] ?? []));
    const written = [...keys].map((key) => `${key}=`).join(" and ");
    return [
      ...keys.size === 0
        ? []
        : [`${unit} names mosquitto.service in ${written} (${path}). ${fate(keys)}`],
      ...lines.some((line) => COMMAND.test(line))
        ? [`${unit} has a command for mosquitto (${path}). Change it to saguin.`]
        : [],
    ];
  });
}

function fate(keys: ReadonlySet<string>): string {
  if (keys.has("BindsTo") || keys.has("Requisite")) {
    return "It will not run until you change that to saguin.service.";
  }
  return keys.has("Requires") || keys.has("Wants") || keys.has("Upholds")
    ? "That would start mosquitto again, which a drop-in will prevent. The unit goes on working."
    : "Change that to saguin.service.";
}

export function hooksThatName(): string[] {
  const names = (path: string) => linesIn(path).some((line) => BROKER_NAME.test(line));
  const scripts = namesIn(`${CERTBOT}/renewal-hooks`).flatMap(namesIn).filter(names);
  const settings = [`${CERTBOT}/cli.ini`, ...namesIn(`${CERTBOT}/renewal`)].filter((path) =>
    linesIn(path).some((line) => {
      const [, command, program] = /^\w+[-_]hook\s*=\s*["']?((\S+?)(?:["'\s].*)?)$/.exec(line) ??
        [];
      return command !== undefined &&
        (BROKER_NAME.test(command) || program.startsWith("/") && names(program));
    })
  );
  return [...scripts, ...settings].filter((path) => basename(path) !== "saguin-setup").map((path) =>
    `A hook of certbot refers to mosquitto (${path}). Remove that part, which may fail without mosquitto.`
  );
}

/** Returns the paths in a folder, or none if there is no such folder. */
export function namesIn(folder: string): string[] {
  if (!existsSync(folder) || !statSync(folder).isDirectory()) return [];
  return [...Deno.readDirSync(folder)].map(({ name }) => `${folder}/${name}`).sort();
}

/** Leaves out comments. A masked unit and a broken link have no lines. */
function linesIn(path: string): string[] {
  if (!existsSync(path) || !statSync(path).isFile()) return [];
  return readText(path).replaceAll("\\\n", " ").split("\n").map((line) => line.trim())
    .filter((line) => !/^[#;]/.test(line));
}
