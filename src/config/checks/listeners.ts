import { clash, isLoopback, parseAddress } from "../values/address.ts";
import { configuredSources, sourcesAt } from "../resolve/auth.ts";
import { at, type Findings } from "../yaml/finding.ts";
import { quoted } from "../../platform/text/visible.ts";
import type { Block, Setting, Settings } from "../settings.ts";
import { HTTP_LISTENER_NAMES } from "../table/http.ts";
import { cleanPath } from "./storage.ts";

export interface ListenerBlock {
  readonly kind: "tcp" | "ws" | "unix";
  readonly name: string;
  readonly block: Block;
}

export function listenersOf(listen: Block | undefined): readonly ListenerBlock[] {
  const listeners: ListenerBlock[] = [];
  for (const kind of ["tcp", "ws", "unix"] as const) {
    for (const block of listen?.list(kind) ?? []) {
      listeners.push({ kind, name: block.text("name") ?? kind, block });
    }
  }
  return listeners;
}

export function httpListenersOf(broker: Block | undefined): readonly ListenerBlock[] {
  return listenersOf(broker?.blocks.get("http")?.blocks.get("listen")).map(({ kind, block }) => ({
    kind,
    name: block.text("name") ?? HTTP_LISTENER_NAMES[kind === "unix" ? kind : "tcp"],
    block,
  }));
}

/** Returns true if other machines can reach the listener. */
export function facesNetwork(listener: Block): boolean {
  const address = listener.text("address");
  return address !== undefined && !isLoopback(parseAddress(address));
}

export function checkListeners(settings: Settings, findings: Findings): void {
  const broker = settings.blocks.get("broker");
  const mqtt = broker?.blocks.get("mqtt");
  const operations = broker?.blocks.get("operations");
  const amqp = broker?.blocks.get("amqp");
  const mqttListeners = listenersOf(mqtt?.blocks.get("listen"));
  const operationsListeners = listenersOf(operations?.blocks.get("listen"));
  const amqpListeners = listenersOf(amqp?.blocks.get("listen"));
  const httpListeners = httpListenersOf(broker);
  for (const listeners of [mqttListeners, operationsListeners, amqpListeners, httpListeners]) {
    checkNames(listeners, findings);
  }

  const all = [...mqttListeners, ...operationsListeners, ...amqpListeners, ...httpListeners];
  checkPorts(all, findings);
  checkSockets(all, findings);
  for (const { block } of all) checkCertificateRule(block, findings);
  if (mqtt !== undefined) {
    checkAnonymous(broker!, mqtt, mqttListeners, findings);
    if (configuredSources(broker).length === 0) checkAccess(mqtt, mqttListeners, findings);
  }
  if (operations !== undefined) checkOperators(operations, operationsListeners, findings);
}

function checkNames(listeners: readonly ListenerBlock[], findings: Findings): void {
  const taken = new Map<string, ListenerBlock>();
  const count = (kind: string) => listeners.filter((listener) => listener.kind === kind).length;
  for (const listener of listeners) {
    const { block, name, kind } = listener;
    if (block.refused("name")) continue;
    if (block.text("name") === undefined && count(kind) > 1) {
      const says = `has no name; each of several ${kind} listeners needs its own, write name:`;
      findings.add(block.place, block.path, says);
      continue;
    }
    const other = taken.get(name);
    if (other === undefined) taken.set(name, listener);
    else {
      const says = `is also the name of ${other.block.path} at ${at(other.block.place)}; ` +
        "give each listener its own";
      findings.add(block.placeOf("name"), `${block.path}.name`, says, name);
    }
  }
}

function checkPorts(listeners: readonly ListenerBlock[], findings: Findings): void {
  const opened: { readonly where: string; readonly address: ReturnType<typeof parseAddress> }[] =
    [];
  for (const { block } of listeners) {
    const setting = block.settings.get("address");
    if (setting === undefined) continue;
    const address = parseAddress(setting.text);
    const other = opened.find((listener) => clash(listener.address, address));
    if (other !== undefined) {
      const says = `wants the port of ${other.where}; give each listener its own address`;
      findings.add(setting.place, setting.path, says, setting.text);
    }
    opened.push({
      where: `${block.path} ${quoted(setting.text)} at ${at(setting.place)}`,
      address,
    });
  }
}

function checkSockets(listeners: readonly ListenerBlock[], findings: Findings): void {
  const opened = new Map<string, { readonly path: string; readonly setting: Setting }>();
  for (const { block } of listeners) {
    const setting = block.settings.get("path");
    if (setting === undefined) continue;
    const last = setting.text.slice(setting.text.lastIndexOf("/") + 1);
    if (!setting.text.startsWith("@") && (last === "" || last === "." || last === "..")) {
      const says = "names a directory; write the path of the socket itself";
      findings.add(setting.place, setting.path, says, setting.text);
      continue;
    }
    const path = setting.text.startsWith("@") ? setting.text : cleanPath(setting.text);
    const other = opened.get(path);
    if (other === undefined) opened.set(path, { path: block.path, setting });
    else {
      const says = `is the socket of ${other.path} ${quoted(other.setting.text)} at ` +
        `${at(other.setting.place)}; give each listener its own`;
      findings.add(setting.place, setting.path, says, setting.text);
    }
  }
}

