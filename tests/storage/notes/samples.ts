/** One note of each kind in each shape that a release has written, as that release's source has it. */
import { deflateRawSync } from "node:zlib";
import * as bridge from "../../../src/storage/notes/bridge_kinds.ts";
import * as broker from "../../../src/storage/notes/broker_kinds.ts";
import type { NoteKind } from "../../../src/storage/notes/kind.ts";
import * as table from "../../../src/storage/notes/table_kinds.ts";
import { cheapHash } from "../../auth/cheap_hash.ts";
import { DELETED_TIMES } from "../../../src/storage/notes/deleted_times.ts";

export interface Sample {
  readonly kind: NoteKind<unknown>;
  readonly topic: string;
  readonly note: unknown;
  readonly payload: Uint8Array;
}

const MS = 1_798_380_484_083;
const READER = encodeURIComponent("bridge:up log/# north/$#");
const PEER = `up/${encodeURIComponent("tcp://centre:1883")}/gateway`;
const HELD = `held/up/log/${"a".repeat(22)}`;

const held = { topic: "log/a", offset: 3, last: 9, accepted: [5], records: 4, publishedMs: MS };
const refusal = { kind: "denied", reason: "not authorized", bytes: 40 };
const hold = { refusal, tries: 2, parked: true, sinceMs: MS };
const healing = {
  met: true,
  owesValues: false,
  starts: [["log/#", 0]],
  handled: [["log", { offset: 7, firstMs: MS, lastMs: MS }]],
};
const stream = {
  id: "aB3-_aB3-_aB3-_a",
  peer: "",
  sent: [[1, 9]],
  top: 9,
  versions: [["disk", 100_003]],
  highest: 100_003,
  deleted: 0,
};
const loss = { ranges: [[4, 9]], owed: { a: 2 }, until: 9, held: { b: 3 }, end: 0 };
const user = { name: "pump", disabled: true, roles: ["sensor"], id: "c2FndWlu" };
const connection = {
  clientid: "pump",
  username: "",
  ipaddress: "10.0.0.7",
  sockport: 1883,
  protocol: "mqtt",
  proto_name: "MQTT",
  proto_ver: 5,
  connected_at: MS,
};
const presence = { node: "north", singleUse: false, connection };
const pass = { templates: ["home/{room}"], filters: ["home/+"], line: 3 };
const alert = {
  state: "firing",
  rule: "hot",
  topic: "home/hall",
  value: 31.5,
  since: "2026-12-27T14:08:04.083Z",
  text: "Alert hot: 31.5 is above 30.",
};
const device = {
  rule: "hot",
  subject: "climate",
  topic: "home/hall",
  time: MS,
  holds: true,
  active: true,
  dismissed: false,
  since: MS,
};

function samples(kind: NoteKind<unknown>, topic: string, ...notes: unknown[]): Sample[] {
  return notes.map((note) => {
    const json = new TextEncoder().encode(JSON.stringify(note));
    return { kind, topic, note, payload: kind.unpack ? deflateRawSync(json) : json };
  });
}

