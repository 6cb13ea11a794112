# What each alert says yes and no to, for `promtool test rules`.
rule_files:
  - ../../fixtures/prometheus/alerts.yaml

evaluation_interval: 1m

tests:
  - interval: 1m
    input_series:
      - series: 'saguin_channel_floor_offset{channel="events", instance="a"}'
        values: "1x9 50x50"
      - series: 'saguin_channel_consumer_position_min{channel="events", instance="a"}'
        values: "20x59"
      - series: 'saguin_channel_floor_offset{channel="quiet", instance="a"}'
        values: "1x59"
      - series: 'saguin_channel_consumer_position_min{channel="quiet", instance="a"}'
        values: "1x59"
    alert_rule_test:
      - eval_time: 5m
        alertname: SaguinReaderLosesRecords
      - eval_time: 12m
        alertname: SaguinReaderLosesRecords
        exp_alerts:
          - exp_labels: { severity: critical, channel: events, instance: a }
            exp_annotations:
              summary: "retention of events has passed a reader's position"
              description: "Records that a reader has not had are gone. /v1/operations/consumers says who it is; give the channel longer retention, or let the reader catch up."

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
