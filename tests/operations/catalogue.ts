type Metric = readonly [name: string, type: string, ...labels: string[]];

/**
 * The catalogue of metrics: name, type and labels. Every name is permanent;
 * a line changes here only when a metric is added. What names
 * another runtime is not published.
 */
export const CATALOGUE: readonly Metric[] = [
  ["saguin_build_info", "gauge", "version", "broker_id"],
  ["saguin_uptime_seconds", "gauge"],
  ["saguin_connections", "gauge"],
  ["saguin_connections_by_protocol", "gauge", "protocol"],
  ["saguin_connections_total", "counter"],
  ["saguin_sessions_offline", "gauge"],
  ["saguin_subscriptions", "gauge"],
  ["saguin_max_session_expiry_seconds", "gauge"],
  ["saguin_session_expiry_shortened_total", "counter"],
  ["saguin_sessions_restored_total", "counter"],
  ["saguin_sessions_dropped_total", "counter", "cause"],
  ["saguin_session_queue_messages", "gauge"],
  ["saguin_session_queue_bytes", "gauge"],
  ["saguin_wills_published_total", "counter", "cause"],
  ["saguin_wills_cancelled_total", "counter"],
  ["saguin_wills_waiting", "gauge"],
  ["saguin_retained_messages", "gauge"],
  ["saguin_qos2_held", "gauge"],
  ["saguin_qos2_abandoned_total", "counter"],
  ["saguin_qos2_max_inflight_per_client", "gauge"],
  ["saguin_bytes_received_total", "counter"],
  ["saguin_bytes_sent_total", "counter"],
  ["saguin_publishes_received_total", "counter"],
  ["saguin_deliveries_sent_total", "counter"],
  ["saguin_deliveries_refused_total", "counter"],
  ["saguin_published_total", "counter", "channel"],
  ["saguin_connections_refused_total", "counter", "reason"],
  ["saguin_publish_refused_total", "counter", "reason"],
  ["saguin_subscriptions_refused_total", "counter", "reason"],
  ["saguin_broadcast_unmatched_total", "counter"],
  ["saguin_store_after_messages_total", "counter", "way"],
  ["saguin_deliveries_dropped_total", "counter"],
  ["saguin_deliveries_expired_total", "counter"],
  ["saguin_deliveries_evicted_total", "counter"],
  ["saguin_shares_held_total", "counter"],
  ["saguin_shares_drained_total", "counter"],
  ["saguin_shares_dropped_total", "counter", "cause"],
  ["saguin_session_deliveries_dropped_total", "counter", "cause"],
  ["saguin_channel_info", "gauge", "channel", "filter", "type", "provider"],
  ["saguin_channel_records", "gauge", "channel"],
  ["saguin_channel_bytes", "gauge", "channel"],
  ["saguin_channel_next_offset", "gauge", "channel"],
  ["saguin_channel_floor_offset", "gauge", "channel"],
  ["saguin_channel_retention_removed_total", "counter", "channel"],
  ["saguin_channel_consumer_position_min", "gauge", "channel"],
  ["saguin_channel_consumers", "gauge", "channel"],
  ["saguin_channel_partitioned_consumers", "gauge", "channel"],
  ["saguin_channel_position_lost_total", "counter", "channel"],
  ["saguin_latest_superseded_total", "counter", "channel"],
  ["saguin_channel_reader_missed_records", "gauge", "channel", "reader"],
  ["saguin_queue_dead_letters", "gauge", "channel"],
  ["saguin_queue_depth", "gauge", "channel"],
  ["saguin_queue_inflight", "gauge", "channel"],
  ["saguin_queue_delivered_total", "counter", "channel"],
  ["saguin_queue_acknowledged_total", "counter", "channel"],
  ["saguin_queue_returned_total", "counter", "channel"],
  ["saguin_queue_redelivered_total", "counter", "channel"],
  ["saguin_queue_dead_lettered_total", "counter", "channel"],
  ["saguin_queue_expired_total", "counter", "channel"],
  ["saguin_queue_retain_ignored_total", "counter", "channel"],
  ["saguin_group_lag_records", "gauge", "channel", "group", "filter"],
  ["saguin_group_lag_seconds", "gauge", "channel", "group", "filter"],
  ["saguin_group_members", "gauge", "channel", "group", "filter"],
  ["saguin_provider_info", "gauge", "provider", "type"],
  ["saguin_provider_bytes", "gauge", "provider"],
  ["saguin_provider_estimated_memory_bytes", "gauge", "provider"],
  ["saguin_provider_max_bytes", "gauge", "provider"],
  ["saguin_storage_errors_total", "counter", "provider"],
  ["saguin_storage_failed_checksums_total", "counter", "provider"],
  ["saguin_storage_commits_total", "counter", "provider", "closed_by"],
  ["saguin_storage_committed_records_total", "counter", "provider"],
  ["saguin_provider_publish_commit_max_records", "gauge", "provider"],
  ["saguin_runtime_heap_used_bytes", "gauge"],
  ["saguin_runtime_heap_bytes", "gauge"],
  ["saguin_runtime_heap_limit_bytes", "gauge"],
  ["saguin_runtime_external_bytes", "gauge"],
  ["saguin_runtime_resident_bytes", "gauge"],
  ["saguin_runtime_allocated_bytes_total", "counter"],
  ["saguin_runtime_cpu_seconds_total", "counter", "mode"],
  ["saguin_runtime_event_loop_lag_seconds", "gauge"],
  ["saguin_runtime_timers_fired_total", "counter"],
  ["saguin_runtime_timers_late_seconds_total", "counter"],
  ["saguin_runtime_workers", "gauge", "provider"],
  ["saguin_memory_limit_bytes", "gauge"],
  ["saguin_memory_state", "gauge"],
  ["saguin_memory_held_bytes", "gauge", "holder"],
  ["saguin_problems", "gauge", "kind", "severity"],
];

