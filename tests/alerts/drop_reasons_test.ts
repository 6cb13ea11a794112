import assert from "node:assert/strict";
import { AMQP_COUNTERS } from "../../src/amqp/counters.ts";
import { BROKER_COUNTERS } from "../../src/broker/diagnostics/counters.ts";
import * as catalogues from "../operations/catalogue.ts";
import { ALERT_KINDS, DOCUMENTED, reasonsOf } from "./drop_reasons.ts";

/** Every other counter is taken to count dropped messages, so a new one needs a decision. */
const NO_DROPS = `
  connections connections_refused session_expiry_shortened sessions_restored subscriptions_refused
  wills_published wills_cancelled bytes_received bytes_sent publishes_received published publish_refused
  deliveries_sent store_after_messages shares_held shares_drained
  queue_delivered queue_acknowledged queue_returned queue_redelivered queue_retain_ignored
  storage_errors storage_commits storage_committed_records backup_failures ingest_rows ingest_misfits
  runtime_allocated_bytes runtime_cpu_seconds runtime_timers_fired runtime_timers_late_seconds
  amqp_published amqp_confirmed amqp_returned amqp_refused amqp_queue_full crossing_properties_left_out
  login_back_end_requests login_back_end_cache_hits user_changes token_logins token_key_fetches
  presence_events bridge_sent bridge_received bridge_reconnects bridge_retries http_requests
`.match(/\w+/g).map((name) => `saguin_${name}_total`);

/** Returns the quoted words and the keys of a declaration. */
function declared(file: string, declaration: RegExp): string[] {
  const source = Deno.readTextFileSync(new URL(`../../src/${file}`, import.meta.url));
  return declaration.exec(source)[1].match(/(?<=")\w+(?=")|\w+(?=\??:)/g);
}

/** The causes that no table of counters lists. */
const CAUSES = {
  saguin_bridge_unsent_total: declared("bridge/context.ts", /readonly unsent:(.*?)\};/s),
  saguin_bridge_unstored_total: declared("bridge/context.ts", /readonly unstored =(.*?);/s),
  saguin_amqp_died_total: declared("amqp/counters.ts", /type DeathReason =(.*?);/s),
  saguin_amqp_copies_missed_total: declared("amqp/counters.ts", /type MissCause =(.*?);/s),
  saguin_crossing_skipped_total: declared("amqp/counters.ts", /type SkipCause =(.*?);/s),
  saguin_amqp_queue_dropped_total: declared(
    "server/services/amqp_metrics.ts",
    /"queue_dropped_total".*?\[(.*?)\],?\s*\]/s,
  ),
  saguin_presence_events_dropped_total: declared(
    "broker/presence/writer.ts",
    /readonly dropped =(.*?);/s,
  ),
};

Deno.test("every reason for which a message is counted as dropped has an alert, or the manual says that it has none", () => {
  const rows = [BROKER_COUNTERS, AMQP_COUNTERS].flatMap(Object.values).filter(({ metric }) =>
    metric
  );
  const metrics = [
    ...Object.values(catalogues).flat().filter(Array.isArray),
    ...rows.map(({ metric, type = "counter", label }) => [metric, type, label]),
  ];
  const reasons = metrics.flatMap(([name, type, ...labels]) => {
    if (type !== "counter" || NO_DROPS.includes(name)) return [];
    const causes = CAUSES[name] ?? rows.find(({ metric }) => metric === name)?.values ?? [];
    const hasCauses = labels.includes("cause") || labels.includes("reason");
    assert.equal(causes.length > 0, hasCauses, `the causes of ${name}`);
    return reasonsOf(name, causes);
  });
  assert.deepEqual(DOCUMENTED.map(({ reason }) => reason).sort(), [...new Set(reasons)].sort());
  for (const { reason, alert } of DOCUMENTED) {
    assert.ok(alert === "none" || ALERT_KINDS.includes(alert), reason);
  }
});
