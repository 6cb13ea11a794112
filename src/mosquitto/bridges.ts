/** Translates mosquitto's `connection` sections into the `bridges` block of saguin.yaml. */
import { peerFault } from "../config/values/peer.ts";
import { alpnFault, notificationTopicFault } from "../config/table/bridges.ts";
import { filterFault, intersects, isSystem } from "../topics/filter.ts";
import { templateFault, templateOf, TopicMapping } from "../topics/template.ts";
import type { Section } from "./installation.ts";
import { freeName, type MosquittoImport, readText, type Remark } from "./move.ts";

const LEFT_OUT = "the bridge is left out";

/** The disk buffer of a topic above QoS 0, if the bridge had a persistent local session. */
const KEEP = "64MiB";

/** The session expiry to write where mosquitto's sessions never expire. */
export const SESSION_EXPIRY = "365d";

/** mosquitto's default for `max_inflight_messages`. */
const INFLIGHT = 20;

/** mosquitto raises a shorter `keepalive_interval` to this. */
const SHORTEST_KEEP_ALIVE = 5;

const DAY_SECONDS = 86_400;

export function translateBridges(
  sections: readonly Section[],
  broker: Section,
  move: MosquittoImport,
): Map<string, object> {
  const bridges = new Map<string, { readonly topics: BridgeTopicRule[] }>();
  const sessions = new Set<string>();
  for (const section of sections) {
    const wanted = section.head.value.replace(/[^\w.-]+/g, "-").slice(0, 56) || "bridge";
    const name = freeName(wanted, bridges);
    const bridge = translate(section, broker, name, move);
    if (bridge === undefined) continue;
    const own = [bridge.peer].flat().map((peer) => `${peer} ${bridge.client_id}`);
    if (own.some((session) => sessions.has(session))) {
      move.note(
        section.head,
        `has the peer and client id of an earlier one: ${LEFT_OUT}; give it its own remote_clientid`,
      );
      continue;
    }
    bridges.set(name, bridge);
    for (const session of own) sessions.add(session);
  }
  for (const bridge of bridges.values()) {
    const others = [...bridges.values()].filter((other) => other !== bridge);
    const arriving = others.flatMap(({ topics }) => topics).filter(({ direction }) =>
      direction !== "out"
    )
      .map(({ filter, topic }) => new TopicMapping(filter, topic).image);
    // mosquitto forwards a message that one bridge has received through its other bridges.
    for (const rule of bridge.topics.filter(({ direction }) => direction !== "in")) {
      if (arriving.some((filter) => intersects(filter, rule.filter))) rule.relay = true;
    }
  }
  return bridges;
}

/**
 * The session with a bridge's local client id holds its queued outgoing messages. The default id is
 * `local.<host>.<bridge name>`; the host part is not compared.
 */
export function isLocalId(bridge: Section, clientId: string): boolean {
  const own = bridge.get("local_clientid")?.value;
  const remote = bridge.get("remote_clientid")?.value;
  if (own !== undefined || remote !== undefined) return clientId === (own ?? `local.${remote}`);
  return clientId.startsWith("local.") && clientId.endsWith(`.${bridge.head.value}`);
}

