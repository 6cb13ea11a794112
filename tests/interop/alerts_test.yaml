# What each alert says yes and no to, for `promtool test rules`.
rule_files:
  - ../../fixtures/prometheus/alerts.yaml

evaluation_interval: 1m

tests:
  - interval: 1m
    input_series:
      - series: 'saguin_channel_reader_missed_records{channel="events", reader="mqtt:van-7", instance="a"}'
        values: "_x9 30x50"
    alert_rule_test:
      - eval_time: 5m
        alertname: SaguinReaderLosesRecords
      - eval_time: 12m
        alertname: SaguinReaderLosesRecords
        exp_alerts:
          - exp_labels: { severity: critical, channel: events, reader: "mqtt:van-7", instance: a }
            exp_annotations:
              summary: "retention of events has passed the reader mqtt:van-7 by 30 records"
              description: >-
                If the reader will return, give the channel longer retention. If not, forget it under Broker > Readers
                on the page, or POST to /v1/actions/forget-reader (both need broker.operations.actions):
                {"channel": "events", "reader": "mqtt:van-7"}

  - interval: 1m
    input_series:
      - series: 'saguin_channel_next_offset{channel="events", instance="a"}'
        values: "1+1000x90"
      - series: 'saguin_channel_consumer_position_min{channel="events", instance="a"}'
        values: "1x90"
      # Far behind, and catching up.
      - series: 'saguin_channel_next_offset{channel="catching", instance="a"}'
        values: "100001x90"
      - series: 'saguin_channel_consumer_position_min{channel="catching", instance="a"}'
        values: "1+500x90"
    alert_rule_test:
      - eval_time: 80m
        alertname: SaguinReaderFallsBehind
        exp_alerts:
          - exp_labels: { severity: warning, channel: events, instance: a }
            exp_annotations:
              summary: "a reader of events is 80000 records behind, and more every minute"

  - interval: 1m
    input_series:
      - series: 'saguin_provider_bytes{provider="disk"}'
        values: "90x30"
      - series: 'saguin_provider_max_bytes{provider="disk"}'
        values: "100x30"
      - series: 'saguin_provider_bytes{provider="open"}'
        values: "90x30"
      - series: 'saguin_provider_max_bytes{provider="open"}'
        values: "0x30"
    alert_rule_test:
      - eval_time: 20m
        alertname: SaguinProviderNearlyFull
        exp_alerts:
          - exp_labels: { severity: warning, provider: disk }
            exp_annotations:
              summary: "storage provider disk is over 85% of its max_bytes"
              description: "Past it publishes are refused. Lower retention, or raise max_bytes."

  - interval: 1m
    input_series:
      # Not there until the first error, then standing still.
      - series: 'saguin_storage_errors_total{provider="disk"}'
        values: "_x19 1x40"
    alert_rule_test:
      - eval_time: 10m
        alertname: SaguinStorageFails
      - eval_time: 22m
        alertname: SaguinStorageFails
        exp_alerts:
          - exp_labels: { severity: critical, provider: disk }
            exp_annotations:
              summary: "storage provider disk fails to write, read or flush"
              description: "While flushes fail, what was acknowledged may not survive a power cut. The log names the error."
      - eval_time: 45m
        alertname: SaguinStorageFails

  - interval: 1m
    input_series:
      - series: 'saguin_group_lag_seconds{channel="events",group="billing"}'
        values: "0+60x20"
    alert_rule_test:
      - eval_time: 8m
        alertname: SaguinGroupLags
      - eval_time: 15m
        alertname: SaguinGroupLags
        exp_alerts:
          - exp_labels: { severity: warning, channel: events, group: billing }
            exp_annotations:
              summary: "group billing has left a record of events unacknowledged for over five minutes"
              description: "/v1/operations/groups says whether members are connected. Add members, or forget a group that is no longer used."

  - interval: 1m
    input_series:
      - series: 'saguin_bridge_connected{bridge="up", instance="a"}'
        values: "1x9 0x50"
      - series: 'saguin_bridge_held{bridge="up", instance="a"}'
        values: "0x9 1x50"
      - series: 'saguin_bridge_stopped{bridge="up", instance="a"}'
        values: "0x9 1x50"
      - series: 'saguin_bridge_parked_topics{bridge="up", instance="a"}'
        values: "0x9 3x50"
      - series: 'saguin_bridge_lag_seconds{bridge="up", instance="a"}'
        values: "60x9 4000x50"
      - series: 'saguin_bridge_unsent_total{cause="keep_full", bridge="up", instance="a"}'
        values: "0x9 1+1x50"
    alert_rule_test:
      - eval_time: 9m
        alertname: SaguinBridgeIsDown
      - eval_time: 30m
        alertname: SaguinBridgeIsDown
        exp_alerts:
          - exp_labels: { severity: warning, bridge: up, instance: a }
            exp_annotations: { summary: bridge up of a has no link }
      - eval_time: 9m
        alertname: SaguinBridgeIsHeld
      - eval_time: 30m
        alertname: SaguinBridgeIsHeld
        exp_alerts:
          - exp_labels: { severity: warning, bridge: up, instance: a }
            exp_annotations: { summary: bridge up of a is held by a refusal }
      - eval_time: 9m
        alertname: SaguinBridgeHasStopped
      - eval_time: 30m
        alertname: SaguinBridgeHasStopped
        exp_alerts:
          - exp_labels: { severity: critical, bridge: up, instance: a }
            exp_annotations: { summary: bridge up of a has stopped and needs a person }
      - eval_time: 20m
        alertname: SaguinBridgeHasParkedTopics
      - eval_time: 30m
        alertname: SaguinBridgeHasParkedTopics
        exp_alerts:
          - exp_labels: { severity: warning, bridge: up, instance: a }
            exp_annotations:
              summary: bridge up of a has 3 parked topics
              description: /v1/operations/bridges?parked=up lists each topic and why the peer refuses it.
      - eval_time: 9m
        alertname: SaguinBridgeLags
      - eval_time: 30m
        alertname: SaguinBridgeLags
        exp_alerts:
          - exp_labels: { severity: warning, bridge: up, instance: a }
            exp_annotations: { summary: bridge up of a is more than an hour behind }
      - eval_time: 9m
        alertname: SaguinBridgeDrops
      - eval_time: 30m
        alertname: SaguinBridgeDrops
        exp_alerts:
          - exp_labels: { severity: critical, bridge: up, instance: a }
            exp_annotations: { summary: bridge up of a drops records }

  - interval: 1m
    input_series:
      # There from the first scrape on, and purged after an hour.
      - series: 'saguin_queue_dead_letters{channel="welds"}'
        values: "3x60 0x10"
    alert_rule_test:
      - eval_time: 50m
        alertname: SaguinDeadLetters
        exp_alerts:
          - exp_labels: { severity: warning, channel: welds }
            exp_annotations:
              summary: "queue welds has 3 dead letters"
              description: "They count until they are offered again or purged under Broker > Queues on the page, or retention removes them."
      - eval_time: 65m
        alertname: SaguinDeadLetters

  # Prometheus is new. Only the events that happened in the last quarter of an hour count.
  - interval: 1m
    input_series:
      - series: 'saguin_uptime_seconds{instance="old"}'
        values: "90000+60x40"
      - series: 'saguin_publish_refused_total{instance="old", reason="long ago"}'
        values: "5000x40"
      - series: 'saguin_storage_errors_total{instance="old", provider="disk"}'
        values: "3x40"
      - series: 'saguin_publish_refused_total{instance="old", reason="first burst"}'
        values: "_x3 300x37"
      - series: 'saguin_uptime_seconds{instance="young"}'
        values: "30+60x40"
      - series: 'saguin_publish_refused_total{instance="young", reason="before the first scrape"}'
        values: "300x40"
    promql_expr_test:
      - expr: sum by (alertname, reason) (ALERTS)
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="SaguinRefusesPublishes", reason="first burst"}', value: 1 }
          - labels: '{alertname="SaguinRefusesPublishes", reason="before the first scrape"}'
            value: 1
      - expr: ALERTS
        eval_time: 25m
