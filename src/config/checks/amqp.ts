import { isLoopback, parseAddress } from "../values/address.ts";
import { sourcesAt } from "../resolve/auth.ts";
import type { Findings } from "../yaml/finding.ts";
import type { Block, Settings } from "../settings.ts";
import { listenersOf } from "./listeners.ts";
import { checkIsDatabase } from "./storage.ts";

export function checkAmqp(settings: Settings, findings: Findings): void {
  const broker = settings.blocks.get("broker");
  const amqp = broker?.blocks.get("amqp");
  if (broker === undefined || amqp === undefined) return;
  checkIsDatabase(settings, "broker.amqp.storage", "could not keep a durable queue", findings);
  checkAnonymous(amqp, broker, findings);
}

/** Prevents an AMQP listener from being left open by accident. */
function checkAnonymous(amqp: Block, broker: Block, findings: Findings): void {
  const mqtt = broker.blocks.get("mqtt");
  const shared = mqtt?.text("password_file") !== undefined ||
    mqtt?.refused("password_file") === true;
  for (const { block } of listenersOf(amqp.blocks.get("listen"))) {
    const setting = block.settings.get("address");
    if (setting === undefined || block.refused("allow_anonymous")) continue;
    if (sourcesAt(block, broker).length > 0) continue;
    if (shared || block.text("password_file") !== undefined || block.refused("password_file")) {
      continue;
    }
    const anonymous = block.settings.get("allow_anonymous");
    if (anonymous?.value === false) {
      const says = "admits nobody: there is no password_file to know anybody by; " +
        "write a password_file, or leave the key out";
      findings.add(anonymous.place, anonymous.path, says, anonymous.text);
    } else if (anonymous?.value !== true && !isLoopback(parseAddress(setting.text))) {
      const says = "can be reached from other machines and asks nobody who they are; write a " +
        "password_file, allow_anonymous: true, or a loopback address such as 127.0.0.1:5672";
      findings.add(setting.place, setting.path, says, setting.text);
    }
  }
}
