import { configuredSources, sourcesAt } from "../resolve/auth.ts";
import type { Findings } from "../yaml/finding.ts";
import { checkLoginBackEnd } from "../resolve/login_back_end.ts";
import type { Block, Settings } from "../settings.ts";
import { checkJwt } from "./jwt.ts";
import { listenersOf, provesName } from "./listeners.ts";

export function checkAuth(settings: Settings, findings: Findings): void {
  const broker = settings.blocks.get("broker");
  if (broker === undefined) return;
  checkUsers(settings, findings);
  checkJwt(broker, findings);
  const backEnd = broker.blocks.get("auth")?.blocks.get("http");
  if (backEnd !== undefined) checkLoginBackEnd(backEnd, findings);
  for (const service of ["mqtt", "amqp", "http"]) {
    for (const { block } of listenersOf(broker.blocks.get(service)?.blocks.get("listen"))) {
      checkChoice(block, broker, findings);
    }
  }
}

/** Refuses a storage provider in which a change that was answered could still be lost. */
function checkUsers(settings: Settings, findings: Findings): void {
  const setting = settings.at("broker.auth.users.storage");
  if (setting === undefined) return;
  const providers = settings.blocks.get("broker")?.blocks.get("storage")?.list("providers") ?? [];
  const provider = providers.find(({ name }) => name === setting.value);
  const refuse = (says: string) => findings.add(setting.place, setting.path, says, setting.text);
  if (provider?.text("type") === "memory") {
    refuse(
      "is a memory provider, which would lose users at a power cut; " +
        "name a provider of type sqlite or postgresql in broker.auth.users.storage",
    );
  } else if (provider?.text("type") === "postgresql") {
    if (provider.text("acknowledge") !== "committed") return;
    refuse(
      "has acknowledge: committed, so a crash of the server could bring back a removed user; " +
        "remove that key, or name another provider in broker.auth.users.storage",
    );
  }
}

function checkChoice(listener: Block, broker: Block, findings: Findings): void {
  const choice = listener.settings.get("login_sources");
  if (choice === undefined) return;
  const configured: readonly string[] = configuredSources(broker);
  const missing = listener.texts("login_sources").filter((name) => !configured.includes(name));
  for (const name of missing) {
    const says = `is not configured; write broker.auth.${name}, or remove it from the list`;
    findings.add(choice.place, choice.path, says, name);
  }
  if (missing.length > 0 || configured.length === 0) return;
  const saysWho = (block: Block | undefined) =>
    ["password_file", "allow_anonymous"].some((key) =>
      block?.settings.has(key) || block?.refused(key)
    );
  const admits = sourcesAt(listener, broker).length > 0 || provesName(listener) ||
    saysWho(listener) || saysWho(broker.blocks.get("mqtt"));
  if (admits) return;
  const says = "leaves a listener that admits nobody; name a source, or write a password_file " +
    "or allow_anonymous: true";
  findings.add(choice.place, choice.path, says);
}
