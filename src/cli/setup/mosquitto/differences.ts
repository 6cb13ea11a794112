/**
 * Says what a move changes. A concern comes from this installation's own settings or data, and needs
 * the user's yes. A difference is the same for every mosquitto, or touches no client.
 */
import { CLOUD_FILTERS } from "../../../mosquitto/acl_file.ts";
import type { Installation } from "../../../mosquitto/installation.ts";
import type { MosquittoImport, Remark } from "../../../mosquitto/move.ts";
import { CONFIGURATION_FILE } from "../../init_template.ts";
import type { ConvertedSite } from "./converted_site.ts";
import { ruleDifferences } from "./rule_differences.ts";
import { lossesAtStop, type MosquittoState } from "./saving.ts";

/** The service takes care of these, and `EVERY_BROKER` says where the log is. */
const NEEDS_NO_ACTION = /^(user|pid_file|log_dest|autosave_\w+)$/;
const ABOUT_THE_LOG = /^(log_\w+|connection_messages)$/;

const EVERY_BROKER = [
  "A client must send its CONNECT within 10 seconds (broker.limits.connect_timeout).",
  "A client whose filters overlap gets one copy of a message.",
  "A full session queue drops its oldest message instead of the newest.",
  "Messages, queues and sessions have limits (broker.limits), also where mosquitto had none.",
  "$SYS has no topics for load, memory or the log, and none for the state of bridges from other brokers.",
  "The log is in the journal (journalctl -u saguin).",
];

/** @param clientIds those of the saved sessions */
export function differencesOf(
  installation: Installation,
  move: MosquittoImport,
  site: ConvertedSite,
  state: MosquittoState,
  clientIds: readonly string[],
): { concerns: string[]; differences: string[] } {
  const concerns = lossesAtStop(installation, move, state);
  const differences = new Set<string>();
  for (const note of move.notes) {
    const line = move.lineOf(note);
    if (NEEDS_NO_ACTION.test(line.key)) continue;
    if (state !== "stopped" && note.includes("stop mosquitto first")) continue;
    if (note.includes("has no ACL file, but")) {
      differences.add(
        "On listeners without an ACL file, a topic that begins with $ now needs a rule in the role " +
          `everything of ${move.directory}/acl.yaml. ${CLOUD_FILTERS.join(", ")} have one.`,
      );
    } else if (ABOUT_THE_LOG.test(line.key) || /nothing is needed|is always on in/.test(note)) {
      differences.add(note);
    } else concerns.push(aboutBridge(note, line, installation, move) ?? note);
  }
  if (state === "saves" || state === "unsaved") {
    concerns.push(
      ...installation.bridges.map(({ head }) =>
        `Messages that still wait for the bridge ${head.value} when mosquitto stops are not carried over.`
      ),
    );
  }
  concerns.push(...ruleDifferences(site.listeners, move, clientIds), ...clientDifferences(site));
  for (const sentence of EVERY_BROKER) differences.add(sentence);
  if (site.configuration.main.at(["broker", "retained", "qos0_commit_interval"])) {
    differences.add("A crash loses up to 30 seconds of retained QoS 0 messages.");
  }
  if (site.hasClientIdRules) {
    differences.add("An ACL rule with %c grants nothing to a client whose id has /, + or #.");
  }
  return { concerns, differences: [...differences] };
}

/** The converter's words for these two are too short for a user who has not yet seen saguin.yaml. */
function aboutBridge(
  note: string,
  line: Remark,
  { bridges }: Installation,
  move: MosquittoImport,
): string | undefined {
  const name = bridges.find(({ head, lines }) => head === line || lines.includes(line))?.head.value;
  const file = `${move.directory}/${CONFIGURATION_FILE}`;
  if (note.includes("write keep: none")) {
    return `The bridge ${name} now keeps waiting messages over a restart, so an old command can ` +
      `arrive late. To keep none, write keep: none in that rule of the bridge in ${file}.`;
  }
  if (note.includes("write status_topic")) {
    return `The bridge ${name} no longer tells the other broker whether it is connected. If ` +
      `something there needs that, give the bridge a status_topic in ${file}.`;
  }
}

function clientDifferences({ listeners, isRestricted }: ConvertedSite): string[] {
  const tls = listeners.flatMap(({ keys }) => keys.tls as { client_ca_file?: string } ?? []);
  return [
    ...isRestricted
      ? [
        "A publish that the ACL forbids is refused, and not dropped silently. At QoS 1 or 2, that " +
        "disconnects an MQTT 3.1.1 client, and blocks a mosquitto that bridges here with that version.",
        "A client that may not publish to the topic of its Will cannot connect.",
      ]
      : [],
    ...tls.length > 0 ? ["TLS has no CBC ciphers, which some old devices need."] : [],
    ...tls.some(({ client_ca_file }) => client_ca_file)
      ? ["Client certificates of X.509 version 1 are refused."]
      : [],
  ];
}