/** What follows where AMQP is configured. */
export const AMQP_CATALOGUE: readonly Metric[] = [
  ["saguin_amqp_connections", "gauge"],
  ["saguin_amqp_channels", "gauge"],
  ["saguin_amqp_queue_messages", "gauge", "queue", "state"],
  ["saguin_amqp_queue_dropped_total", "counter", "queue", "cause"],
  ["saguin_amqp_published_total", "counter"],
  ["saguin_amqp_confirmed_total", "counter"],
  ["saguin_amqp_returned_total", "counter"],
  ["saguin_amqp_refused_total", "counter", "code"],
  ["saguin_amqp_queue_full_total", "counter"],
  ["saguin_amqp_died_total", "counter", "reason"],
  ["saguin_amqp_dead_letters_waiting", "gauge"],
  ["saguin_amqp_dead_letters_dropped_total", "counter"],
  ["saguin_crossing_properties_left_out_total", "counter"],
  ["saguin_crossing_withheld_total", "counter", "cause"],
  ["saguin_crossing_skipped_total", "counter", "direction", "cause"],
];

/** What follows where ingest is configured. */
export const INGEST_CATALOGUE: readonly Metric[] = [
  ["saguin_ingest_rows_total", "counter", "table"],
  ["saguin_ingest_misfits_total", "counter", "table", "column"],
];

/** What follows where a provider has a `backup_dir`. */
export const BACKUP_CATALOGUE: readonly Metric[] = [
  ["saguin_backup_age_seconds", "gauge", "provider"],
  ["saguin_backup_failures_total", "counter", "provider"],
];

/** What follows where a listener has TLS. */
export const CERTIFICATE_CATALOGUE: readonly Metric[] = [
  ["saguin_certificate_expiry_timestamp_seconds", "gauge", "listener"],
];

/** What follows where `broker.auth.http` is set. */
export const BACK_END_CATALOGUE: readonly Metric[] = [
  ["saguin_login_back_end_requests_total", "counter", "question", "result"],
  ["saguin_login_back_end_open_requests", "gauge", "question"],
  ["saguin_login_back_end_cache_hits_total", "counter"],
  ["saguin_login_back_end_cached_answers", "gauge"],
];

/** What follows where `broker.auth.users` is set. */
export const USER_CATALOGUE: readonly Metric[] = [
  ["saguin_users", "gauge"],
  ["saguin_user_changes_total", "counter", "outcome"],
];

/** What follows where `broker.auth.jwt` is configured. */
export const TOKEN_CATALOGUE: readonly Metric[] = [
  ["saguin_token_logins_total", "counter", "answer"],
  ["saguin_token_key_fetches_total", "counter", "outcome"],
  ["saguin_token_keys", "gauge"],
];

/** What follows once presence has been on. */
export const PRESENCE_CATALOGUE: readonly Metric[] = [
  ["saguin_presence_clients", "gauge", "status"],
  ["saguin_presence_events_total", "counter", "event"],
  ["saguin_presence_events_dropped_total", "counter", "cause"],
  ["saguin_presence_events_waiting", "gauge"],
  ["saguin_presence_states_evicted_total", "counter"],
];

/** What a broker has while it lists gateways. */
export const GATEWAY_CATALOGUE: readonly Metric[] = [["saguin_gateways", "gauge", "state"]];

/** What follows in a broker with its services. */
export const ALERT_CATALOGUE: readonly Metric[] = [["saguin_alerts_firing", "gauge", "rule"]];

/** Families that print nothing until their event has happened. */
export const ON_EVENT: readonly string[] = [
  "saguin_provider_estimated_memory_bytes",
  "saguin_wills_published_total",
  "saguin_connections_refused_total",
  "saguin_publish_refused_total",
  "saguin_subscriptions_refused_total",
  "saguin_channel_consumer_position_min",
  "saguin_channel_reader_missed_records",
  "saguin_group_lag_records",
  "saguin_group_lag_seconds",
  "saguin_group_members",
  "saguin_storage_errors_total",
  "saguin_storage_failed_checksums_total",
  "saguin_problems",
];

/** What follows where there are bridges; their own tests scrape it. */
export const BRIDGE_CATALOGUE: readonly Metric[] = [
  ["saguin_bridge_info", "gauge", "bridge", "peer"],
  ["saguin_bridge_connected", "gauge", "bridge"],
  ["saguin_bridge_stopped", "gauge", "bridge"],
  ["saguin_bridge_held", "gauge", "bridge"],
  ["saguin_bridge_lag_records", "gauge", "bridge"],
  ["saguin_bridge_lag_seconds", "gauge", "bridge"],
  ["saguin_bridge_sent_total", "counter", "bridge"],
  ["saguin_bridge_loops_skipped_total", "counter", "bridge"],
  ["saguin_bridge_unsent_total", "counter", "bridge", "cause"],
  ["saguin_bridge_received_total", "counter", "bridge"],
  ["saguin_bridge_unstored_total", "counter", "bridge", "cause"],
  ["saguin_bridge_reconnects_total", "counter", "bridge"],
  ["saguin_bridge_retries_total", "counter", "bridge"],
  ["saguin_bridge_parked_topics", "gauge", "bridge"],
  ["saguin_bridge_parked_records", "gauge", "bridge"],
];

/** What follows where `broker.http` is set. */
export const HTTP_CATALOGUE: readonly Metric[] = [
  ["saguin_http_connections", "gauge"],
  ["saguin_http_requests_total", "counter", "route", "status"],
];
