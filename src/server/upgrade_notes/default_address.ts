import { lookUp } from "../../config/defaults/draft.ts";
import { readDocument } from "../../config/yaml/document.ts";
import { Findings } from "../../config/yaml/finding.ts";
import { wasComplete } from "./complete_file.ts";
import type { UpgradeNote, UpgradeSite } from "./note.ts";

/** 0.9.0 served MQTT on every interface if a file named no listener, but spelled out the rest. */
export function* defaultAddressNotes(site: UpgradeSite): Iterable<UpgradeNote> {
  const { configuration: { file, mqtt }, settings } = site;
  const bytes = settings.sources.get(file);
  const broker = lookUp(bytes && readDocument(bytes, file, new Findings()), "broker");
  const listen = lookUp(broker, "mqtt", "listen");
  const isChosen = listen?.form === "map" && listen.entries.length > 0 ||
    Object.keys(settings.overrides.variables).some((name) =>
      /^SAGUIN_(BIND$|BROKER__MQTT__LISTEN)/.test(name)
    );
  const [listener] = mqtt.listeners;
  if (isChosen || listener.kind === "unix" || !wasComplete(site)) return;
  const { address, allowAnonymous, anonymousKey } = listener;
  const consent = allowAnonymous && anonymousKey === undefined ? ", allow_anonymous: true" : "";
  yield {
    loss: `Clients of other machines can no longer connect to port ${address.port}, because the ` +
      "file names no MQTT address, which now means the loopback",
    how: `write below broker.mqtt in ${file}`,
    line: `listen: {tcp: {address: ":${address.port}"${consent}}}`,
  };
}