export const SAMPLES: readonly Sample[] = [
  samples(bridge.VALUE_POSITION, `${READER}/state`, 0, 120),
  samples(
    bridge.HELD_TOPIC,
    HELD,
    held,
    { ...held, hold },
    { ...held, hold: { ...hold, refusal: { ...refusal, kind: "hangup", timedOut: true } } },
  ),
  samples(
    bridge.HEALING,
    `${PEER}/healing`,
    healing,
    { ...healing, address: "tcp://centre:1883" },
  ),
  samples(bridge.SENT_STREAM, `${READER}/log/sent`, stream, { ...stream, loss, unknownBelow: 1 }),
  samples(bridge.SENT_STREAM, `${READER}/retained/sent`, {
    ...stream,
    loss: { ...loss, resending: "operator" },
  }),
  samples(bridge.SENT_STREAM, `${READER}/orders/sent`, {
    ...stream,
    aliases: ["c2Fnd"],
    salvages: ["0123456789ab"],
    salvaged: true,
    start: 1,
    unplacedAt: 1,
    replay: [2, 9],
    held: [1, 4],
    loss: { ...loss, isOnlyDoubt: true },
    former: [{ ...stream, loss: { ...loss, needsSeek: true } }],
  }),
  samples(bridge.VALUES_RECEIVER, `${READER}/values/receiver`, "", "c2FndWlu"),
  samples(bridge.RULE_LIST, "up%20north/rules/list", {
    rules: [{ filter: "log/#", topic: "north/$#" }, { filter: "#" }, { filter: "a", topic: "" }],
    buffers: ["$bridge/up north/9df481f9f08c"],
  }),
  samples(bridge.BRIDGE_ROSTER, "roster", [
    { name: "up", isWebhook: false, rules: [{ filter: "log/#", topic: "north/$#", relay: true }] },
    { name: "office", isWebhook: true, rules: [{ filter: "#", relay: false }], ends: [["log", 8]] },
  ]),
  samples(
    bridge.DATABASE_ORIGIN,
    "origin",
    {},
    { identity: "16384/16401" },
    { copy: { id: "0123456789abcdef", ended: ["up"] } },
  ),
  samples(bridge.RETRY_BUDGET, "up/parked/budget", { bytes: -10.5, ms: MS }),
  samples(
    bridge.BRIDGE_LOSSES,
    "up/losses/recent",
    { causes: {}, settled: [] },
    {
      causes: { retention: { records: 40, atMost: false } },
      settled: [["bridge:up log/# on log", [[1, 41]]]],
    },
  ),
  samples(bridge.ERASED_FILTERS, "filters", [{
    wildcards: "/+/#",
    hash: "c2Fnd",
    receipts: { disk: 9 },
  }]),
  samples(bridge.RETAINED_HASH, "up/retained/c2FndWluc2", "c2FndWluc2"),
  samples(bridge.PEER_FILTERS, PEER, [], ["orders/#", "$share/desk/jobs/+"]),
  samples(bridge.PEER_FILTERS, PEER.replace("/", "/try_private%20"), ["a/#"]),
  samples(
    bridge.STREAM_PROGRESS,
    `c2Fnd/${stream.id}`,
    { provider: "disk", version: 100_003, has: [[1, 9]], owed: { a: [4, 3] } },
    { provider: "disk", version: 1, has: [], owed: {}, name: stream.id, witness: [8, "c2F"] },
  ),
  samples(bridge.SENDER_FINGERPRINTS, "fingerprints/c2Fnd", "c2FndWluc2Bc2FndWlu-_C"),
  samples(bridge.LAST_SALVAGE, "salvage", { id: "0123456789ab", lostRecords: true }),
  samples(
    bridge.KNOWN_GATEWAY,
    bridge.gatewayTopicOf({ clientId: "gw-north" }),
    {
      clientId: "gw-north",
      user: "north",
      state: "down",
      version: "0.6.0",
      health: { waiting: 40, ageMs: -5_000, problems: 1 },
    },
    { clientId: "gw-north", user: "", state: "connected" },
  ),
  samples(bridge.CLOCK_SETBACKS, "clock", [], [[MS, 5]]),
  samples(
    bridge.CLOCK_RUNS,
    "runs",
    [],
    [{ epochs: [7, 8], steppedMs: -5_000, firstMs: MS, lastMs: MS, peers: [["up", -60_000]] }],
  ),
  samples(bridge.KNOWN_REPORTS, "in/state/a", [{ hash: "c2F", ms: MS, id: "i", from: "pump" }]),
  samples(bridge.KNOWN_REPORTS, "erased c2Fnd", [], [{ hash: "", ms: 0 }]),
  samples(
    broker.RUN_TIME_USER,
    broker.userTopicOf(user.name),
    user,
    { ...user, hash: cheapHash("secret"), clientId: "pump-1", roles: [] },
    { ...user, disabled: false, roles: null, askedNoRoles: true },
  ),
  samples(broker.TOKEN_KEYS, "keys", {
    origin: "c2Fnd",
    keys: [{ kty: "RSA", n: "AQAB", e: "AQAB" }, { kty: "OKP", x: "AA", kid: "1", alg: "EdDSA" }],
  }),
  samples(broker.CLIENT_PRESENCE, "$SYS/presence/clients/pump", {
    ...presence,
    change: { keepalive: 60, clean_start: true, expiry_interval: 0 },
  }, {
    ...presence,
    connection: { ...connection, protocol: "amqp", vhost: "/", connection_name: "desk" },
    change: { disconnected_at: MS, reason: "kicked", detail: "an operator closed it" },
  }),
  samples(broker.RETENTION_MARKS, "log", [[12, `${MS}000000`]]),
  samples(DELETED_TIMES, "log", { floor: 4, at: 9, latest: 7, unknown: 0, checksum: 226343350 }),
  samples(broker.UNDATED_DELETION, "climate", MS),
  samples(broker.APPLIED_LIMITS, "applied", {
    "retained": { applied: {} },
    "channel:state": { applied: { deletionRetentionPeriodMs: 1000 }, isFormer: true },
    "channel:log": {
      applied: { retentionPeriodMs: 9000, retentionBytes: 4096 },
      wait: { wanted: { retentionPeriodMs: 1000, retentionBytes: 4096 }, leftMs: 500 },
      isImported: true,
    },
    "table:t": {
      applied: {},
      wait: { wanted: { retentionPeriodMs: 1000 }, leftMs: 500 },
      gap: { from: 1_800_000_000_000, applied: { retentionPeriodMs: 1000 } },
    },
  }),
  samples(broker.LAST_RUN, "ran", 1_800_000_000_000),
  samples(broker.ABSENCE_WAIT, "absences", {
    "sessions:absent": { from: 1_800_000_000_000, leftMs: 500 },
  }),
  samples(broker.CLAIMED_RETAINED, "claimed", {
    log: { filters: "log/#", messages: 2, newest: 7, leftMs: 500 },
  }),
  samples(broker.YIELDED_DATA, "yielded", {
    "table:t": { before: 1_000, firstAt: 2_000, lastAt: 3_000, text: "Table t exceeds" },
  }),
  samples(broker.ID_EPOCH, "epoch", { epoch: 3, blocks: [63, 0, 17], freshFrom: 2 }),
  samples(broker.REFUSED_SESSIONS, "sessions", { "the filter lies inside queue jobs": 500 }),
  samples(
    broker.IMPORTED_LINES,
    "log/aGFzaA",
    { end: 2, witness: 7 },
    { end: 2, lines: { digests: "q83vASNFZ4k-", lowest: 5, highest: 5 } },
  ),
  samples(
    broker.PLACEMENTS,
    "placements/orders",
    [{ filters: ["orders/#"], offset: 1 }],
    [{ filters: ["orders/#"], offset: 7, at: 1_800_000_000_000 }],
  ),
  samples(
    broker.REFUSED_PROGRESS,
    "progress/log/aGFzaA",
    {},
    { beginnings: [{ offset: 1 }, { offset: 4, endsAt: 1800 }] },
  ),
  samples(broker.CLOSED_DEAD_LETTERS, "closed/jobs", [], [[1, 4]]),
  samples(broker.PURGED_DEAD_LETTERS, "purged/jobs", [], [[1, 4]]),
  samples(broker.SUBSCRIBER_LOSSES, "losses/recent", {
    causes: { queue_full: 40 },
    names: ['"billing"'],
    announced: "",
    isDue: true,
    endsAt: MS,
  }),
  samples(broker.READER_LOSSES, "losses/readers", [{
    channel: "log",
    announced: ['"billing"'],
    readers: [{ id: "c2FndWlu", name: '"billing"', endsAt: MS, wasConnected: true }],
  }]),
  samples(broker.REPLAYS, "replays", [["c2FndWlu", 51]]),
  samples(broker.TOLD_ABSENCES, "losses/absent", ["c2FndWlu"]),
  samples(broker.PHONE_TOPIC, "phone", "saguin-0123456789abcdef0123"),
  samples(broker.METRIC_HISTORY, "history/c2F", {
    agesMs: [60_000, 0],
    series: { a: [null, 1.5] },
  }),
  samples(table.EDITS_COPY, "file", { text: "ingest: {routes: [a:b]}", tables: ["b"], rules: [] }),
  samples(table.SAVED_TABLE, "table/b", { shared: { table: "b" }, routes: [{ filter: "a" }] }),
  samples(table.TAKES_RETAINED, "retained/b", true),
  samples(table.OMITTED_RETAINED, "omitted/b/ca978112ca1bbdcafac231b39a23dc4d", true),
  samples(table.ROLLUP_PLACED, "daily", true),
  samples(table.ROLLUP_DISORDER, "daily/0/86400000", true),
  samples(table.UNDATED_SPANS, "climate", [["home/hall", 1, MS, MS]]),
  samples(
    table.TABLE_WILL,
    "links/7/tug7",
    { kind: "will", cells: { state: "lost" } },
    { kind: "death", cells: {}, quiet: true },
  ),
  samples(table.OLDEST_IMPORTED, "climate", MS, null),
  samples(
    table.IMPORT_PASSES,
    "climate/c2F",
    [pass],
    [pass, {
      ...pass,
      read: { flags: "", checksum: -7, lines: 3 },
      ids: [1, 3],
    }],
  ),
  samples(table.EXPIRY_NOTED_FROM, "climate/expiring/from", 0),
  samples(table.EXPIRING_IDS, "climate/expiring/ids", [], [4, 5]),
  samples(table.EXPIRED_ROWS, "daily/expired/4", [[["hall", 1, null], MS, [4, 5], { t: 2 }]]),
  samples(table.SPARKPLUG_BIRTH, "birth/spBv1.0/g/NBIRTH/n", [
    ["speed", "1", 10],
    ["motor", null, 19, ["Motor", [["rpm", null, 3]], []]],
  ]),
  samples(
    table.SPARKPLUG_SESSION,
    "session/spBv1.0/g/NBIRTH/n",
    { bdSeq: "3", earlier: ["2"] },
    { ended: "died", death: { at: 1, seq: 2, lastAt: 0, hasGap: true } },
  ),
  samples(table.BIRTHS_RECALLED, "recalled/plant", true),
  samples(table.BIRTH_WAITS, "waits/allowed", true),
  samples(table.ALERT_CHANGE, "change/7", alert, {
    ...alert,
    state: "resolved",
    by: "7",
    value: null,
    broker: "north",
    time: alert.since,
  }),
  samples(
    table.ALERT_DEVICE,
    "device/$SYS/alerts/hot/home/hall",
    {
      ...device,
      value: "open",
      announced: alert,
    },
    {
      ...device,
      time: null,
      dated: MS,
      origin: MS,
      receivedAt: MS,
      checksum: 7,
      changedAtOrigin: MS,
      aliases: [],
      periods: { heardAt: 1.5, changedAt: 1, beganAt: 1, announcedAt: null },
    },
    { ...device, periods: {} },
    {
      ...device,
      mute: { until: MS, from: 5, forMs: 9, ofRule: false },
      firedText: null,
      lastTold: "2026-03-01T02:20:00.000Z",
    },
  ),
  samples(table.ENDED_ALERT, "ended/0", {
    number: 1,
    rule: "hot",
    topic: "home/oven",
    table: "climate",
    text: "Alert hot",
    since: MS,
    until: MS,
    ended: "resolved",
  }),
  samples(table.ALERT_SIGNATURE, "rule/hot", '["climate","home/+","t",30,null,null]'),
  samples(table.ALERT_SIGNATURE, "matched/hot", "[]"),
  samples(table.ALERT_TIME, "time", { running: 9.5, listening: 9, wall: MS, unbrokenMs: 3 }),
  samples(table.ALERT_PROBE, "probe", 1_234.5),
].flat();