function translate(section: Section, broker: Section, name: string, move: MosquittoImport) {
  const clean = section.flag("cleansession") === true;
  const queues = !(section.flag("local_cleansession") ?? clean);
  const rules = section.all("topic").flatMap((line) => rulesOf(line, queues, move));
  const topics = [
    ...new Map(rules.map((rule) => [`${rule.direction} ${rule.filter} ${rule.topic}`, rule]))
      .values(),
  ];
  const link = linkOf(section, name, move);
  if (topics.length === 0) {
    return move.note(section.head, `has no usable topic: ${LEFT_OUT}; write one`);
  }
  if (link === undefined) return undefined;
  if (!broker.flag("persistence") && topics.some(({ keep }) => keep === KEEP)) {
    move.note(
      section.head,
      "keeps its queue over a restart, which mosquitto did not; write keep: none on rules for commands",
    );
  }
  const user = section.get("remote_username")?.value;
  const password = section.get("remote_password")?.value;
  if (user === undefined) {
    section.note("remote_password", "is passed over; write remote_username too");
  }
  const version = section.word("bridge_protocol_version", "mqttv50", "mqttv311", "mqttv31");
  if (version === "mqttv31") {
    section.note(
      "bridge_protocol_version",
      "is at least 3.1.1 here; check that the peer speaks it",
    );
  }
  const isFive = version === "mqttv50";
  const expiry = isFive ? section.bound("bridge_session_expiry_interval") : undefined;
  // Over MQTT 5, a session without an expiry ends with its connection.
  const forgets = clean || isFive && expiry === undefined;
  const keepAlive = section.bound("keepalive_interval", 65_535);
  const sendRetain = section.flag("bridge_outgoing_retain");
  if (sendRetain === false) {
    section.note(
      "bridge_outgoing_retain",
      "also keeps stored values from being sent at each connect; publish again what the peer needs",
    );
  }
  const tryPrivate = section.flag("try_private") ?? true;
  const retry = section.bound("restart_timeout", DAY_SECONDS);
  const longest = parseInt(section.get("restart_timeout")?.value.split(/\s+/)[1] ?? "") || 0;
  const exactlyOnce = section.all("topic").some(({ value }) => / (in|out|both)\s+2\b/i.test(value));
  return {
    ...link,
    client_id: section.get("remote_clientid")?.value ?? `${Deno.hostname()}.${section.head.value}`,
    user,
    password_file: user && password && move.write(`bridge-${name}.password`, password),
    protocol_version: isFive ? "5" : "3.1.1",
    try_private: tryPrivate && !isFive ? true : undefined,
    max_qos: exactlyOnce ? 2 : 1,
    keep_alive: seconds(keepAlive && Math.max(keepAlive, SHORTEST_KEEP_ALIVE)),
    retry_min: seconds(retry),
    retry_max: seconds(retry && Math.min(Math.max(retry, longest), DAY_SECONDS)),
    clean_session: forgets || undefined,
    session_expiry: forgets ? undefined : seconds(expiry) ?? SESSION_EXPIRY,
    receive_maximum: section.bound("bridge_receive_maximum", 65_535),
    inflight_per_topic: inflightMessages(broker) ?? 65_535,
    send_existing_values: true,
    send_retain: sendRetain,
    ...notifications(section, move),
    topics,
  };
}

function linkOf(section: Section, name: string, move: MosquittoImport) {
  if (section.get("bridge_psk")) {
    return section.note(
      "bridge_psk",
      `has no counterpart: ${LEFT_OUT}; use a certificate or a password`,
    );
  }
  const [file, folder, cert, key] = ["cafile", "capath", "certfile", "keyfile"].map((each) =>
    section.get(`bridge_${each}`)
  );
  const encrypted = file || folder || cert || section.flag("bridge_tls_use_os_certs");
  const peer = peerOf(section, encrypted ? "tls" : "tcp", move);
  if (peer === undefined) return undefined;
  const ca = move.authorities(`bridge-${name}`, file, folder, LEFT_OUT);
  const [certFile, keyFile] = [cert, key].map((line) =>
    line && move.read(line, LEFT_OUT, (path) => readText(path) && path)
  );
  if ((file || folder) && ca === undefined) return undefined;
  if ((cert || key) && !(certFile && keyFile)) {
    return move.note(section.head, `lacks a certificate or its key: ${LEFT_OUT}; name both`);
  }
  const skipsHostName = encrypted && section.flag("bridge_insecure");
  if (skipsHostName && ca === undefined) {
    section.note("bridge_insecure", "needs the peer's own authority; write bridge_cafile too");
  }
  return {
    peer,
    ca_file: ca,
    verify_host_name: skipsHostName && ca !== undefined ? false : undefined,
    cert_file: certFile,
    key_file: keyFile,
    alpn: alpnOf(section, !!encrypted),
  };
}

function peerOf(section: Section, scheme: string, move: MosquittoImport) {
  const line = section.get("address");
  const written = (line?.value ?? "").replace(/\s#.*/, "").trim().split(/\s+/).map((address) => {
    const [, host, port = "1883"] = /^\[?(.*?)\]?(?::(\d+))?$/.exec(address)!;
    return `${scheme}://${host.includes(":") ? `[${host}]` : host}:${port}`;
  });
  const peers = [...new Set(written)].filter((peer) => peerFault(peer) === undefined);
  const note = (says: string) => move.note(line ?? section.head, says);
  if (peers.length === 0) return note(`names no peer: ${LEFT_OUT}; write address HOST:PORT`);
  if (written.some(peerFault)) note("has a wrong address, which is left out; write HOST:PORT");
  const isRoundRobin = section.flag("round_robin");
  if (peers.length === 1 && isRoundRobin) {
    section.note("round_robin", "does nothing with one address; remove it");
  } else if (peers.length > 1 && !isRoundRobin) {
    note("has no main peer here: the bridge stays with one that works; write round_robin true");
  }
  return peers.length === 1 ? peers[0] : peers;
}

