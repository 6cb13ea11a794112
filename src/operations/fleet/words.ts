/** Puts a gateway's findings into words. Its report has only their kinds and subjects. */
import type { GatewayFinding } from "../../broker/peers/gateways/health_format.ts";
import { visible } from "../../platform/text/visible.ts";

/** `%` stands for the subject. */
const WORDS = new Map(Object.entries({
  alerts: "Storage or memory has no room for its alerts",
  backup: "The last backup of storage % has failed",
  bridge: "Bridge % is down, is refused, or delivers nothing",
  bridge_drops: "Bridge % has dropped incoming or unstored messages in the last hour",
  bridge_loss: "Bridge % has lost acknowledged records in the last hour, before it could send them",
  certificate: "The certificate % is unusable, has expired, or expires soon",
  dead_letters: "Queue % has dead letters: jobs that have failed or expired",
  delayed_deletion: "Its retention or a changed configuration will delete data of % within a day",
  disk: "Storage % or its disk is full, or nearly full",
  dropped: "Messages for its subscribers were dropped in the last hour",
  duplicate_gateway: "Several gateways that bridge to it use one client id",
  early_deletion: "Storage was nearly full, so it has deleted data of % without waiting for a day",
  edits_file: "The file with the tables and alerts that were saved on its page is missing",
  falling_behind: "Webhook % has fallen behind",
  former_bridge: "Bridge % is no longer configured, but messages still wait for it",
  former_channel: "Channel % is no longer configured, but still has data",
  garbled_state: "Storage % has garbled some of the broker's own state. Check its disk",
  login_back_end: "It cannot check logins with its login back end",
  lost_jobs: "Queue % has lost jobs that a refill does not bring back",
  memory: "Its memory is near the limit, so clients are slowed or refused",
  misfit: "Values did not fit table % in the last hour",
  missed: "An AMQP queue has missed messages in the last hour",
  missed_birth: "It has missed a Sparkplug birth, so values may be in wrong columns",
  missing_database: "Storage % began empty beside the backups of an earlier database",
  missing_channel_rule:
    "Channel % has refused publishes or readers in the last hour, for lack of an ACL rule",
  no_consumer: "An AMQP queue has messages and no consumer",
  no_worker: "Queue % has jobs and no worker",
  not_erased: "Data that an operator deleted is still in %",
  not_salvaged: "Storage % is damaged, and is not salvaged",
  outdated_values: "Subscribers of channel % may get outdated values until a restart",
  parked: "Bridge % has parked topics that its peer keeps refusing. Check the peer's permissions",
  peer_lacks: "The peer of bridge % lacks records, or may lack them, as after a restore",
  position_past_end:
    "A reader was beyond the end of its channel, so storage % may have lost records",
  presence: "The presence of its clients is out of date, or events of it were dropped",
  reader_passed: "Retention of % is deleting records that a reader has not read",
  room_needed:
    "It has begun to delete old data of %, which has no period, because it needs the room",
  records_lost: "A reader has lost records of % in the last hour",
  reload: "Its last reload has failed, so the old settings still apply",
  restart_needed: "Some of its changed settings are not in force until a restart",
  rule_flapping: "Alert rule % fires and resolves again and again",
  rule_unmatched: "Alert rule % matches no row of its table",
  salvage: "Storage % was damaged and has been salvaged, so data may be lost",
  slow_link: "Bridge % is slower than its link allows",
  sparkplug_certificates: "A Sparkplug certificate is not stored",
  storage: "Storage % fails to write or read, or is damaged. Check its disk",
  subscriber_loss: "Its subscribers have lost acknowledged messages in the last hour",
  suspended_binding: "An AMQP binding is suspended, because its user lacks the permission",
  tokens: "It cannot check tokens",
  unstored_sessions: "Durable sessions are not stored, because storage is full",
  closed_listener: "Listener % admits nobody, because it faces the network and has no logins",
  unused_data: "Storage % has started empty, while earlier data lies unused",
  unused_provider: "Storage % has settings, but stores nothing",
  users: "Its run-time users conflict with its files, or a change of one was not stored",
  wills_not_kept:
    "It cannot keep track of Wills in %, so a dead device may show its earlier values",
}));

export function findingInWords(finding: GatewayFinding) {
  const [kind, subject] = finding.map((part) => visible(part));
  const text = WORDS.get(kind)?.replace(" %", () => subject && ` ${subject}`) ??
    `It reports “${kind}”${subject && ` of ${subject}`}, which this version has no words for`;
  return { kind, subject, text };
}
