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

/** Reports `allow_anonymous: false` on a listener that cannot authenticate anybody. */
function checkAnonymous(amqp: Block, broker: Block, findings: Findings): void {
  const mqtt = broker.blocks.get("mqtt");
  const shared = mqtt?.text("password_file") !== undefined ||
    mqtt?.refused("password_file") === true;
  for (const { block } of listenersOf(amqp.blocks.get("listen"))) {
    if (block.refused("allow_anonymous")) continue;
    if (sourcesAt(block, broker).length > 0) continue;
    if (shared || block.text("password_file") !== undefined || block.refused("password_file")) {
      continue;
    }
    const anonymous = block.settings.get("allow_anonymous");
    if (anonymous?.value === false) {
      const says = "admits nobody: there is no password_file to know anybody by; " +
        "write a password_file, or leave the key out";
      findings.add(anonymous.place, anonymous.path, says, anonymous.text);
    }
  }
}
