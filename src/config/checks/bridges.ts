import { expandBraces } from "../../topics/braces.ts";
import { deadLetterFilter } from "../../topics/dead_letter.ts";
import { covers, filterFault, isFault, levels } from "../../topics/filter.ts";
import { templateFault, TopicMapping } from "../../topics/template.ts";
import { at, type Findings } from "../yaml/finding.ts";
import { quoted } from "../../platform/text/visible.ts";
import { parsePeer } from "../values/peer.ts";
import type { Block, Settings } from "../settings.ts";
import { isWebhookUrl } from "../resolve/webhooks.ts";
import { checkKindOfPeer, webhookFilterFault } from "./webhooks.ts";

/** Restricted because the name becomes part of store names and file names. */
const NAME = /^[A-Za-z0-9_.-]{1,64}$/;

export function checkBridges(settings: Settings, findings: Findings): void {
  const checks = new BridgeChecks(settings, findings);
  for (const bridge of settings.list("bridges")) checks.bridge(bridge);
}

class BridgeChecks {
  /** Two bridges with the same peer and client id would take over each other's MQTT session. */
  readonly #sessions = new Map<string, Block>();

  constructor(private readonly settings: Settings, private readonly findings: Findings) {}

  bridge(bridge: Block): void {
    if (!NAME.test(bridge.name)) {
      const says = "is no bridge name; write up to 64 letters, digits, - _ and .";
      this.findings.add(bridge.place, bridge.path, says);
    }
    this.#needs(bridge, "cert_file", "key_file");
    this.#needs(bridge, "key_file", "cert_file");
    this.#needs(bridge, "password_file", "user");
    this.#needs(bridge, "proxy_user", "proxy");
    this.#needs(bridge, "proxy_password_file", "proxy_user");
    checkKindOfPeer(bridge, this.findings);
    // Only a webhook may lack a client id, which tells the kind even if the peer is invalid.
    const isWebhook = isWebhookUrl(bridge.text("peer")) ||
      !bridge.settings.has("client_id") && !bridge.refused("client_id");
    if (!isWebhook) this.#peer(bridge);
    this.#keep(bridge);
    const outbound = new Map<string, Block>();
    for (const row of bridge.list("topics")) {
      if (!isWebhook || row.text("direction") === "out") this.#rule(row, outbound, isWebhook);
      if (isWebhook) this.#webhookRule(bridge, row);
    }
  }

  #peer(bridge: Block): void {
    const peers = bridge.texts("peer").map(parsePeer);
    if (peers.length === 0) return;
    const encrypted = peers.some((peer) => peer.encrypted);
    for (const key of encrypted ? [] : ["ca_file", "cert_file", "key_file", "alpn"]) {
      this.#refuse(bridge, key, "does nothing for a peer without TLS; write tls:// or wss://");
    }
    if (bridge.flag("verify_host_name") === false && !bridge.settings.has("ca_file")) {
      const says = "would let every public certificate pose as the peer; write ca_file too";
      if (!bridge.refused("ca_file")) this.#refuse(bridge, "verify_host_name", says);
    }
    const clientId = bridge.text("client_id");
    const sessions = peers.map(({ host, port, path }) =>
      JSON.stringify([host, port, path, clientId])
    );
    const other = sessions.map((session) => this.#sessions.get(session)).find(Boolean);
    if (other === undefined) return sessions.forEach((each) => this.#sessions.set(each, bridge));
    const says = `is that of bridge ${quoted(other.name)} at the same peer, and each would ` +
      "throw the other out; write another one";
    this.#refuse(bridge, "client_id", says);
  }

  #keep(block: Block): void {
    if (block.number("keep") === undefined) return;
    const name = this.settings.at("broker.session.storage")?.text;
    const provider = this.settings.blocks.get("broker")?.blocks.get("storage")?.list("providers")
      .find((each) => each.name === name);
    if (block.text("direction") === "in") {
      this.#refuse(block, "keep", "is for what goes out, and the peer keeps the rest; remove it");
    } else if (block.text("direction") !== undefined && block.number("max_qos") === 0) {
      this.#refuse(block, "keep", "would stay empty, because QoS 0 does not wait; remove it");
    } else if (provider?.text("type") === "memory") {
      const says =
        "needs a disk; name a provider of type sqlite or postgresql in broker.session.storage";
      this.#refuse(block, "keep", says);
    }
  }

