import { percentDecoded } from "../../platform/text/decoding.ts";
import { isPresence, matches } from "../../topics/filter.ts";
import { clash, isLoopback, parseAddress } from "../values/address.ts";
import type { Findings } from "../yaml/finding.ts";
import type { Block } from "../settings.ts";
import { isWebhookUrl, webhookHeaders, webhookPeer } from "../resolve/webhooks.ts";
import { httpListenersOf } from "./listeners.ts";

const PUBLISH_PATH = "/v1/topics/";

const FOR_MQTT = "is for an MQTT peer, and this bridge is a webhook";

/** The keys that a webhook does not take, each with what to do instead. */
const MQTT_KEYS: Readonly<Record<string, string>> = {
  client_id: "remove it",
  alpn: "remove it",
  verify_host_name: "remove it",
  clean_session: "remove it",
  connect_user_properties: "remove it",
  send_retain: "remove it",
  protocol_version: "remove it",
  try_private: "remove it",
  max_qos: "remove it",
  keep_alive: "remove it",
  connect_timeout: "write publish_timeout, which limits a whole request",
  status_topic: "write notification_topic, which shows the state on this broker",
  session_expiry: "remove it",
  receive_maximum: "write batch_records",
  inflight_per_topic: "write batch_records",
  whole_window: "remove it",
  ack_interval: "remove it",
};
const BATCH_KEYS = ["batch_records", "batch_bytes"];
const WEBHOOK_KEYS = ["format", ...BATCH_KEYS, "headers", "signing_secret", "signing_secret_file"];

export function checkKindOfPeer(bridge: Block, findings: Findings): void {
  const refuse = (block: Block, key: string, says: string) => {
    const setting = block.settings.get(key);
    if (setting?.written) findings.add(setting.place, setting.path, says);
  };
  /** Refuses a written value, and keeps a default out of the printed configuration. */
  const exclude = (block: Block, key: string, says: string) => {
    refuse(block, key, says);
    const setting = block.settings.get(key);
    if (setting !== undefined) block.settings.set(key, { ...setting, unused: true });
  };
  const peer = bridge.texts("peer").at(0);
  if (peer === undefined) return;
  if (!isWebhookUrl(peer)) {
    const says = "is for a webhook; remove it, or write a peer with http:// or https://";
    for (const key of WEBHOOK_KEYS) exclude(bridge, key, says);
    return;
  }
  for (const [key, remedy] of Object.entries(MQTT_KEYS)) {
    exclude(bridge, key, `${FOR_MQTT}; ${remedy}`);
  }
  for (const key of bridge.text("format") === "raw" ? BATCH_KEYS : []) {
    exclude(bridge, key, "does nothing with format raw, which sends no batches; remove it");
  }
  for (const row of bridge.list("topics")) {
    exclude(row, "relay", `${FOR_MQTT}; remove it, because a webhook always relays`);
    exclude(row, "max_qos", `${FOR_MQTT}; remove it`);
    if (row.text("direction") === "out") continue;
    refuse(row, "direction", "is not out, and a webhook only sends; write out");
  }
  if (bridge.settings.has("signing_secret_file")) {
    refuse(bridge, "signing_secret", "does not go with signing_secret_file; remove one");
  }
  const { protocol, username, password } = new URL(peer);
  for (const key of protocol === "https:" ? [] : ["ca_file", "cert_file", "key_file"]) {
    refuse(bridge, key, "does nothing for a peer without TLS; write https://");
  }
  const hasLogin = username + password !== "" || bridge.settings.has("user");
  if (hasLogin && "authorization" in webhookHeaders(bridge)) {
    refuse(bridge, "headers", "has Authorization, which would replace the login; remove one");
  }
  if (username + password !== "") {
    refuse(bridge, "user", "does not go with a login in the URL of peer; remove one");
  } else if (bridge.text("user")?.includes(":")) {
    refuse(bridge, "user", "holds a colon, which HTTP's Basic login cannot carry; write another");
  }
}

/** Returns an error message if a webhook's rule could never send, or would never stop sending. */
export function webhookFilterFault(
  filters: readonly string[],
  url: string,
  broker: Block | undefined,
): string | undefined {
  if (filters.some(isPresence) && !broker?.blocks.has("presence")) {
    return "takes presence events, which are off; write broker.presence";
  }
  const topic = topicOnThisBroker(url, broker);
  if (topic === undefined || !filters.some((filter) => matches(filter, topic))) return undefined;
  return "matches the topic that peer publishes to on this same broker, so the webhook would " +
    "send its own messages again without end; write another filter, or another topic in the URL";
}

/**
 * Returns the topic that a POST to the URL publishes to, if the URL is that of a listener of
 * `broker.http`. Host names are not looked up in DNS.
 */
function topicOnThisBroker(url: string, broker: Block | undefined): string | undefined {
  const { pathname } = new URL(url);
  if (!pathname.startsWith(PUBLISH_PATH)) return undefined;
  const peer = webhookPeer(url);
  const hosts = peer.host === "localhost" ? [peer.host, "127.0.0.1", "::1"] : [peer.host];
  const isOwn = httpListenersOf(broker).some(({ block }) => {
    const written = block.text("address");
    if (written === undefined) return false;
    const own = parseAddress(written);
    // A listener on all interfaces clashes with every host, also with that of another machine.
    return (isLoopback(peer) || own.host === peer.host) &&
      hosts.some((host) => clash(own, { ...peer, host }));
  });
  if (!isOwn) return undefined;
  // The listener refuses a path that cannot be decoded, so nothing is published.
  return percentDecoded(pathname.slice(PUBLISH_PATH.length));
}
