/**
 * Says what a move changes. A concern comes from this installation's own settings or data, and needs
 * the user's yes. A difference is the same for every mosquitto, or touches no client.
 */
import { existsSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path/posix";
import type { Installation } from "../../../mosquitto/installation.ts";
import type { MosquittoImport } from "../../../mosquitto/move.ts";
import type { ConvertedSite } from "./converted_site.ts";

/** The keys about mosquitto's process and its log. */
const HOUSEKEEPING = /^(user|pid_file|log_\w+|connection_messages|autosave_\w+)$/;

const EVERY_BROKER = [
  "A client must send its CONNECT within 10 seconds (broker.limits.connect_timeout).",
  "A client whose filters overlap gets one copy of a message.",
  "A full session queue drops its oldest message instead of the newest.",
  "Messages, queues and sessions have limits (broker.limits), also where mosquitto had none.",
];

export interface Account {
  readonly uid: number;
  readonly gid: number;
}

/** @param runsAs is undefined if mosquitto is stopped */
export function differencesOf(
  installation: Installation,
  move: MosquittoImport,
  site: ConvertedSite,
  runsAs: Account | undefined,
): { concerns: string[]; differences: string[] } {
  const concerns: string[] = [];
  const differences: string[] = [];
  for (const note of move.notes) {
    const { key } = move.lineOf(note);
    // mosquitto writes its first database after half an hour, or when it stops.
    const isUnwritten = key === "persistence" && note.includes("stop mosquitto first");
    if (isUnwritten && runsAs !== undefined) continue;
    const isHarmless = HOUSEKEEPING.test(key) || /nothing is needed|is always on in/.test(note);
    (isHarmless ? differences : concerns).push(note);
  }
  concerns.push(...runsAs ? lossesAtStop(installation, runsAs) : [], ...clientDifferences(site));
  differences.push(...EVERY_BROKER);
  if (site.configuration.main.at(["broker", "retained", "qos0_commit_interval"])) {
    differences.push("A crash loses up to 30 seconds of retained QoS 0 messages.");
  }
  return { concerns, differences };
}

function lossesAtStop({ broker, bridges }: Installation, runsAs: Account): string[] {
  const losses = bridges.map(({ head }) =>
    `Messages that still wait for the bridge ${head.value} when mosquitto stops are not carried over.`
  );
  if (!broker.flag("persistence")) {
    losses.push(
      "mosquitto runs without persistence, so its stop loses all retained messages and sessions. " +
        "To keep them, give it persistence true and a persistence_location, and reload it first.",
    );
    return losses;
  }
  // A service runs in the root folder.
  const [location, name] = ["location", "file"].map((key) =>
    broker.get(`persistence_${key}`)?.value
  );
  const folder = dirname(resolve("/", location ?? "", name ?? "mosquitto.db"));
  if (!mayWrite(runsAs, folder)) {
    losses.push(
      `mosquitto seems unable to save its database in ${folder}, so its stop loses the retained ` +
        "messages and sessions that it has not saved. Let it write there first.",
    );
  }
  return losses;
}

function mayWrite(account: Account, folder: string): boolean {
  if (!existsSync(folder)) return false;
  const { uid, gid, mode } = statSync(folder);
  const bit = uid === account.uid ? 0o200 : gid === account.gid ? 0o020 : 0o002;
  return account.uid === 0 || (mode & bit) !== 0;
}

function clientDifferences({ listeners, isRestricted }: ConvertedSite): string[] {
  const tls = listeners.flatMap(({ keys }) => keys.tls as { client_ca_file?: string } ?? []);
  return [
    ...isRestricted
      ? [
        "A publish that the ACL forbids is refused, and not dropped silently. At QoS 1 or 2, that " +
        "disconnects an MQTT 3.1.1 client.",
        "A client that may not publish to the topic of its Will cannot connect.",
      ]
      : [],
    ...tls.length > 0 ? ["TLS has no CBC ciphers, which some old devices need."] : [],
    ...tls.some(({ client_ca_file }) => client_ca_file)
      ? ["Client certificates of X.509 version 1 are refused."]
      : [],
  ];
}
