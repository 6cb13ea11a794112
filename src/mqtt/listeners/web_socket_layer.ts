import { Reason, type ReasonCode } from "../../broker/refusals/reason.ts";
import { cutToBytes } from "../../broker/refusals/refused_clients.ts";
import type { Layer } from "../../listeners/layers.ts";
import type { OriginRules } from "../../listeners/origin.ts";
import { readUpgrade, type UpgradeRefusal } from "./upgrade.ts";
import { WebSocketLink } from "./web_socket_link.ts";

/** With two headers of this length, the remedy still fits into the text of a recent refusal. */
const SHOWN_HEADER_BYTES = 110;

/** @param rules is called for each request, because a reload can change the allowed origins */
export function webSocketLayer(rules: () => OriginRules): Layer {
  return async (below, { log, listener, closing, onRefused }) => {
    const { link, address } = below;
    const upgrade = await readUpgrade(link, rules);
    if (upgrade === undefined) return undefined;
    const opens = "response" in upgrade;
    if (!opens) {
      closing?.();
      onRefused?.(codeOf(upgrade.status), address, detailOf(upgrade));
      log.warn("answered a request without opening a WebSocket", {
        listener,
        address,
        reason: upgrade.reason,
        remedy: upgrade.remedy,
        host: upgrade.host,
        origin: upgrade.origin,
      });
    }
    try {
      await link.write(opens ? upgrade.response : upgrade.refusal);
    } catch {
      return undefined;
    }
    if (!opens) return undefined;
    const broken = () => {
      onRefused?.(Reason.ProtocolError, address, "the client broke the WebSocket protocol");
      log.warn("closed a WebSocket whose client broke its protocol", { listener, address });
    };
    return {
      ...below,
      link: new WebSocketLink(link, upgrade.rest, broken, "server", upgrade.fromNode),
    };
  };
}

function detailOf({ reason, origin, host, remedy }: UpgradeRefusal): string {
  const shown = (header = "") => cutToBytes(header, SHOWN_HEADER_BYTES);
  return `no WebSocket was opened: ${reason}` +
    (origin === undefined ? "" : `. Origin is ${shown(origin)} and Host is ${shown(host)}`) +
    (remedy === undefined ? "" : `; ${remedy}`);
}

/** Returns the reason code under which a refused upgrade is counted in the metrics. */
function codeOf(status: number): ReasonCode {
  if (status === 403) return Reason.NotAuthorized;
  return status === 431 ? Reason.PacketTooLarge : Reason.ProtocolError;
}
