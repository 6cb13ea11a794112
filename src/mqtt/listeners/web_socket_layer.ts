import { Reason, type ReasonCode } from "../../broker/refusals/reason.ts";
import type { Layer } from "../../listeners/layers.ts";
import type { OriginRules } from "./origin.ts";
import { readUpgrade } from "./upgrade.ts";
import { WebSocketLink } from "./web_socket_link.ts";

/**
 * Returns the layer that answers the HTTP upgrade request and then carries MQTT over WebSocket.
 * @param rules called for each request, because a reload can replace the origin rules
 */
export function webSocketLayer(rules: () => OriginRules): Layer {
  return async (below, { log, listener, closing, onRefused }) => {
    const { link, address } = below;
    const upgrade = await readUpgrade(link, rules);
    if (upgrade === undefined) return undefined;
    const opens = "response" in upgrade;
    if (!opens) {
      closing?.();
      onRefused?.(codeOf(upgrade.status));
      log.warn("answered a request without opening a WebSocket", {
        listener,
        address,
        reason: upgrade.reason,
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
      onRefused?.(Reason.ProtocolError);
      log.warn("closed a WebSocket whose client broke its protocol", { listener, address });
    };
    return { ...below, link: new WebSocketLink(link, upgrade.rest, broken) };
  };
}

/** Maps the HTTP status of a refused upgrade to the MQTT reason code under which it is counted. */
function codeOf(status: number): ReasonCode {
  if (status === 403) return Reason.NotAuthorized;
  return status === 431 ? Reason.PacketTooLarge : Reason.ProtocolError;
}