function alpnOf(section: Section, encrypted: boolean): string | undefined {
  const name = section.get("bridge_alpn")?.value;
  if (name === undefined || (encrypted && alpnFault(name) === undefined)) return name;
  return section.note("bridge_alpn", "is passed over; write one name, and bridge_cafile too");
}

/** Returns undefined for mosquitto's value 0, which means unlimited. */
export function inflightMessages(broker: Section): number | undefined {
  const count = broker.number("max_inflight_messages") ?? INFLIGHT;
  return count > 0 ? Math.min(count, 65_535) : undefined;
}

function notifications(section: Section, move: MosquittoImport) {
  if (section.flag("notifications") === false) return { notification_topic: "none" };
  const topic = section.get("notification_topic")?.value;
  const localOnly = section.flag("notifications_local_only");
  if (topic === undefined) {
    if (!localOnly) {
      move.note(
        section.get("notifications") ?? section.head,
        "reports the state of the link under $SYS on this broker only; write status_topic to tell the peer too",
      );
    }
    return {};
  }
  if (notificationTopicFault(topic) !== undefined) {
    return section.note("notification_topic", "is passed over; write a topic without wildcards");
  }
  if (localOnly) return { notification_topic: topic };
  section.note(
    "notification_topic",
    "says 1 and 0 on this broker, but online and offline at the peer; adapt what reads it there",
  );
  return { notification_topic: topic, status_topic: topic };
}

interface BridgeTopicRule {
  readonly direction: string;
  readonly filter: string;
  readonly topic?: string;
  readonly max_qos: number;
  readonly keep?: string;
  relay?: true;
}

/**
 * The line's form is `topic PATTERN [DIRECTION [QOS [LOCAL_PREFIX REMOTE_PREFIX]]]`, where `""`
 * stands for an empty value.
 */
function rulesOf(line: Remark, queues: boolean, move: MosquittoImport): BridgeTopicRule[] {
  const leftOut = (why: string) => move.note(line, `is left out: ${why}`) ?? [];
  const words = line.value.replace(/\s#.*/, "").match(/"[^"]*"|\S+/g)!.map((word) =>
    word.replace(/^"(.*)"$/, "$1")
  );
  const [pattern, written = "out", qos = "0", localPrefix = "", remotePrefix = ""] = words;
  const way = written.toLowerCase();
  if (
    !/^(in|out|both)$/.test(way) || !/^[012]$/.test(qos) || /[+#]/.test(localPrefix + remotePrefix)
  ) {
    return leftOut(
      "write a pattern, then in, out or both, a QoS, and two prefixes without wildcards",
    );
  }
  const local = localPrefix + pattern;
  const remote = remotePrefix + pattern;
  const fault = filterFault(local) ?? filterFault(remote);
  if (fault !== undefined) return leftOut(`${fault}; fix the pattern or its prefixes`);
  if (
    isSystem(local) || [local, remote].some((each) => /^\$(share|saguin)(\/|$)|[{}]/.test(each))
  ) {
    return leftOut(
      "topics with braces and a broker's own $ topics do not cross; write another rule under bridges:",
    );
  }
  const limit = { max_qos: Number(qos) };
  const keep = qos === "0" ? undefined : queues ? KEEP : "none";
  if (way === "both" && local === remote) {
    return [{ direction: way, filter: local, ...limit, keep }];
  }
  return [
    { direction: "out", filter: local, topic: templateOf(remote), ...limit, keep },
    { direction: "in", filter: remote, topic: templateOf(local), ...limit },
  ].filter(({ direction }) => way === "both" || way === direction).flatMap((rule) => {
    const fault = templateFault(rule.filter, rule.topic);
    return fault === undefined ? [rule] : leftOut(`the topic on arrival ${fault}`);
  });
}

export function seconds(count: number | undefined): string | undefined {
  return count === undefined ? undefined : `${count}s`;
}
