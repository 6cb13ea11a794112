import { sourcesAt } from "../resolve/auth.ts";
import type { Findings } from "../yaml/finding.ts";
import type { Block, Settings } from "../settings.ts";
import { facesNetwork, httpListenersOf, listenersOf, provesName } from "./listeners.ts";

export function checkHttp(settings: Settings, findings: Findings): void {
  const broker = settings.blocks.get("broker");
  if (broker === undefined) return;
  const mqttNames = listenersOf(broker.blocks.get("mqtt")?.blocks.get("listen"))
    .map(({ name }) => name);
  for (const { name, block } of httpListenersOf(broker)) {
    if (mqttNames.includes(name)) {
      const says = "is also the name of an MQTT listener, and the ACL file could not tell them " +
        "apart; write another name";
      findings.add(block.placeOf("name"), `${block.path}.name`, says, name);
    }
    checkAnonymous(block, broker, findings);
  }
}

/** Reports a listener that is told to admit nobody, or that would be a way around the logins of MQTT. */
function checkAnonymous(listener: Block, broker: Block, findings: Findings): void {
  const blocks = [listener, broker.blocks.get("mqtt")];
  const hasUsers = sourcesAt(listener, broker).length > 0 ||
    blocks.some((block) => block?.settings.has("password_file") || block?.refused("password_file"));
  if (hasUsers || listener.blamed) return;
  const anonymous = blocks.map((block) => block?.settings.get("allow_anonymous")).find(Boolean);
  if (anonymous?.value === false && !provesName(listener)) {
    const says = `admits nobody at ${listener.path}: there is no password_file to know anybody ` +
      "by; write a password_file, or leave the key out";
    findings.add(anonymous.place, anonymous.path, says, anonymous.text);
  }
  if (anonymous !== undefined || requiresCertificate(listener) || facesNetwork(listener)) return;
  const mqttListeners = listenersOf(blocks[1]?.blocks.get("listen"));
  if (mqttListeners.length > 0 && mqttListeners.every(({ block }) => requiresLogin(block))) {
    const says = "asks nobody who they are, while every MQTT listener does; write a " +
      "password_file, or allow_anonymous: true";
    findings.add(listener.place, listener.path, says);
  }
}

function requiresCertificate(listener: Block): boolean {
  return listener.blocks.get("tls")?.flag("require_certificate") === true;
}

function requiresLogin(listener: Block): boolean {
  const anonymous = listener.flag("allow_anonymous") ?? !listener.settings.has("password_file");
  return !anonymous || requiresCertificate(listener);
}