  #rule(row: Block, outbound: Map<string, Block>, isWebhook: boolean): void {
    const direction = row.text("direction");
    const written = row.text("filter");
    const template = direction === "both" ? undefined : row.text("topic");
    this.#keep(row);
    if (direction === "in" && row.flag("relay")) {
      this.#refuse(row, "relay", "is for what goes out; move it to the other bridge's out rule");
    }
    if ((direction === "in" || isWebhook) && row.flag("resend_lost")) {
      this.#refuse(row, "resend_lost", "is for what goes out to another saguin; remove it");
    }
    if (direction === "both") {
      const says = "does not go with direction both, which keeps every topic as it is; " +
        "remove it, or write one rule in and one out";
      this.#refuse(row, "topic", says);
    } else if (direction !== undefined && template === undefined && !row.blamed && !isWebhook) {
      const says = "is missing; write the whole topic on arrival, such as plant/$1/$#";
      this.findings.add(row.place, `${row.path}.topic`, says);
    }
    if (written === undefined) return;
    const filters = expandBraces(written);
    if (isFault(filters)) {
      const says = `is no topic filter: ${filters.fault}; write every spelling as {a,b}`;
      return this.#refuse(row, "filter", says);
    }
    for (const filter of filters) {
      const fault = this.#filterFault(filter, direction);
      if (fault !== undefined) return this.#refuse(row, "filter", fault);
      const says = this.#destinationFault(filter, template, direction);
      if (says !== undefined) return this.#refuse(row, template ? "topic" : "filter", says);
      if (direction === "in") continue;
      const reader = JSON.stringify([filter, template]);
      const other = outbound.get(reader);
      if (other !== undefined) {
        return this.#refuse(row, "filter", `repeats the rule at ${at(other.place)}; remove one`);
      }
      outbound.set(reader, row);
    }
  }

  #webhookRule(bridge: Block, row: Block): void {
    const peer = bridge.text("peer");
    const written = row.text("filter");
    if (peer === undefined || written === undefined || !isWebhookUrl(peer)) return;
    const filters = expandBraces(written);
    if (isFault(filters) || filters.some((filter) => filterFault(filter) !== undefined)) return;
    const says = webhookFilterFault(filters, peer, this.settings.blocks.get("broker"));
    if (says !== undefined) this.#refuse(row, "filter", says);
  }

  #filterFault(filter: string, direction: string | undefined): string | undefined {
    const fault = filterFault(filter);
    if (fault !== undefined) {
      return `is no topic filter: ${fault}; write whole levels, + for one, # for the rest`;
    }
    const [first] = filter.split("/", 1);
    if (first === "$saguin") return "names $saguin, which never crosses; write other topics";
    if (first === "$share") return "is a shared subscription; write the filter inside it";
    if (first === "$SYS" && direction === "both") {
      return "begins with $SYS, where nothing may land; write direction in, and a topic";
    }
    return this.#tooDeep(filter);
  }

  #destinationFault(filter: string, template?: string, direction?: string): string | undefined {
    const fault = template && (templateFault(filter, template) ?? this.#tooDeep(template));
    if (fault !== undefined || direction === "out") return fault;
    const { image } = new TopicMapping(filter, template);
    const queue = this.settings.list("channels").find((channel) => {
      const jobs = channel.text("type") === "queue" ? channel.text("filter") : undefined;
      return jobs !== undefined && covers(deadLetterFilter(jobs), image);
    });
    return queue && `lands among the dead letters of ${quoted(queue.name)}, which only that ` +
        "queue writes; write another topic";
  }

  #tooDeep(topic: string): string | undefined {
    const most = this.settings.at("broker.limits.max_topic_levels");
    if (most === undefined || levels(topic) <= Number(most.value)) return undefined;
    return `has ${levels(topic)} levels, more than ${most.path} (${most.text}); ` +
      "shorten it, or raise the limit";
  }

  #needs(block: Block, key: string, other: string): void {
    if (block.settings.has(other) || block.refused(other)) return;
    this.#refuse(block, key, `is of no use without ${other}; write both`);
  }

  /** Does nothing if the key is not set. */
  #refuse(block: Block, key: string, says: string): void {
    const setting = block.settings.get(key);
    if (setting !== undefined) this.findings.add(setting.place, setting.path, says, setting.text);
  }
}