function checkCertificateRule(listener: Block, findings: Findings): void {
  const tls = listener.blocks.get("tls");
  if (tls === undefined) return;
  const list = tls.settings.get("require_crl");
  if (list?.value === true && tls.text("crl_file") === undefined && !tls.refused("crl_file")) {
    const says = "stands without crl_file, so that every certificate would be refused; write both";
    findings.add(list.place, list.path, says, list.text);
  }
  if (tls.text("client_ca_file") !== undefined || tls.refused("client_ca_file")) return;
  const says = "stands without client_ca_file, so that no certificate could be checked; write both";
  for (const key of ["require_certificate", "crl_file"]) {
    const rule = tls.settings.get(key);
    if (rule?.written) findings.add(rule.place, rule.path, says, rule.text);
  }
}

/**
 * Returns true if a client can authenticate at this listener without a password, by a certificate
 * or through a proxy.
 */
export function provesName(listener: Block): boolean {
  if (listener.flag("user_from_certificate") === false) return false;
  return listener.flag("proxy_protocol") === true ||
    listener.blocks.get("tls")?.text("client_ca_file") !== undefined;
}

/** Reports `allow_anonymous: false` on a listener that cannot authenticate anybody. */
function checkAnonymous(
  broker: Block,
  mqtt: Block,
  listeners: readonly ListenerBlock[],
  findings: Findings,
): void {
  const says = "admits nobody: there is no password_file to know anybody by; " +
    "write a password_file, or leave the key out";
  const broad = mqtt.settings.get("allow_anonymous");
  const shared = mqtt.text("password_file") !== undefined || mqtt.refused("password_file");
  let reported = false;
  for (const { block } of listeners) {
    const own = block.settings.get("allow_anonymous");
    const known = block.text("password_file") !== undefined || block.refused("password_file") ||
      shared || provesName(block) || sourcesAt(block, broker).length > 0 || block.refused("tls");
    if (known) continue;
    if (own?.value === false) findings.add(own.place, own.path, says, own.text);
    else if (own === undefined && broad?.value === false && !reported) {
      reported = true;
      findings.add(broad.place, broad.path, says, broad.text);
    }
  }
}

/**
 * The ACL grants by user name, so some listener must prove one, unless the configuration explicitly
 * sets `allow_anonymous: true`.
 */
function checkAccess(mqtt: Block, listeners: readonly ListenerBlock[], findings: Findings): void {
  const acl = mqtt.settings.get("acl_file");
  if (acl === undefined) return;
  const named = mqtt.text("password_file") !== undefined || mqtt.refused("password_file") ||
    listeners.some(({ block }) =>
      block.text("password_file") !== undefined || block.refused("password_file") ||
      block.blocks.get("tls")?.text("client_ca_file") !== undefined
    );
  const anonymous = [mqtt, ...listeners.map((listener) => listener.block)]
    .some((block) => block.flag("allow_anonymous") === true);
  if (!named && !anonymous) {
    const says = "grants by user name, and no listener proves one; write a password_file, or a " +
      "client_ca_file of a listener";
    findings.add(acl.place, acl.path, says, acl.text);
  }
}

/** A listener that other machines can reach must require a password or a client certificate. */
function checkOperators(
  operations: Block,
  listeners: readonly ListenerBlock[],
  findings: Findings,
): void {
  const actions = operations.settings.get("actions");
  const hasFile = (block: Block) => block.settings.has("password_file") || block.blamed;
  if (
    actions?.value === true && !hasFile(operations) &&
    !listeners.some(({ block }) => hasFile(block))
  ) {
    const says = "lets nobody act, since no listener has a password_file; " +
      "write broker.operations.password_file";
    findings.add(actions.place, actions.path, says, actions.text);
  }
  for (const { block, kind } of listeners) {
    const setting = block.settings.get("address");
    if (kind !== "tcp" || setting === undefined) continue;
    const tls = block.blocks.get("tls");
    const proves = block.text("password_file") !== undefined || block.refused("password_file") ||
      operations.text("password_file") !== undefined || operations.refused("password_file") ||
      block.refused("tls") ||
      (tls?.text("client_ca_file") !== undefined && tls.flag("require_certificate") !== false);
    if (proves || isLoopback(parseAddress(setting.text))) continue;
    const says = "can be reached from other machines and asks nobody who they are; write a " +
      "password_file, or a loopback address such as 127.0.0.1:9883";
    findings.add(setting.place, setting.path, says, setting.text);
  }
}
