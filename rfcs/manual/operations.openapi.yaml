openapi: "3.1.0"
info:
  title: "saguin: operations"
  version: "1"
  description: >-
    The routes of broker.operations. Callers log in as operators. One without scopes may read and may change nothing. Saving, deleting
    data and the changes below /api need the scope all or everything. A listener without passwords answers 403 to a caller without the
    token, except for /health and /metrics, unless an anonymous MQTT client on the machine may read #.
  license: {name: MIT, identifier: MIT}
servers: [{url: "http://127.0.0.1:9883"}]
security: [{password: []}, {link: []}, {certificate: []}, {}]
tags:
  - {name: monitoring}
  - name: actions
    description: >-
      They need broker.operations.actions, and answer once their changes are stored, or with 202 after 20 seconds. 400 is a wrong
      body, 403 a missing scope, 404 an unknown target, 409 a target in use, and 503 full or failed storage. If an action fails
      partway, its changes remain and `done` counts them. The scope /v1/actions does not cover publish, delete-retained, drop-channel
      and delete-now.
  - {name: users, description: "They exist with broker.auth.users, and need the scope /v1/users."}
  - {name: amqp, description: A part of RabbitMQ's management API. It exists with broker.amqp.}
paths:
  /:
    get:
      tags: [monitoring]
      summary: Get the web page.
      responses:
        "200": {description: The answer., content: {text/html: {}}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /health:
    get:
      tags: [monitoring]
      summary: Ask whether the broker serves clients.
      security: []
      responses:
        "200":
          description: The answer.
          content:
            application/json: {schema: {type: object, required: [status], properties: {status: {type: string}}}}
        "503":
          description: "The broker stands by, or is not well."
          content:
            application/json: {schema: {type: object, required: [status], properties: {status: {type: string}}}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /metrics:
    get:
      tags: [monitoring]
      summary: Get the metrics in the text format of Prometheus.
      responses:
        "200": {description: The answer., content: {text/plain: {}}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/acl:
    get:
      tags: [monitoring]
      summary: Explain the rights of a user.
      parameters:
        - {name: user, in: query, required: true, schema: {type: string}}
        - {name: client_id, in: query, schema: {type: string}}
        - {name: listener, in: query, schema: {type: string}}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [acl_file]
                properties:
                  acl_file: {type: [string, "null"]}
                  everything_allowed: {type: boolean}
                  taken_by_channels: {type: array, description: "The parts of topic rules that lie in a channel, and so are not granted."}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/bridges:
    get:
      tags: [monitoring]
      summary: "List the bridges, or the parked topics of one."
      description: |
        A bridge's state is connecting, connected or down. lag_records counts the stored records that it will send, and is
        too high at first for a large backlog. A bridge lists its first 20 parked topics, and ?parked= gives 1,000 at a time.
        healing is true while values are compared, and healed counts the copied ones. advice suggests a setting for a slow
        backlog. suspected_topic names the topic on which a webhook's receiver seems to fail.

        unsent counts outgoing messages that were dropped, by cause:
        - peer_refused: the peer refused it for good, or an operator skipped it. The local copy stays.
        - broadcast_refused: the link was down or the peer refused it, and no channel or buffer had a copy.
        - live_queue_full: the link was too slow for the 32 MiB of unstored messages that wait in memory.
        - keep_full, retention: a full buffer or the channel's retention deleted it first.
        - damage: a damaged database lost it.
        - expired: its Message Expiry Interval, or the retention period of its latest channel, had passed.
        - superseded: the topic had a newer value.
        - unmappable: the rule gave an empty topic, or one with a leading $ that the rule does not spell out.
        - denied: a webhook's local_user may not read the topic.

        unstored counts incoming messages that were dropped:
        - no_rule: no inbound rule matches it.
        - never_accepted: this broker would refuse it from any client, for example for its size.
        - queue_full: it came at QoS 0 while storage was full or failing.
      parameters:
        - {name: parked, in: query, description: The bridge whose parked topics are listed., schema: {type: string}}
        - {name: from, in: query, description: How many parked topics to skip., schema: {type: integer}}
      responses:
        "200":
          description: The answer.
          content: {application/json: {schema: {type: object, properties: {bridges: {type: array, items: {}}}}}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/config:
    get:
      tags: [monitoring]
      summary: Get the configuration without its secrets.
      parameters: [{name: section, in: query, schema: {type: string}}]
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                properties:
                  broker: {type: object}
                  channels: {type: object}
                  bridges: {type: object}
                  ingest: {type: object}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/consumers:
    get:
      tags: [monitoring]
      summary: List the readers of each channel and their positions.
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema: {type: object, required: [channels], properties: {channels: {type: array, items: {}}}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/alerts:
    get:
      tags: [monitoring]
      summary: List the firing alerts.
      description: >-
        It needs no scope of its own. An operator gets the alerts of the tables that it may read, and
        those of the broker if it may read the overview. Each is the message that announced it.
      parameters:
        - {name: rule, in: query, description: Lists only the alerts of this rule., schema: {type: string}}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [alerts]
                properties:
                  alerts:
                    type: array
                    items:
                      type: object
                      required: [state, rule, topic, value, since, text]
                      properties:
                        broker: {type: string}
                        time: {type: string}
                        state: {type: string}
                        rule: {type: string}
                        title: {type: string}
                        topic: {type: string}
                        by: {type: string}
                        value: {}
                        since: {type: string}
                        text: {type: string}
                        table: {type: string}
                        value_column: {type: string}
                        by_column: {type: string}
                        muted_until: {type: string, description: "Only a muted alert has this, holds and text_now."}
                        holds: {type: boolean, description: Whether the condition holds by the readings.}
                        text_now: {type: string, description: What the readings say.}
                        since_now: {type: string, description: "When a muted alert last began by the readings, unless it has ended by them."}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/alerts/history:
    get:
      tags: [monitoring]
      summary: Get a page of the alerts that have ended, the newest end first.
      description: >-
        It keeps to the operator's scopes as the firing alerts do. A row has their rule, title, topic, by, table, value_column,
        by_column, text and since. It also has until, and ended, which is resolved, dismissed or removed. If its first reading
        was over two minutes old, dated_since and dated_until have the times of its readings.
      parameters:
        - {name: rule, in: query, schema: {type: string}}
        - {name: table, in: query, schema: {type: string}}
        - {name: topic, in: query, description: "An exact topic, and no filter.", schema: {type: string}}
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/alerts/status:
    get:
      tags: [monitoring]
      summary: Say what each rule watches, and who receives alerts.
      description: >-
        It needs no scope of its own. An operator gets the rules of the tables that it may read. Receivers have names and reasons only
        with the scope /v1/operations/bridges or, for subscribers, /v1/operations/sessions.
      parameters:
        - {name: keys, in: query, description: "With true, each rule has its keys as they are written.", schema: {type: boolean}}
        - {name: phone, in: query, description: "With true, the answer has phone. The broker makes its topic when it is first shown.", schema: {type: boolean}}
      responses:
        "200": {$ref: "#/components/responses/AlertsStatus"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/alerts/test:
    post:
      tags: [monitoring]
      summary: Publish a test on $SYS/alerts/_test.
      description: It needs the same rights as deleting data. Poll alerts/status for the outcome.
      responses:
        "200": {$ref: "#/components/responses/AlertsStatus"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/devices:
    get:
      tags: [monitoring]
      summary: Get a page of the devices, worst first.
      description: It needs no scope of its own. An operator gets what it may read of topics, tables and alerts.
      parameters:
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/filter"}
        - {name: only, in: query, schema: {enum: [firing, dead, low_battery, hidden]}}
        - {name: id, in: query, description: "One device, with up to 200 values instead of 12 or its announced ones.", schema: {type: string}}
        - {name: day, in: query, description: "With true, the first 200 rows have the last 24 hours of their first value, if it is saved.", schema: {type: boolean}}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [rows, total, matched, counts, loading, overflowed]
                properties:
                  rows:
                    type: array
                    items:
                      type: object
                      required: [id, name, state, topics, low_battery, values]
                      properties:
                        id: {type: string}
                        name: {type: string}
                        state: {enum: [firing, offline, silent, ok, unknown]}
                        dead: {enum: [offline, silent, null], description: It is set also while the device fires.}
                        dead_since: {type: [string, "null"]}
                        hidden: {type: boolean}
                        announced: {type: boolean}
                        saved: {type: [boolean, "null"], description: "False if Keep history has something to save. Null if there is nothing, or without the scope of config."}
                        low_battery: {type: boolean}
                        battery: {type: [number, "null"], description: In percent.}
                        last_heard: {type: [string, "null"]}
                        topics: {type: array, maxItems: 100, items: {type: string}}
                        alerts: {type: array, maxItems: 20, items: {type: object}}
                        values:
                          type: array
                          items:
                            type: object
                            required: [name, value, unit]
                            properties:
                              name: {type: string}
                              value: {description: "A number is in its unit. An invalid value is null. An announced binary value is true for on."}
                              unit: {type: [string, "null"]}
                              scale: {type: number, description: "With offset, an announced conversion that values lacks."}
                              offset: {type: number}
                              diagnostic: {type: boolean}
                              label: {type: string}
                              main: {type: boolean}
                              hazard: {type: boolean, description: "It reports water, smoke or gas."}
                              topic: {type: string}
                              field: {type: string}
                              at: {type: string}
                              table: {type: string}
                              column: {type: string}
                              by: {type: object}
                              day: {type: array, items: {type: [number, "null"]}}
                  total: {type: number}
                  matched: {type: number}
                  page: {type: number}
                  limit: {type: number}
                  took_ms: {type: number}
                  counts: {type: object}
                  only_channels: {type: boolean, description: "There is no table, and every device sends into a channel."}
                  loading: {type: boolean, description: "Stored messages or rows are still being read, so ask again."}
                  overflowed: {type: boolean, description: Some devices may be missing.}
                  unreadable: {type: object, description: "Why a table could not be read, by its name. The empty name stands for stored messages."}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/devices/history:
    get:
      tags: [monitoring]
      summary: Get the offer of Keep history for one device, or for all that the list would have.
      description: >-
        It needs the rights of Save, and changes nothing. Post its changes to edits as `several`, followed by those of the alerts
        that you want. The status is 503 while announcements are being read.
      parameters:
        - {$ref: "#/components/parameters/filter"}
        - {name: only, in: query, schema: {enum: [firing, dead, low_battery, hidden]}}
        - {name: id, in: query, schema: {type: string}}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [chosen, unsaved, tables, bytes, left_out, changes, alerts, refusal]
                properties:
                  chosen: {type: number}
                  unsaved: {type: number, description: The devices for which the changes save something.}
                  tables: {type: array, items: {type: object}, description: The filters and columns that each table gains.}
                  bytes: {type: number, description: The estimated growth of the database.}
                  row_days: {type: number}
                  rollup_days: {type: number}
                  wait_seconds: {type: number}
                  left_out: {type: array, items: {type: object}, description: "The main values that get no history or no unit, by the reason."}
                  changes: {type: array, items: {type: object}}
                  alerts: {type: array, items: {type: object}, description: "For each kind, its changes and the devices that it would and could not watch."}
                  refusal: {type: [string, "null"], description: Why the changes cannot be saved.}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/groups:
    get:
      tags: [monitoring]
      summary: List the consumer groups with their members and lag.
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [groups, total, returned]
                properties: {groups: {type: array, items: {}}, total: {type: number}, returned: {type: number}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/memory:
    get:
      tags: [monitoring]
      summary: Get the memory limit and what holds the memory.
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [state, limit_bytes, resident_bytes, heap_bytes, heap_limit_bytes, holders, owners]
                properties:
                  state: {type: string}
                  limit_bytes: {type: number}
                  resident_bytes: {type: number}
                  heap_bytes: {type: number}
                  heap_limit_bytes: {type: number}
                  holders: {type: array, items: {}}
                  owners: {type: array, items: {}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/overview:
    get:
      tags: [monitoring]
      summary: Get the metrics as one object.
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required:
                  - broker
                  - sessions
                  - totals
                  - wills_waiting
                  - retained_messages
                  - channels
                  - channels_total
                  - returned
                  - providers
                properties:
                  broker: {type: object}
                  sessions: {type: object}
                  totals: {type: object}
                  wills_waiting: {type: number}
                  retained_messages: {type: number}
                  channels: {type: array, items: {}}
                  channels_total: {type: number}
                  returned: {type: number}
                  providers: {type: array, items: {}}
                  amqp: {type: object}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/overview/status:
    get:
      tags: [monitoring]
      summary: "Get the counters, the gauges and what needs attention."
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [id, version, uptime_ms, problems, counters, gauges, took_ms]
                properties:
                  id: {type: string}
                  version: {type: string}
                  uptime_ms: {type: number}
                  problems:
                    description: "`alert_topics` has the `topic` of each of the broker's alerts that a problem can raise."
                    type: array
                    items: {}
                  alerts_by_rule:
                    description: For each rule that fires, the number of its alerts and the first of its list.
                    type: array
                    items:
                      type: object
                      required: [rule, firing, first]
                      properties:
                        rule: {type: string}
                        firing: {type: number}
                        muted: {type: number}
                        mutes_differ: {type: boolean, description: True if its mutes end at different times.}
                        first: {type: object}
                  counters: {type: object}
                  gauges: {type: object}
                  memory: {type: object}
                  took_ms: {type: number}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/overview/history:
    get:
      tags: [monitoring]
      summary: Get the recorded figures of the last day.
      parameters:
        - {name: hours, in: query, schema: {type: integer, minimum: 1, maximum: 24}}
        - {name: series, in: query, description: "Kinds of series, separated by commas.", schema: {type: string}}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [step_ms, times, series]
                properties: {step_ms: {type: number}, times: {type: array, items: {}}, series: {type: object}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/position-lost:
    get:
      tags: [monitoring]
      summary: List the readers that missed records through retention, or with the `cause` damage.
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [readers, returned, tracked, beyond]
                properties:
                  readers: {type: array, items: {}}
                  returned: {type: number}
                  tracked: {type: number}
                  beyond: {type: number}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/refused:
    get:
      tags: [monitoring]
      summary: List refused connections and publishes.
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [clients, returned, tracked, beyond, publishes, recent]
                properties:
                  clients: {type: array, items: {}}
                  returned: {type: number}
                  tracked: {type: number}
                  beyond: {type: number}
                  publishes: {type: object}
                  recent: {type: array, items: {}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/sessions:
    get:
      tags: [monitoring]
      summary: List the MQTT sessions.
      description: >-
        Offline sessions come first. If a client has not connected since the start, protocol is 0 and listener is empty.
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [sessions, total, connected, offline, returned]
                properties:
                  sessions: {type: array, items: {}}
                  total: {type: number}
                  connected: {type: number}
                  offline: {type: number}
                  returned: {type: number}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/sessions/client:
    get:
      tags: [monitoring]
      summary: Get the details of one session.
      parameters: [{name: client_id, in: query, required: true, schema: {type: string}}]
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [connection, subscriptions, filters]
                properties: {connection: {}, subscriptions: {type: number}, filters: {type: array, items: {}}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/sessions/traces:
    get:
      tags: [monitoring]
      summary: Get the running packet traces and their packets.
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [traces, packets]
                properties: {traces: {type: array, items: {}}, packets: {type: array, items: {}}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/users:
    get:
      tags: [monitoring]
      summary: List the user names of the password files.
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [users, anonymous_allowed, listeners]
                properties:
                  users: {type: array, items: {}}
                  anonymous_allowed: {type: boolean}
                  listeners: {type: object}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/me:
    get:
      tags: [monitoring]
      summary: Get what the caller may see and do.
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required:
                  - name
                  - actions_on
                  - actions
                  - payloads
                  - messages
                  - amqp
                  - bridges
                  - tables
                  - link
                  - config_file
                  - now_ms
                properties:
                  name: {type: [string, "null"]}
                  actions_on: {type: boolean}
                  actions: {type: array, items: {}}
                  deletes: {type: boolean, description: Whether the caller may delete stored data.}
                  scopes: {type: [array, "null"], items: {type: string}, description: The scopes as they are written.}
                  lacks: {type: array, items: {type: string}, description: The scopes that the caller does not have.}
                  of_environment: {type: boolean, description: Whether the caller is SAGUIN_USER.}
                  payloads: {type: boolean}
                  queue_payloads: {type: boolean}
                  messages: {type: boolean}
                  amqp: {type: boolean}
                  bridges: {type: boolean}
                  gateways: {type: boolean}
                  tables: {type: boolean}
                  link: {type: boolean}
                  config_file: {type: boolean}
                  edits_file: {type: boolean, description: Whether the page has a file to save in.}
                  files:
                    type: object
                    description: Where the files are, or would be. It needs the scope /v1/operations/config.
                    properties:
                      configuration: {type: string}
                      operators: {type: [string, "null"]}
                      shared: {type: boolean, description: "True if clients use that file too, so that it cannot have scopes."}
                  listeners:
                    type: array
                    description: Where clients connect. It needs the scope /v1/operations/config.
                    items:
                      type: object
                      properties:
                        protocol: {enum: [mqtt, ws, amqp]}
                        host: {type: [string, "null"], description: Null for every interface.}
                        port: {type: integer}
                        local: {type: boolean}
                        tls: {type: boolean}
                        needs: {type: array, items: {enum: [certificate, login]}}
                        version: {type: string, description: Set if MQTT 3.1.1 is refused.}
                        client_id_prefix: {type: string, description: Set if a client id is required.}
                  pid: {type: integer}
                  now_ms: {type: number}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/messages/last:
    get:
      tags: [monitoring]
      summary: Get the last message of a topic.
      description: >-
        payload_cut is true if the broker has kept only the start of the payload. After a restart, the message may be the
        newest row of a table, which its field table then names.
      parameters:
        - {name: topic, in: query, required: true, schema: {type: string}}
        - {name: pictures, in: query, description: "With start, a JPEG or PNG is cut after 1 KiB.", schema: {type: string, enum: [start]}}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required:
                  - topic
                  - channel
                  - channel_type
                  - publishable
                  - has_retained
                  - messages
                  - message
                  - numbers
                  - first_to_plot
                  - took_ms
                properties:
                  topic: {type: string}
                  channel: {type: [string, "null"]}
                  channel_type: {type: [string, "null"]}
                  tables: {type: array, items: {type: string}, description: "The tables that store the topic, first one that suits it."}
                  kinds: {type: integer, description: "How many messages have brought a new key while the topic was open, up to 64."}
                  has_history: {type: boolean, description: "False if no table stores the topic, or only tables for another form of message."}
                  publishable: {type: boolean}
                  has_retained: {type: boolean}
                  messages: {type: number}
                  message: {}
                  numbers: {type: array, items: {}}
                  states: {type: array, items: {}, description: The fields that are short texts or booleans.}
                  earlier: {type: array, items: {}, description: "The time, count, numbers and states of each message that came while the topic was open and has a field that no later one has."}
                  first_to_plot: {type: [string, "null"]}
                  took_ms: {type: number}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/messages/records:
    get:
      tags: [monitoring]
      summary: List the newest records of a topic.
      parameters:
        - {name: topic, in: query, required: true, schema: {type: string}}
        - {name: from, in: query, description: The start of the time range., schema: {type: string}}
        - {name: to, in: query, description: "The end of the time range, which is excluded.", schema: {type: string}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 200}}
        - {name: before, in: query, description: The next of the previous answer., schema: {type: integer}}
        - {name: offset, in: query, description: "One record, with its whole payload.", schema: {type: integer}}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [rows]
                properties: {rows: {type: array, items: {}}, next: {type: [number, "null"]}, took_ms: {type: number}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/messages/channel:
    get:
      tags: [monitoring]
      summary: List the records of a channel of any type, newest first.
      description: >-
        Give at most one of at, before, from and offset. A row has the fields of the HTTP API's records, and bytes, publisher and
        payload_cut. Its payload_encoding is text or base64, and its payload ends after 1 KiB. complete is false if the search
        ran out of time, after a second in each direction. Go on with older or newer then. A latest channel is read for five
        seconds, and then needs a narrower filter. A dead letter also has died_at, in Unix ms, and a time in at means that time.
      parameters:
        - {name: channel, in: query, required: true, schema: {type: string}}
        - {name: filter, in: query, description: An MQTT topic filter., schema: {type: string}}
        - {name: at, in: query, description: "The rows around a position, written as for seek-reader.", schema: {type: string}}
        - {name: before, in: query, description: The older of the previous answer., schema: {type: integer}}
        - {name: from, in: query, description: The newer of the previous answer., schema: {type: integer}}
        - name: offset
          in: query
          description: One record, with its properties and up to 256 KiB of its payload, or a whole JPEG or PNG of up to 4 MiB.
          schema: {type: integer}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 100, default: 25}}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [channel, type, floor, end, rows, took_ms]
                properties:
                  channel: {type: string}
                  type: {type: string}
                  dead_letters_of: {type: string, description: The queue whose dead letters the channel has.}
                  floor: {type: number}
                  end: {type: number, description: The offset of the next record.}
                  rows: {type: array, items: {}}
                  found: {type: [number, "null"], description: The first matching record at or after the position.}
                  older: {type: [number, "null"]}
                  newer: {type: [number, "null"]}
                  complete: {type: boolean}
                  took_ms: {type: number}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/messages/series:
    get:
      tags: [monitoring]
      summary: Get the points of one number in a topic's records.
      parameters:
        - {name: topic, in: query, required: true, schema: {type: string}}
        - {name: from, in: query, description: The start of the time range., schema: {type: string}}
        - {name: to, in: query, description: "The end of the time range, which is excluded.", schema: {type: string}}
        - {name: field, in: query, schema: {type: string}}
        - {name: points, in: query, schema: {type: integer}}
        - {name: changes, in: query, description: "With any value, the answer also lists the times at which the field changes.", schema: {type: string}}
        - {name: pauses, in: query, description: "With any value and changes, the answer also lists the silences of a device that regularly repeats its state. The last has no end, and is a silence once it is longer than its silent_after_ms.", schema: {type: string}}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [field, fields, records, count, thinned, complete, times, values, took_ms]
                properties:
                  field: {type: [string, "null"]}
                  fields: {type: array, items: {}}
                  records: {type: number}
                  count: {type: number}
                  thinned: {type: boolean}
                  complete: {type: boolean}
                  times: {type: array, items: {}}
                  values: {type: array, items: {}}
                  changes: {type: array, items: {}}
                  pauses: {type: array, items: {}}
                  took_ms: {type: number}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/messages/suggestion:
    get:
      tags: [monitoring]
      summary: Suggest a table for a topic and its siblings.
      parameters:
        - {name: topic, in: query, required: true, schema: {type: string}}
        - {name: filter, in: query, description: "One of the choices. If the topic has none, its own name asks for columns for this topic's fields.", schema: {type: string}}
        - {name: field, in: query, description: The one field that gets a column beyond the limit of 32., schema: {type: string}}
        - {name: by, in: query, description: "One of the fields, to tell devices apart by. Repeat it for several, or leave it empty for none.", schema: {type: string}}
        - name: choices
          in: query
          description: >-
            With this, a topic with several keys gets its saved or removed table, and otherwise always a new one. Without this or
            filter, a single value below shellies/ gets a table for that quantity of all Shellies.
          schema: {type: string, enum: ["true"]}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [yaml, left_out]
                properties:
                  yaml: {type: string, description: "The configuration. If a table of single values exists, it has only the keys of a further route."}
                  route: {type: object, description: "The whole route, with its table's columns, retention and rollup."}
                  table_in: {type: [string, "null"], description: "configuration or edits_file if the table exists, and else null."}
                  comes_back: {type: boolean, description: Set if the table was removed and is still stored.}
                  added: {type: array, items: {type: string}, description: The columns that a saved or removed table gains.}
                  choices:
                    type: array
                    description: For a single value, the filters from this topic alone to everything below its first level. Before the last, a status topic also gets one for all such devices.
                    items:
                      type: object
                      properties:
                        filter: {type: string}
                        topics: {type: integer}
                        messages_per_day: {type: number}
                        table_bytes: {type: number}
                        other_form_bytes: {type: number, description: The part of table_bytes for messages that fill no column.}
                        rollup_bytes: {type: number}
                  by: {type: array, items: {type: string}, description: The columns that tell the readings of one topic apart.}
                  fields: {$ref: "#/components/schemas/DeviceFields"}
                  left_out: {type: array, items: {type: string}, description: The fields that get no column.}
                  filter: {type: string}
                  topics: {type: integer, description: The number of known topics that the filter matches.}
                  other_form_bytes: {type: number, description: That of the chosen choice.}
                  row_days: {type: integer, description: "The days that table_bytes covers: the retention, or 30 if the table has none."}
                  wait_seconds: {type: integer, description: How long QoS 0 rows wait for a commit.}
                  retained_key: {type: [object, "null"], description: Set if the topic needs broker.retained.qos0_commit_interval., properties: {in_yaml: {type: boolean}}}
                  rollup_days: {type: integer, description: It is 0 if there is no number to roll up.}
                  messages_per_day: {type: number}
                  table_bytes: {type: number, description: The estimated size once retention deletes rows.}
                  rollup_bytes: {type: number}
                  existing_routes:
                    type: [object, "null"]
                    description: Where the list of routes is, if there is one to add the route to.
                    properties:
                      file: {type: string}
                      indent: {type: integer}
                  database:
                    type: [object, "null"]
                    description: The provider for the table, if the default one is in memory.
                    properties:
                      name: {type: string}
                      is_new: {type: boolean}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/messages/stored:
    get:
      tags: [monitoring]
      summary: List the tables and channels from which deleting a topic's data would remove something.
      description: Times are Unix milliseconds.
      parameters:
        - {name: field, in: query, description: Counts only the figures of this field in a rollup., schema: {type: string}}
        - {name: topic, in: query, required: true, schema: {type: string}}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [tables, channels, unsearched]
                properties:
                  tables:
                    type: array
                    items:
                      type: object
                      properties:
                        table: {type: string}
                        is_saved: {type: boolean}
                        rows_since: {type: [number, "null"], description: The time of the topic's oldest row.}
                        since: {type: [number, "null"], description: "The same, or the end of an older bucket in a rollup."}
                  channels: {type: array, items: {type: object, properties: {channel: {type: string}, since: {type: number}}}}
                  unsearched: {type: array, items: {type: string}, description: The former or very large channels that may have the topic.}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/messages/csv:
    get:
      tags: [monitoring]
      summary: Export the records of a topic.
      description: >-
        Each row has the whole payload, and a column for each number that the newest payloads have.
      parameters:
        - {name: topic, in: query, required: true, schema: {type: string}}
        - {name: from, in: query, description: The start of the time range., schema: {type: string}}
        - {name: to, in: query, description: "The end of the time range, which is excluded.", schema: {type: string}}
        - {name: format, in: query, schema: {type: string, enum: [csv, spreadsheet, spreadsheet-semicolon]}}
        - {name: time_zone, in: query, description: The zone of a spreadsheet's times., schema: {type: string}}
      responses:
        "200": {description: The answer., content: {text/csv: {}}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/v1/operations/queues/{name}":
    get:
      tags: [monitoring]
      summary: "Get the unresolved jobs of a queue, or a list of its jobs or dead letters."
      description: >-
        A list has the first 1 KiB of each payload, and id gives up to 1 MiB. A search ends after 20 seconds with complete set to
        false, and a sorted list ends after 10,000 rows.
      parameters:
        - {$ref: "#/components/parameters/path_name"}
        - {name: list, in: query, schema: {type: string, enum: [jobs, dead-letters]}}
        - {name: id, in: query, schema: {type: integer}}
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                anyOf:
                  - type: object
                    required: [channel, unresolved, returned, records]
                    properties:
                      channel: {type: string}
                      unresolved: {type: number}
                      returned: {type: number}
                      records: {type: array, items: {}}
                  - {$ref: "#/components/schemas/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/overview/channels:
    get:
      tags: [monitoring]
      summary: Get a page of the append and latest channels.
      description: >-
        The `records` of a latest channel include the deleted keys that it still remembers, and its `values` do not. `values` is null
        until the broker has counted them. It notices deletions with a delay of up to a second for each 1,000 keys.
        In other channels, `values` equals `records`.
      parameters:
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/overview/queues:
    get:
      tags: [monitoring]
      summary: Get a page of the queue channels.
      parameters:
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/overview/amqp-queues:
    get:
      tags: [monitoring]
      summary: Get a page of the AMQP queues.
      parameters:
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/overview/amqp-suspended-bindings:
    get:
      tags: [monitoring]
      summary: Get a page of the bindings whose users have lost their rights.
      parameters:
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/overview/groups:
    get:
      tags: [monitoring]
      summary: Get a page of the consumer groups.
      description: >-
        `lag_records` counts the group's own unfinished records, and is an upper limit if the row has `at_most: true`.
      parameters:
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/overview/bridges:
    get:
      tags: [monitoring]
      summary: Get a page of the bridges.
      parameters:
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/overview/providers:
    get:
      tags: [monitoring]
      summary: Get a page of the storage providers.
      parameters:
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/overview/former-bridges:
    get:
      tags: [monitoring]
      summary: Get a page of the bridges and webhooks that have unsent messages but are no longer configured.
      parameters:
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/overview/former-channels:
    get:
      tags: [monitoring]
      summary: Get a page of the channels that are stored but no longer configured.
      parameters:
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/overview/memory:
    get:
      tags: [monitoring]
      summary: Get a page of the parts of the broker that hold memory.
      parameters:
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/memory/owners:
    get:
      tags: [monitoring]
      summary: "Get a page of the clients, queues and others that hold memory."
      parameters:
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/sessions/list:
    get:
      tags: [monitoring]
      summary: Get a page of the MQTT sessions.
      description: >-
        `behind` counts the session's own unfinished records in channels, and is an upper limit if the row has `at_most: true`.
        `offline`, beside `total`, is the number of clients without a connection, whatever the filter.
      parameters:
        - name: offline
          in: query
          description: With true, the list also has the clients that presence remembers, and the state away is called offline.
          schema: {type: boolean}
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/sessions/members:
    get:
      tags: [monitoring]
      summary: Get a page of the members of a group.
      description: unacknowledged counts all messages in flight to a member, also those of its other subscriptions.
      parameters:
        - {name: group, in: query, required: true, description: "The subscription without $share/.", schema: {type: string}}
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/sessions/gateways:
    get:
      tags: [monitoring]
      summary: Get a page of the saguins that bridge to this broker, with those in trouble first.
      description: >-
        A row has `client_id`, `user`, `state` (connected or down), `since_ms` (when that state began, in Unix milliseconds),
        `since_exact` (false if the gateway may have left earlier), `trouble` (the first of duplicate, down, behind, problems and old
        that applies, or null) and `version`. `lag_records`, `lag_seconds` and `problems` follow from the gateway's last report, and
        are null without one. If the report names problems or warnings, `findings` has the `kind`, `subject` and `text` of each, and
        `findings_omitted` counts any that did not fit into it. Beside `rows`, `troubles` counts all gateways by their trouble, and
        `with_warnings` those that have findings and no worse trouble than old. The action forget-session removes a row.
      parameters:
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/sessions/amqp:
    get:
      tags: [monitoring]
      summary: Get a page of the AMQP connections.
      parameters:
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/consumers/list:
    get:
      tags: [monitoring]
      summary: Get a page of the readers of channels.
      description: >-
        `behind` counts the reader's own unfinished records, and is an upper limit if the row has `at_most: true`. `missed` counts
        the records deleted unread, over the whole channel. A group's `behind` is its
        `lag_records`. `waits_for_right_at` is the offset of a record that the reader is owed and may not read, or null.
      parameters:
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/consumers/seek:
    get:
      tags: [monitoring]
      summary: Count the records that seek-reader would repeat or skip.
      description: It takes the fields of that action, and changes nothing.
      parameters:
        - {name: channel, in: query, required: true, schema: {type: string}}
        - {name: reader, in: query, required: true, schema: {type: string}}
        - {name: to, in: query, required: true, schema: {type: string}}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [position, offset, repeated, skipped, exact, took_ms]
                properties:
                  position: {type: number, description: The position now.}
                  offset: {type: number, description: The position after the move.}
                  repeated: {type: number, description: The records from offset on that the reader has passed or been sent.}
                  skipped: {type: number, description: The records below offset that it has not acknowledged.}
                  exact: {type: boolean, description: False if the two figures are upper limits.}
                  took_ms: {type: number}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/position-lost/list:
    get:
      tags: [monitoring]
      summary: Get a page of the readers that missed records.
      parameters:
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/refused/list:
    get:
      tags: [monitoring]
      summary: Get a page of the recent refusals.
      description: >-
        address is empty without the scope /v1/operations/sessions. An AMQP client is called amqp:<address>.
      parameters:
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/ingest:
    get:
      tags: [monitoring]
      summary: "Get a page of the ingest tables, with their filters, columns, rollups and retention."
      parameters:
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/topics:
    get:
      tags: [monitoring]
      summary: Get a page of the topics that the broker has seen.
      description: >-
        The filter searches all levels, and may be an MQTT topic filter. overflowed is true if topics may be missing, and
        partly_read names the channels whose older records were not read for the list.
      parameters:
        - {name: below, in: query, description: The topic whose next level is listed., schema: {type: string}}
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/amqp-messages:
    get:
      tags: [monitoring]
      summary: Get a page of the messages of an AMQP queue.
      parameters:
        - {name: queue, in: query, required: true, schema: {type: string}}
        - {name: id, in: query, schema: {type: integer}}
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200": {$ref: "#/components/responses/List"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/v1/operations/ingest/{table}":
    get:
      tags: [monitoring]
      summary: Get the rows of an ingest table.
      description: >-
        The newest rows come first. An answer ends after two seconds, 4 MiB or limit rows. Go on while next is not null, even
        after an empty page.
      parameters:
        - {$ref: "#/components/parameters/path_table"}
        - {name: topic, in: query, schema: {type: string}}
        - {name: from, in: query, description: "The start, as RFC 3339, a date, milliseconds since 1970, or relative as -24h.", schema: {type: string}}
        - {name: to, in: query, description: "The end of the time range, which is excluded.", schema: {type: string}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
        - {name: before, in: query, description: The next of the previous answer., schema: {type: string}}
        - {name: _long_docs, in: query, description: "With start, a row whose doc has over 8,192 characters has doc_start instead, with the first 300 as text.", schema: {type: string, enum: [start]}}
        - name: columns
          in: query
          description: "Conditions: <column>= or .eq=, .gt=, .gte=, .lt= and .lte=."
          schema: {type: object, additionalProperties: {type: string}}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [table, rows, returned, next]
                properties: {table: {type: string}, rows: {type: array, items: {}}, returned: {type: number}, next: {}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    delete:
      tags: [monitoring]
      summary: Delete rows of an ingest table.
      parameters:
        - {$ref: "#/components/parameters/path_table"}
        - {name: topic, in: query, schema: {type: string}}
        - name: columns
          in: query
          description: "Conditions: <column>= or .eq=, .gt=, .gte=, .lt= and .lte=."
          schema: {type: object, additionalProperties: {type: string}}
      responses:
        "200":
          description: The deletion is done.
          content: {application/json: {schema: {type: object, required: [done], properties: {done: {type: boolean}}}}}
        "202":
          description: The deletion goes on.
          content: {application/json: {schema: {type: object, required: [done], properties: {done: {type: boolean}}}}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/v1/operations/ingest/{table}/{id}":
    delete:
      tags: [monitoring]
      summary: Delete one row of an ingest table, or the ids FIRST-LAST.
      parameters:
        - {$ref: "#/components/parameters/path_table"}
        - {name: id, in: path, required: true, schema: {anyOf: [{type: integer}, {type: string}]}}
        - {name: _message_id, in: query, description: "With import, only imported rows are deleted.", schema: {type: string}}
      responses:
        "200":
          description: The deletion is done. kept lists the buckets that an undo had to leave.
          content: {application/json: {schema: {type: object, required: [done], properties: {done: {type: boolean}}}}}
        "202":
          description: The deletion goes on.
          content: {application/json: {schema: {type: object, required: [done], properties: {done: {type: boolean}}}}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/v1/operations/ingest/{table}/last":
    get:
      tags: [monitoring]
      summary: Get the last values of an ingest table.
      description: >-
        It groups by topic unless by is given. Without to, a row dated more than a day ahead counts only until a normally dated
        one arrives. A Will outranks what arrived before it, and its sender's next message outranks the Will. The other
        parameters are those of series.
      parameters:
        - {$ref: "#/components/parameters/path_table"}
        - {name: by, in: query, description: "The columns to group by, or _sender on a Sparkplug table.", schema: {type: string}}
        - {name: values, in: query, description: The columns to return., schema: {type: string}}
        - {name: time, in: query, description: The column that gives the time., schema: {type: string}}
        - {name: from, in: query, description: "The start, as RFC 3339, a date, milliseconds since 1970, or relative as -24h.", schema: {type: string}}
        - {name: to, in: query, description: "The end of the time range, which is excluded.", schema: {type: string}}
        - {name: time_zone, in: query, description: "The zone of buckets, dates and answers. The default is UTC.", schema: {type: string}}
        - {name: topic, in: query, description: A topic filter., schema: {type: string}}
        - {name: format, in: query, schema: {type: string, enum: [json, csv, spreadsheet, spreadsheet-semicolon]}}
        - name: columns
          in: query
          description: "Conditions: <column>= or .eq=, .gt=, .gte=, .lt= and .lte=."
          schema: {type: object, additionalProperties: {type: string}}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [table, source, rows, returned]
                properties:
                  table: {type: string}
                  source: {type: string}
                  rows: {type: array, items: {}}
                  returned: {type: number}
                  notes: {type: array, items: {}}
                  notes_on: {type: object, description: "The notes on an `increase` from a rollup, on the `guesses` about a counter, and on `retention`."}
            text/csv: {}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/v1/operations/ingest/{table}/series":
    get:
      tags: [monitoring]
      summary: Get a time series or aggregates of an ingest table.
      description: >-
        Rows are sorted by the columns of by, then by time. Lists have commas, and a repeated <column>= allows several values.
        In a table without columns, names are keys of the payloads, with doc. before one that is also a parameter. Text is cut
        after 4,096 characters or at a NUL, and integers above 2^53 come as text. In CSV, what looks like a formula gets an apostrophe.
      parameters:
        - {$ref: "#/components/parameters/path_table"}
        - {name: by, in: query, description: "The columns to group by, or _sender on a Sparkplug table.", schema: {type: string}}
        - {name: values, in: query, description: The columns to return., schema: {type: string}}
        - {name: time, in: query, description: The column that gives the time., schema: {type: string}}
        - {name: from, in: query, description: "The start, as RFC 3339, a date, milliseconds since 1970, or relative as -24h.", schema: {type: string}}
        - {name: to, in: query, description: "The end of the time range, which is excluded.", schema: {type: string}}
        - {name: time_zone, in: query, description: "The zone of buckets, dates and answers. The default is UTC.", schema: {type: string}}
        - {name: topic, in: query, description: A topic filter., schema: {type: string}}
        - {name: format, in: query, schema: {type: string, enum: [json, csv, spreadsheet, spreadsheet-semicolon]}}
        - name: columns
          in: query
          description: "Conditions: <column>= or .eq=, .gt=, .gte=, .lt= and .lte=."
          schema: {type: object, additionalProperties: {type: string}}
        - {name: every, in: query, description: "The length of a bucket, such as 30s, 15m, 1h, 1d, 1w (from Monday), 1mo or 1y.", schema: {type: string}}
        - {name: figures, in: query, description: "Any of count, avg, min, max, first, last, sum, increase, increase_resetting, increase_total, twa, held, first_at and last_at. Only the first six come by default. twa is the mean over time of the whole bucket, and held that from first_at to last_at, which are in Unix milliseconds. The increases give a counter's use: increase_resetting takes all zeros for a restart, increase_total takes them for failed reads if the counter goes on where it was, and increase guesses.", schema: {type: string}}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [table, source, rows, returned]
                properties:
                  table: {type: string}
                  source: {type: string}
                  rows: {type: array, items: {}}
                  returned: {type: number}
                  notes: {type: array, items: {}}
                  notes_on: {type: object, description: "The notes on an `increase` from a rollup, on the `guesses` about a counter, on an `estimate` of the mean over time, and on `retention`."}
            text/csv: {}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/v1/operations/ingest/{table}/changes":
    get:
      tags: [monitoring]
      summary: Get the rows in which a column changes.
      description: >-
        Each series begins with its last row before from. It groups by topic unless by is given.
        A Will that last answers with ends its series, at its time of receipt.
      parameters:
        - {$ref: "#/components/parameters/path_table"}
        - {name: by, in: query, description: "The columns to group by, or _sender on a Sparkplug table.", schema: {type: string}}
        - {name: values, in: query, required: true, description: One column., schema: {type: string}}
        - {name: time, in: query, description: The column that gives the time., schema: {type: string}}
        - {name: from, in: query, description: "The start, as RFC 3339, a date, milliseconds since 1970, or relative as -24h.", schema: {type: string}}
        - {name: to, in: query, description: "The end of the time range, which is excluded.", schema: {type: string}}
        - {name: time_zone, in: query, description: "The zone of buckets, dates and answers. The default is UTC.", schema: {type: string}}
        - {name: topic, in: query, description: A topic filter., schema: {type: string}}
        - {name: format, in: query, schema: {type: string, enum: [json, csv, spreadsheet, spreadsheet-semicolon]}}
        - name: columns
          in: query
          description: "Conditions: <column>= or .eq=, .gt=, .gte=, .lt= and .lte=."
          schema: {type: object, additionalProperties: {type: string}}
        - {name: limit, in: query, description: The newest changes of each series., schema: {type: integer, minimum: 1, maximum: 10000, default: 10000}}
        - {name: _runs, in: query, description: "With any value, a long pause also begins a row. _last_ms is the time of the state's last reading before the next row, and a pause after it that is longer than _silent_after_ms is a silence. That is 0 if the device does not regularly repeat the state, and null if the range has too few readings to tell. With the value nulls, NULL and the empty text are the state null. With presence, the states are null for NULL and 1 for any value.", schema: {type: string}}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [table, source, rows, returned]
                properties:
                  table: {type: string}
                  source: {type: string}
                  rows: {type: array, items: {}}
                  returned: {type: number}
                  notes: {type: array, items: {}}
                  notes_on: {type: object, description: "The notes on an `increase` from a rollup, on the `guesses` about a counter, and on `retention`."}
            text/csv: {}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/v1/operations/ingest/{table}/devices":
    get:
      tags: [monitoring]
      summary: Get each topic's newest values among its recent rows.
      description: >-
        _silent is 1 after five times a device's usual pause, and at least ten minutes. total counts all devices, and booleans
        names the columns that hold only true and false. row_marks has each row's own booleans, and in of_birth the columns that may
        have changed since a Sparkplug birth. With by=_sender, _dead is 1 after a death, and null if time ran out before it was read.
        In a table of single values, row_marks also has kind, which is number or text by the topic's recent values, and is_empty, which
        is true if its last row has no value. If a column's newest value is implausible or of bad quality, row_marks has it in invalid.
      parameters:
        - {$ref: "#/components/parameters/path_table"}
        - {name: topic, in: query, description: A topic filter., schema: {type: string}}
        - {name: by, in: query, description: "Columns that tell one topic's devices apart. <column>.eq= selects by them.", schema: {type: string}}
        - {name: time, in: query, description: The column that gives the time., schema: {type: string}}
        - {name: has, in: query, description: A column in which a device must have a value., schema: {type: string}}
        - {name: _runs, in: query, description: "With any value and has, each of row_marks lists the recent states of that column in silent_after_ms, each with the pause that makes it unknown, or 0.", schema: {type: string}}
        - {name: _invalid, in: query, description: "With any value, an invalid one satisfies has too.", schema: {type: string}}
        - {name: _own, in: query, description: "With any value and has, a table of single values lists only the topics whose kind suits that column.", schema: {type: string}}
        - {name: sort, in: query, description: "A column or _time. A leading - reverses the order.", schema: {type: string}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 200, default: 50}}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [table, source, rows, returned]
                properties:
                  table: {type: string}
                  source: {type: string}
                  rows: {type: array, items: {}}
                  returned: {type: number}
                  total: {type: number}
                  booleans: {type: array, items: {}}
                  row_marks: {type: array, items: {}}
                  took_ms: {type: number}
                  notes: {type: array, items: {}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/v1/operations/ingest/{table}/alert-preview":
    get:
      tags: [monitoring]
      summary: Show the devices that an alert rule would watch, and which of them meet its condition.
      description: >-
        The parameters are the keys of the rule, such as topic, by, value and above. The condition may be left out.
        With last_messages=true, a rule on a value whose topics have no row yet is applied to their last messages, if the caller may see those.
        With retained=true, the retained messages that a save with that key would bring count as rows.
      parameters:
        - {$ref: "#/components/parameters/path_table"}
        - {name: devices, in: query, description: Repeat it for each listed device., schema: {type: array, items: {type: string}}}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [devices, total, meeting, has_rows, complete, values, fields]
                properties:
                  devices:
                    type: array
                    description: Up to 100, beginning with those that meet the condition.
                    items:
                      type: object
                      properties:
                        topic: {type: string}
                        by: {type: string}
                        value: {}
                        received_at: {type: [string, "null"], description: It is null only for a listed device that was never heard.}
                        meets: {type: [boolean, "null"]}
                        dismissed: {type: boolean}
                  total: {type: integer}
                  meeting: {type: integer}
                  has_rows: {type: boolean, description: Whether the table has rows of the rule's topics.}
                  complete: {type: boolean, description: It is false if the saved rule would read further rows.}
                  choices:
                    type: array
                    description: With by, up to 100 of its values, listed or not, beginning with those that have the most readings.
                    items: {type: object, properties: {by: {type: string}, value: {}, received_at: {type: string}}}
                  unheard: {type: array, items: {type: string}, description: The listed devices of which no reading was found.}
                  values: {type: array, items: {type: string}, description: Up to 12 values of the newest readings.}
                  fields: {$ref: "#/components/schemas/DeviceFields"}
                  took_ms: {type: number}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/v1/operations/ingest/{table}/misfits":
    get:
      tags: [monitoring]
      summary: List the values that did not fit their columns.
      description: >-
        There is an entry for each column and kind since the broker started, with its count, the topic, example and last_at of the
        latest value, a reason, a fix, and the setting to try. lost is false for a mere warning. Payloads above 1 MiB are not checked.
      parameters: [{$ref: "#/components/parameters/path_table"}]
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [table, rows, misfits]
                properties: {table: {type: string}, rows: {type: number}, misfits: {type: array, items: {}}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/data:
    delete:
      tags: [monitoring]
      summary: "Delete the rows, records and values of a topic filter."
      description: >-
        Sparkplug births and dead letters go too, and so does the data of channels that are no longer configured. If such a
        channel cannot be changed, the answer's list `skipped` has its channel, provider and reason. An entry without a channel is
        a provider that nothing uses and that was not read. Rows that arrive meanwhile may remain.
      parameters: [{name: topic, in: query, required: true, schema: {type: string}}]
      responses:
        "200":
          description: The deletion is done.
          content: {application/json: {schema: {type: object, required: [done], properties: {done: {type: boolean}}}}}
        "202":
          description: The deletion goes on.
          content: {application/json: {schema: {type: object, required: [done], properties: {done: {type: boolean}}}}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/operations/edits:
    get:
      tags: [monitoring]
      summary: List the tables and rules that the page has saved.
      description: The status is 404 without broker.operations.edits_file.
      parameters:
        - {name: removed, in: query, description: Also lists the stored tables that have no route., schema: {type: string, enum: ["true"]}}
      responses:
        "200": {$ref: "#/components/responses/Saved"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    post:
      tags: [monitoring]
      summary: Save one change of a route, a retention, a rule, a value or a device, and apply it.
      description: >-
        It needs the same rights as deleting data. A refusal has a `reason`, and its `error` is invalid, not_found, conflict,
        deletes_rows or not_stored. A change may have 64 KiB, and several 512 KiB.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [change]
              properties:
                change: {type: string, enum: [add-route, remove-route, set-retention, add-rule, replace-rule, remove-rule, set-value, remove-value, set-device, remove-device, several, put-back, discard-copy, delete-table]}
                route:
                  type: object
                  description: >-
                    For add-route, with the keys of a route in a configuration. A table that is saved already keeps its indexes,
                    rollups and retention, and a route that is saved already stays as it is. The table gains further columns
                    other than a TIMESTAMP, and its rollups gain those that the route lists as their values.
                table: {type: string, description: "For remove-route and delete-table, and for set-retention, where it may name a rollup."}
                filter: {type: string, description: For remove-route.}
                retention_period: {type: string, description: For set-retention.}
                name: {type: string, description: The name of the rule.}
                rule: {type: object, description: "For add-rule and replace-rule, with the keys of a rule in a configuration."}
                was: {type: object, description: "For replace-rule, the rule as it was listed. If it has changed since, the status is 409."}
                value: {type: object, description: "For set-value and remove-value, an entry of values. Its topic, field and by identify it."}
                device:
                  type: object
                  required: [id]
                  description: >-
                    For set-device and remove-device, an entry of devices. set-device changes only the keys that it names. An empty
                    name or topics, or hidden as false, removes that key. If the configuration has the id, the status is 409.
                changes: {type: array, items: {type: object}, description: "For several, changes that are made in order, all or none. It takes those up to remove-device, except replace-rule."}
                retained:
                  type: boolean
                  description: >-
                    For add-route, add-rule, replace-rule, several and put-back. The saved tables of the change get each retained message that is
                    newer than its topic's last row.
                delete_rows: {type: boolean, description: "Allows delete-table or a shorter retention, which are otherwise refused with deletes_rows."}
      responses:
        "200": {$ref: "#/components/responses/Saved"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/trace:
    post:
      tags: [actions]
      summary: Start a packet trace of a client or a topic.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties: {client: {type: string}, topic: {type: string}, seconds: {type: number}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/stop-trace:
    post:
      tags: [actions]
      summary: Stop a packet trace.
      requestBody:
        required: true
        content:
          application/json: {schema: {type: object, properties: {client: {type: string}, topic: {type: string}}}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/publish:
    post:
      tags: [actions]
      summary: Publish a message with all rights.
      description: >-
        The client id is (operator), the ACL file is not asked, and the default QoS is 1.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [topic]
              properties:
                topic: {type: string}
                payload: {type: string}
                qos: {type: number}
                retain: {type: boolean}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/delete-retained:
    post:
      tags: [actions]
      summary: Delete a retained value.
      description: >-
        It publishes an empty retained message, which also deletes the value in a latest channel.
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, required: [topic], properties: {topic: {type: string}}}}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/dismiss-device:
    post:
      tags: [actions]
      summary: End the alerts of a device until it reports again.
      description: >-
        Without `by`, it dismisses all devices of the topic.
      requestBody:
        required: true
        content:
          application/json: {schema: {type: object, required: [topic], properties: {topic: {type: string}, by: {type: string}}}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/mute-alert:
    post:
      tags: [actions]
      summary: Publish nothing of firing alerts for a while.
      description: >-
        Without `topic` and `by`, it mutes all that fire of the rule. `for` is a duration of up to 30d, and 0s ends a mute. The
        status is 404 if no such alert fires that the operator may see. The broker's own alerts need the rights of saving.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [rule, for]
              properties: {rule: {type: string}, for: {type: string}, topic: {type: string}, by: {type: string}}
      responses:
        "200":
          description: How many alerts were muted, or were no longer with 0s.
          content:
            application/json:
              schema:
                type: object
                required: [done, muted, until]
                properties: {done: {type: number}, muted: {type: number}, until: {type: string}}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/disconnect:
    post:
      tags: [actions]
      summary: Disconnect an MQTT client.
      description: >-
        The connection ends as if the network had failed.
      requestBody:
        required: true
        content:
          application/json: {schema: {type: object, required: [client_id], properties: {client_id: {type: string}}}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/forget-session:
    post:
      tags: [actions]
      summary: Delete a session.
      description: >-
        Its subscriptions, positions and waiting messages go with it. A Will that is still due is published.
      requestBody:
        required: true
        content:
          application/json: {schema: {type: object, required: [client_id], properties: {client_id: {type: string}}}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/forget-reader:
    post:
      tags: [actions]
      summary: Delete a reader's position in a channel.
      description: >-
        A reader is mqtt:<client id>, group:<name>/<filter> or bridge:<rule>. A client keeps its session and reads like a new
        subscriber. A connected client, a group with members and a configured rule are refused with 409.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [channel, reader]
              properties: {channel: {type: string}, reader: {type: string}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/seek-reader:
    post:
      tags: [actions]
      summary: Move the position of a session or a group in an append channel.
      description: >-
        A reader is mqtt:<client id> or group:<name>/<filter>. to is an offset, 0 for the oldest record, -1 for the end, an
        RFC 3339 time or a duration before now. A position outside the stored records is refused with 409.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [channel, reader, to]
              properties: {channel: {type: string}, reader: {type: string}, to: {type: [string, integer]}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/drop-channel:
    post:
      tags: [actions]
      summary: Delete a channel that is no longer configured.
      description: >-
        Its records, values or jobs go, with its dead letters and its readers' positions. A configured channel is refused with
        409. Name the provider if the channel has moved to another, or is stored in several.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [channel]
              properties: {channel: {type: string}, provider: {type: string}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/drop-bridge:
    post:
      tags: [actions]
      summary: Delete the messages that wait for a bridge or webhook which is no longer configured.
      description: >-
        Its buffers and its positions in append channels go. Channels keep their records. A configured bridge is refused with 409.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [bridge]
              properties: {bridge: {type: string}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/delete-now:
    post:
      tags: [actions]
      summary: End the wait of what a changed configuration deletes.
      description: >-
        The subject is that of a problem of the kind delayed_deletion, such as channel:events. The deletion may go on after the answer.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [subject]
              properties: {subject: {type: string}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/purge-jobs:
    post:
      tags: [actions]
      summary: Delete jobs of a queue.
      description: >-
        Name one job with id, or all. They become no dead letters, and jobs that a worker has are kept.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [queue]
              properties: {queue: {type: string}, id: {type: number}, all: {type: boolean}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/retry-dead-letters:
    post:
      tags: [actions]
      summary: Put dead letters back into their queue.
      description: >-
        Each becomes a new job with the same topic, id and properties, and no attempts. The dead letter stays in its channel until
        the channel's subscribers have it and all older ones are retried or purged.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [queue]
              properties: {queue: {type: string}, id: {type: number}, all: {type: boolean}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/purge-dead-letters:
    post:
      tags: [actions]
      summary: Delete dead letters of a queue.
      description: No reader gets them any more. `all` means the listed ones, so a dead letter that was retried stays for its readers.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [queue]
              properties: {queue: {type: string}, id: {type: number}, all: {type: boolean}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/disconnect-amqp:
    post:
      tags: [actions]
      summary: Close an AMQP connection.
      requestBody:
        required: true
        content:
          application/json: {schema: {type: object, required: [connection], properties: {connection: {type: string}}}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/retry-amqp:
    post:
      tags: [actions]
      summary: Send dead-lettered AMQP messages back.
      description: >-
        Each goes to the first queue in its x-death header, unless that queue is full or gone.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [queue]
              properties: {queue: {type: string}, id: {type: number}, all: {type: boolean}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/purge-amqp:
    post:
      tags: [actions]
      summary: Delete messages of an AMQP queue.
      description: >-
        Only ready messages are deleted.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [queue]
              properties: {queue: {type: string}, id: {type: number}, all: {type: boolean}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/seek-bridge:
    post:
      tags: [actions]
      summary: Move the position of a bridge.
      description: >
        to is a time, a duration before now, an offset, 0 for the oldest record, or -1, which skips all unsent records.
        filter selects one outbound rule. An offset needs channel if the rules read several channels.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [bridge, to]
              properties: {bridge: {type: string}, to: {}, filter: {type: string}, channel: {type: string}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/retry-parked:
    post:
      tags: [actions]
      summary: Try the parked topics of a bridge again.
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [bridge], properties: {bridge: {type: string}, topic: {type: string}}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/actions/skip-parked:
    post:
      tags: [actions]
      summary: Skip parked messages of a bridge.
      description: It skips the refused record, or with all every waiting record of the topic.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [bridge, topic]
              properties: {bridge: {type: string}, topic: {type: string}, all: {type: boolean}}
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "202": {$ref: "#/components/responses/Done"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/users:
    get:
      tags: [users]
      summary: Get a page of the run-time users.
      parameters:
        - {$ref: "#/components/parameters/filter"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/page"}
        - {$ref: "#/components/parameters/page_size"}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                allOf:
                  - {$ref: "#/components/schemas/List"}
                  - type: object
                    required: [max_users]
                    properties:
                      rows: {type: array, items: {$ref: "#/components/schemas/User"}}
                      acl_roles: {type: [array, "null"]}
                      max_users: {type: integer}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/users/user:
    get:
      tags: [users]
      summary: Get one run-time user.
      parameters: [{name: name, in: query, required: true, schema: {type: string}}]
      responses:
        "200": {description: The user., content: {application/json: {schema: {$ref: "#/components/schemas/User"}}}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/users/add:
    post:
      tags: [users]
      summary: Add a user.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [name, password]
              properties:
                name: {type: string}
                password: {type: string}
                roles: {type: [array, "null"], items: {type: string}}
                disabled: {type: boolean}
                client_id: {type: [string, "null"]}
              additionalProperties: false
      responses:
        "201": {description: The user., content: {application/json: {schema: {$ref: "#/components/schemas/User"}}}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/users/change:
    post:
      tags: [users]
      summary: Change a user.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [name]
              properties:
                name: {type: string}
                password: {type: string}
                roles: {type: [array, "null"], items: {type: string}}
                disabled: {type: boolean}
                client_id: {type: [string, "null"]}
              additionalProperties: false
      responses:
        "200": {description: The user., content: {application/json: {schema: {$ref: "#/components/schemas/User"}}}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/users/disable:
    post:
      tags: [users]
      summary: Disable a user.
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [name], properties: {name: {type: string}}, additionalProperties: false}
      responses:
        "200": {description: The user., content: {application/json: {schema: {$ref: "#/components/schemas/User"}}}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/users/enable:
    post:
      tags: [users]
      summary: Enable a user.
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [name], properties: {name: {type: string}}, additionalProperties: false}
      responses:
        "200": {description: The user., content: {application/json: {schema: {$ref: "#/components/schemas/User"}}}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /v1/users/remove:
    post:
      tags: [users]
      summary: Remove a user.
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [name], properties: {name: {type: string}}, additionalProperties: false}
      responses:
        "200":
          description: The answer.
          content:
            application/json:
              schema:
                type: object
                required: [name, removed]
                properties: {name: {type: string}, removed: {type: boolean}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/overview:
    get:
      tags: [amqp]
      summary: Get an overview of AMQP.
      responses:
        "200": {$ref: "#/components/responses/ApiObject"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/nodes:
    get:
      tags: [amqp]
      summary: List the nodes.
      parameters: [{$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/nodes/{name}":
    get:
      tags: [amqp]
      summary: Get the node, by its own name or by any name that begins with `rabbit@`.
      parameters: [{$ref: "#/components/parameters/path_name"}]
      responses:
        "200": {$ref: "#/components/responses/ApiObject"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/feature-flags:
    get:
      tags: [amqp]
      summary: List the feature flags that clients check. Streams are not supported.
      parameters: [{$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/aliveness-test/{vhost}":
    get:
      tags: [amqp]
      summary: Ask whether publishers are blocked.
      parameters: [{$ref: "#/components/parameters/path_vhost"}]
      responses:
        "200": {$ref: "#/components/responses/ApiObject"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/healthchecks/node:
    get:
      tags: [amqp]
      summary: Ask whether publishers are blocked.
      responses:
        "200": {$ref: "#/components/responses/ApiObject"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/health/checks/alarms:
    get:
      tags: [amqp]
      summary: Ask whether publishers are blocked.
      responses:
        "200": {$ref: "#/components/responses/ApiObject"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/health/checks/local-alarms:
    get:
      tags: [amqp]
      summary: Ask whether publishers are blocked.
      responses:
        "200": {$ref: "#/components/responses/ApiObject"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/health/checks/virtual-hosts:
    get:
      tags: [amqp]
      summary: Ask whether publishers are blocked.
      responses:
        "200": {$ref: "#/components/responses/ApiObject"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/connections:
    get:
      tags: [amqp]
      summary: List the connections.
      parameters: [{$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/vhosts/{vhost}/connections":
    get:
      tags: [amqp]
      summary: List the connections of a virtual host.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/channels:
    get:
      tags: [amqp]
      summary: List the channels.
      parameters: [{$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/vhosts/{vhost}/channels":
    get:
      tags: [amqp]
      summary: List the channels of a virtual host.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/consumers:
    get:
      tags: [amqp]
      summary: List the consumers.
      parameters: [{$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/consumers/{vhost}":
    get:
      tags: [amqp]
      summary: List the consumers of a virtual host.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/channels/{name}":
    get:
      tags: [amqp]
      summary: Get a channel.
      parameters: [{$ref: "#/components/parameters/path_name"}]
      responses:
        "200": {$ref: "#/components/responses/ApiObject"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/connections/{name}":
    get:
      tags: [amqp]
      summary: Get a connection.
      parameters: [{$ref: "#/components/parameters/path_name"}]
      responses:
        "200": {$ref: "#/components/responses/ApiObject"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    delete:
      tags: [amqp]
      summary: Close a connection.
      parameters: [{$ref: "#/components/parameters/path_name"}]
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/definitions:
    get:
      tags: [amqp]
      summary: Export the definitions.
      description: >-
        With an ACL file, each queue, exchange and binding has its owner, and in owner_login the rights of the owner's token.
        Password hashes need the same scopes as reading messages.
      responses:
        "200": {$ref: "#/components/responses/ApiObject"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    post:
      tags: [amqp]
      summary: Import the definitions.
      description: >-
        The status is 204, or 200 with the skipped entries in not_carried_over.
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, description: The fields are RabbitMQ's.}}}
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/definitions/{vhost}":
    get:
      tags: [amqp]
      summary: Export the definitions of a virtual host.
      parameters: [{$ref: "#/components/parameters/path_vhost"}]
      responses:
        "200": {$ref: "#/components/responses/ApiObject"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    post:
      tags: [amqp]
      summary: Import the definitions of a virtual host.
      parameters: [{$ref: "#/components/parameters/path_vhost"}]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, description: The fields are RabbitMQ's.}}}
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/parameters:
    get:
      tags: [amqp]
      summary: List the parameters.
      parameters: [{$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/global-parameters:
    get:
      tags: [amqp]
      summary: List the global parameters.
      parameters: [{$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/vhosts:
    get:
      tags: [amqp]
      summary: List the virtual hosts.
      parameters: [{$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/vhosts/{vhost}":
    get:
      tags: [amqp]
      summary: Get a virtual host.
      parameters: [{$ref: "#/components/parameters/path_vhost"}]
      responses:
        "200": {$ref: "#/components/responses/ApiObject"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    put:
      tags: [amqp]
      summary: Create or set a virtual host.
      parameters: [{$ref: "#/components/parameters/path_vhost"}]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, description: The fields are RabbitMQ's.}}}
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    delete:
      tags: [amqp]
      summary: Delete a virtual host.
      parameters: [{$ref: "#/components/parameters/path_vhost"}]
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/vhost-limits:
    get:
      tags: [amqp]
      summary: List the limits.
      parameters: [{$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/vhost-limits/{vhost}":
    get:
      tags: [amqp]
      summary: List the limits of a virtual host.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/vhost-limits/{vhost}/{name}":
    put:
      tags: [amqp]
      summary: Create or set a limit of a virtual host.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/path_name"}]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, description: The fields are RabbitMQ's.}}}
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    delete:
      tags: [amqp]
      summary: Delete a limit of a virtual host.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/path_name"}]
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/policies:
    get:
      tags: [amqp]
      summary: List the policies.
      parameters: [{$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/policies/{vhost}":
    get:
      tags: [amqp]
      summary: List the policies of a virtual host.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/policies/{vhost}/{name}":
    get:
      tags: [amqp]
      summary: Get a policy.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/path_name"}]
      responses:
        "200": {$ref: "#/components/responses/ApiObject"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    put:
      tags: [amqp]
      summary: Create or set a policy.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/path_name"}]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, description: The fields are RabbitMQ's.}}}
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    delete:
      tags: [amqp]
      summary: Delete a policy.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/path_name"}]
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/operator-policies:
    get:
      tags: [amqp]
      summary: List the operator policies.
      parameters: [{$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/operator-policies/{vhost}":
    get:
      tags: [amqp]
      summary: List the operator policies of a virtual host.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/operator-policies/{vhost}/{name}":
    get:
      tags: [amqp]
      summary: Get an operator policy.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/path_name"}]
      responses:
        "200": {$ref: "#/components/responses/ApiObject"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    put:
      tags: [amqp]
      summary: Create or set an operator policy.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/path_name"}]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, description: The fields are RabbitMQ's.}}}
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    delete:
      tags: [amqp]
      summary: Delete an operator policy.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/path_name"}]
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/permissions:
    get:
      tags: [amqp]
      summary: List the permissions.
      parameters: [{$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/vhosts/{vhost}/permissions":
    get:
      tags: [amqp]
      summary: List the permissions of a virtual host.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/permissions/{vhost}/{user}":
    get:
      tags: [amqp]
      summary: Get a user's permissions in a virtual host.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/path_user"}]
      responses:
        "200": {$ref: "#/components/responses/ApiObject"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    put:
      tags: [amqp]
      summary: Create or set a user's permissions in a virtual host.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/path_user"}]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, description: The fields are RabbitMQ's.}}}
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    delete:
      tags: [amqp]
      summary: Delete a user's permissions in a virtual host.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/path_user"}]
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/topic-permissions:
    get:
      tags: [amqp]
      summary: List the topic permissions.
      parameters: [{$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/vhosts/{vhost}/topic-permissions":
    get:
      tags: [amqp]
      summary: List the topic permissions of a virtual host.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/topic-permissions/{vhost}/{user}/{exchange}":
    delete:
      tags: [amqp]
      summary: Delete a topic permission.
      parameters:
        - {$ref: "#/components/parameters/path_vhost"}
        - {$ref: "#/components/parameters/path_user"}
        - {$ref: "#/components/parameters/path_exchange"}
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/users:
    get:
      tags: [amqp]
      summary: List the stored users.
      parameters: [{$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/users/{name}":
    get:
      tags: [amqp]
      summary: Get a stored user.
      parameters: [{$ref: "#/components/parameters/path_name"}]
      responses:
        "200": {$ref: "#/components/responses/ApiObject"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    put:
      tags: [amqp]
      summary: Create or set a stored user.
      parameters: [{$ref: "#/components/parameters/path_name"}]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, description: The fields are RabbitMQ's.}}}
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    delete:
      tags: [amqp]
      summary: Delete a stored user.
      parameters: [{$ref: "#/components/parameters/path_name"}]
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/users/{name}/permissions":
    get:
      tags: [amqp]
      summary: List the permissions of a stored user.
      parameters: [{$ref: "#/components/parameters/path_name"}, {$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/queues:
    get:
      tags: [amqp]
      summary: List the queues.
      parameters: [{$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/queues/{vhost}":
    get:
      tags: [amqp]
      summary: List the queues of a virtual host.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/queues/{vhost}/{name}":
    get:
      tags: [amqp]
      summary: Get a queue.
      description: >-
        messages_missed counts the messages that the queue has missed since the start.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/path_name"}]
      responses:
        "200": {$ref: "#/components/responses/ApiObject"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    put:
      tags: [amqp]
      summary: Create or set a queue.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/path_name"}]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, description: The fields are RabbitMQ's.}}}
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    delete:
      tags: [amqp]
      summary: Delete a queue.
      parameters:
        - {$ref: "#/components/parameters/path_vhost"}
        - {$ref: "#/components/parameters/path_name"}
        - {name: if-empty, in: query, schema: {type: boolean}}
        - {name: if-unused, in: query, schema: {type: boolean}}
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/queues/{vhost}/{name}/bindings":
    get:
      tags: [amqp]
      summary: List the bindings of a queue.
      parameters:
        - {$ref: "#/components/parameters/path_vhost"}
        - {$ref: "#/components/parameters/path_name"}
        - {$ref: "#/components/parameters/apiList"}
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/queues/{vhost}/{name}/contents":
    delete:
      tags: [amqp]
      summary: Purge a queue.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/path_name"}]
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/queues/{vhost}/{name}/get":
    post:
      tags: [amqp]
      summary: Get messages from a queue.
      description: >-
        An answer ends at 10,000 messages or 16 MiB. An ackmode that requeues changes nothing and needs no actions. A caller
        without a login gets messages only if AMQP is open to everybody too.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/path_name"}]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, description: The fields are RabbitMQ's.}}}
      responses:
        "200": {description: The messages., content: {application/json: {schema: {type: array, items: {type: object}}}}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/exchanges:
    get:
      tags: [amqp]
      summary: List the exchanges.
      parameters: [{$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/exchanges/{vhost}":
    get:
      tags: [amqp]
      summary: List the exchanges of a virtual host.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/exchanges/{vhost}/{name}":
    get:
      tags: [amqp]
      summary: Get an exchange.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/path_name"}]
      responses:
        "200": {$ref: "#/components/responses/ApiObject"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    put:
      tags: [amqp]
      summary: Create or set an exchange.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/path_name"}]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, description: The fields are RabbitMQ's.}}}
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    delete:
      tags: [amqp]
      summary: Delete an exchange.
      parameters:
        - {$ref: "#/components/parameters/path_vhost"}
        - {$ref: "#/components/parameters/path_name"}
        - {name: if-unused, in: query, schema: {type: boolean}}
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/exchanges/{vhost}/{name}/bindings/source":
    get:
      tags: [amqp]
      summary: List the bindings from an exchange.
      parameters:
        - {$ref: "#/components/parameters/path_vhost"}
        - {$ref: "#/components/parameters/path_name"}
        - {$ref: "#/components/parameters/apiList"}
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/exchanges/{vhost}/{name}/bindings/destination":
    get:
      tags: [amqp]
      summary: List the bindings to an exchange.
      parameters:
        - {$ref: "#/components/parameters/path_vhost"}
        - {$ref: "#/components/parameters/path_name"}
        - {$ref: "#/components/parameters/apiList"}
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/exchanges/{vhost}/{name}/publish":
    post:
      tags: [amqp]
      summary: Publish to an exchange.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/path_name"}]
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, description: The fields are RabbitMQ's.}}}
      responses:
        "200":
          description: The answer.
          content:
            application/json: {schema: {type: object, required: [routed], properties: {routed: {type: boolean}}}}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  /api/bindings:
    get:
      tags: [amqp]
      summary: List the bindings.
      description: >-
        A suspended binding has suspended, suspended_reason and user.
      parameters: [{$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/bindings/{vhost}":
    get:
      tags: [amqp]
      summary: List the bindings of a virtual host.
      parameters: [{$ref: "#/components/parameters/path_vhost"}, {$ref: "#/components/parameters/apiList"}]
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/bindings/{vhost}/e/{source}/q/{destination}":
    get:
      tags: [amqp]
      summary: List the bindings between a source and a destination.
      parameters:
        - {$ref: "#/components/parameters/path_vhost"}
        - {$ref: "#/components/parameters/path_source"}
        - {$ref: "#/components/parameters/path_destination"}
        - {$ref: "#/components/parameters/apiList"}
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    post:
      tags: [amqp]
      summary: Create a binding.
      parameters:
        - {$ref: "#/components/parameters/path_vhost"}
        - {$ref: "#/components/parameters/path_source"}
        - {$ref: "#/components/parameters/path_destination"}
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, description: The fields are RabbitMQ's.}}}
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/bindings/{vhost}/e/{source}/q/{destination}/{key}":
    get:
      tags: [amqp]
      summary: Get a binding.
      parameters:
        - {$ref: "#/components/parameters/path_vhost"}
        - {$ref: "#/components/parameters/path_source"}
        - {$ref: "#/components/parameters/path_destination"}
        - {$ref: "#/components/parameters/path_key"}
      responses:
        "200": {$ref: "#/components/responses/ApiObject"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    delete:
      tags: [amqp]
      summary: Delete a binding.
      parameters:
        - {$ref: "#/components/parameters/path_vhost"}
        - {$ref: "#/components/parameters/path_source"}
        - {$ref: "#/components/parameters/path_destination"}
        - {$ref: "#/components/parameters/path_key"}
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/bindings/{vhost}/e/{source}/e/{destination}":
    get:
      tags: [amqp]
      summary: List the bindings between a source and a destination.
      parameters:
        - {$ref: "#/components/parameters/path_vhost"}
        - {$ref: "#/components/parameters/path_source"}
        - {$ref: "#/components/parameters/path_destination"}
        - {$ref: "#/components/parameters/apiList"}
      responses:
        "200": {$ref: "#/components/responses/ApiList"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    post:
      tags: [amqp]
      summary: Create a binding.
      parameters:
        - {$ref: "#/components/parameters/path_vhost"}
        - {$ref: "#/components/parameters/path_source"}
        - {$ref: "#/components/parameters/path_destination"}
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, description: The fields are RabbitMQ's.}}}
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
  "/api/bindings/{vhost}/e/{source}/e/{destination}/{key}":
    get:
      tags: [amqp]
      summary: Get a binding.
      parameters:
        - {$ref: "#/components/parameters/path_vhost"}
        - {$ref: "#/components/parameters/path_source"}
        - {$ref: "#/components/parameters/path_destination"}
        - {$ref: "#/components/parameters/path_key"}
      responses:
        "200": {$ref: "#/components/responses/ApiObject"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
    delete:
      tags: [amqp]
      summary: Delete a binding.
      parameters:
        - {$ref: "#/components/parameters/path_vhost"}
        - {$ref: "#/components/parameters/path_source"}
        - {$ref: "#/components/parameters/path_destination"}
        - {$ref: "#/components/parameters/path_key"}
      responses:
        "2XX": {$ref: "#/components/responses/ApiDone"}
        "4XX": {$ref: "#/components/responses/Refused"}
        "5XX": {$ref: "#/components/responses/Refused"}
components:
  securitySchemes:
    password: {type: http, scheme: basic}
    link: {type: http, scheme: bearer, description: "The token of the link that the broker prints at its start, as broker.start_link decides."}
    certificate: {type: mutualTLS}
  parameters:
    path_name: {name: name, in: path, required: true, schema: {type: string}}
    path_table: {name: table, in: path, required: true, schema: {type: string}}
    path_vhost: {name: vhost, in: path, required: true, schema: {type: string}}
    path_user: {name: user, in: path, required: true, schema: {type: string}}
    path_exchange: {name: exchange, in: path, required: true, schema: {type: string}}
    path_source: {name: source, in: path, required: true, schema: {type: string}}
    path_destination: {name: destination, in: path, required: true, schema: {type: string}}
    path_key: {name: key, in: path, required: true, schema: {type: string}}
    filter: {name: filter, in: query, description: Words that a row must contain., schema: {type: string}}
    sort:
      name: sort
      in: query
      description: A field of the rows. A - in front reverses the order.
      schema: {type: string}
    page: {name: page, in: query, schema: {type: integer, minimum: 1, default: 1}}
    page_size: {name: page_size, in: query, schema: {type: integer, minimum: 1, maximum: 500, default: 100}}
    apiList:
      name: list
      in: query
      schema:
        type: object
        properties:
          name: {type: string}
          sort: {type: string}
          sort_reverse: {type: boolean}
          columns: {type: string}
          page: {type: integer}
          page_size: {type: integer}
  responses:
    Refused:
      description: The request is refused or has failed.
      content:
        application/json:
          schema:
            type: object
            required: [reason]
            properties: {reason: {type: string}, error: {type: string}, done: {type: number}, locked_out: {type: boolean}}
        text/plain: {}
    List:
      description: One page of the list.
      content: {application/json: {schema: {$ref: "#/components/schemas/List"}}}
    AlertsStatus:
      description: The rules in force, and the receivers of alerts.
      content:
        application/json:
          schema:
            type: object
            required: [enabled, broker, rules, receivers, receivers_total, tested_at]
            properties:
              enabled: {type: boolean}
              broker: {type: boolean, description: The setting alerts.broker.}
              rules:
                type: array
                items:
                  type: object
                  properties:
                    name: {type: string}
                    devices: {type: [integer, "null"], description: It is null until the rule has read its table.}
                    firing: {type: integer}
                    muted: {type: integer, description: It is missing if none of them is muted.}
                    last_reading: {type: [string, "null"]}
                    listed:
                      type: array
                      description: The devices that the rule lists, once it has read its table.
                      items: {type: object, properties: {by: {type: string}, last_reading: {type: [string, "null"]}}}
                    is_received: {type: boolean}
                    keys: {type: object}
              receivers:
                type: array
                description: The first 50.
                items:
                  type: object
                  properties:
                    kind: {type: string, enum: [webhook, bridge, subscriber]}
                    name: {type: [string, "null"]}
                    connected: {type: boolean}
                    test:
                      type: object
                      description: The outcome is sent at QoS 0, and unmatched if no filter of the receiver takes the test.
                      properties: {outcome: {type: string, enum: [waiting, taken, sent, dropped, unmatched]}, reason: {type: string}}
              receivers_total: {type: integer}
              is_forwarded: {type: boolean, description: Whether webhooks or bridges take the alerts of every rule.}
              phone:
                type: object
                properties:
                  topic: {type: [string, "null"], description: The topic of ntfy. It needs the same rights as deleting data.}
                  free_name: {type: string, description: A name that no bridge has.}
                  configured:
                    type: object
                    description: The webhook that already posts to ntfy, and whether its server is ntfy.sh.
                    properties: {name: {type: [string, "null"]}, is_public: {type: boolean}}
                  is_stored: {type: boolean, description: It is false while storage fails to keep the broker's own topic.}
              tested_at: {type: [string, "null"], description: The time of a test in the last ten minutes.}
              took_ms: {type: number}
    Saved:
      description: What the page's file holds.
      content:
        application/json:
          schema:
            type: object
            required: [file, tables, rules, removed_at_restart]
            properties:
              file: {type: string}
              tables:
                type: array
                items:
                  type: object
                  properties:
                    table: {type: string}
                    filters: {type: array, items: {type: string}}
                    retention_period: {type: string}
                    rollups: {type: array, items: {type: object, properties: {table: {type: string}, retention_period: {type: string}}}}
              rules:
                type: array
                items:
                  type: object
                  properties:
                    name: {type: string}
                    rule: {type: object, properties: {devices: {type: array, items: {type: string}}}, additionalProperties: {type: string}}
              values: {type: array, items: {type: object}, description: "The saved entries of values, if there are any."}
              devices: {type: array, items: {type: object}, description: "The saved entries of devices, if there are any."}
              removed_at_restart:
                type: array
                items: {type: string}
                description: The tables whose last route was removed, and which store messages until a restart.
              retained:
                type: object
                description: What became of the retained messages that the request has asked for.
                properties:
                  stored: {type: integer}
                  skipped: {type: integer, description: "Those whose time lies outside of what the table keeps. Rules still judge them."}
                  expired: {type: integer}
                  done: {type: boolean, description: False if the work goes on after ten seconds.}
                  error: {type: string, description: Why not all were stored. The change itself is saved.}
              waiting_copy:
                type: object
                description: What the database's copy of a missing file has. put-back applies it, and discard-copy deletes it.
                properties: {tables: {type: array, items: {type: string}}, rules: {type: array, items: {type: string}}}
              removed:
                type: array
                items:
                  type: object
                  properties:
                    table: {type: string}
                    rollups: {type: array, items: {type: string}}
                    rows: {type: integer, description: "It is an estimate above 10,000."}
                    bytes: {type: integer, description: "An estimate, with the rollups."}
                    kept_because: {type: [string, "null"], description: Why delete-table would be refused.}
    Done:
      description: "How many things were changed. With 202, the action goes on."
      content:
        application/json:
          schema: {type: object, required: [done], properties: {done: {type: number}, running: {type: boolean}}}
    ApiObject: {description: An object with RabbitMQ's fields., content: {application/json: {schema: {type: object}}}}
    ApiList:
      description: "Objects with RabbitMQ's fields. With page, one page of them."
      content:
        application/json:
          schema:
            oneOf:
              - {type: array, items: {type: object}}
              - type: object
                required: [items, item_count, filtered_count, total_count, page, page_size, page_count]
                properties:
                  items: {type: array, items: {}}
                  item_count: {type: number}
                  filtered_count: {type: number}
                  total_count: {type: number}
                  page: {type: number}
                  page_size: {type: number}
                  page_count: {type: number}
    ApiDone: {description: The change is stored.}
  schemas:
    DeviceFields:
      type: array
      description: The fields that could tell devices apart, as the newest rows show them.
      items:
        type: object
        properties:
          name: {type: string}
          examples: {type: array, items: {type: string}}
          values: {type: array, items: {type: string}, description: "In a suggestion, up to 100 of its values in full."}
          distinct: {type: integer}
          present: {type: integer, description: The number of rows with the field.}
          missing: {type: integer}
          changes: {type: integer, description: How often its value differs from the one before.}
          lacks_column: {type: boolean, description: "In a preview, whether it needs a column before a rule can use it."}
          chosen: {type: boolean, description: "In a suggestion, whether the table uses it."}
          splits: {type: boolean, description: "In a preview, whether it suggests that several devices share one alert."}
    List:
      type: object
      required: [rows, total, matched, page, page_size, took_ms]
      properties:
        rows: {type: array, items: {}}
        total: {type: number}
        matched: {type: number}
        page: {type: number}
        page_size: {type: number}
        took_ms: {type: number}
    User:
      type: object
      required: [name, state, disabled, has_password, roles, unknown_roles, client_id]
      properties:
        name: {type: string}
        state: {type: string, enum: [enabled, disabled, shadowed]}
        disabled: {type: boolean}
        has_password: {type: boolean}
        roles: {type: [array, "null"], items: {type: string}}
        unknown_roles: {type: array, items: {type: string}}
        client_id: {type: [string, "null"]}
