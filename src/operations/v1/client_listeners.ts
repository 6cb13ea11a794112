/** Describes the listeners for MQTT and AMQP clients, so that the page can say how to connect. */
import { isLoopback } from "../../config/values/address.ts";
import type {
  Configuration,
  TcpListenerConfiguration,
  WsListenerConfiguration,
} from "../../config/configuration.ts";

type NetworkListener = TcpListenerConfiguration | WsListenerConfiguration;

/** The versions of MQTT by their protocol levels, as `mosquitto_pub -V` names them. Its default is first. */
const VERSIONS = [[4, undefined], [5, "mqttv5"], [3, "mqttv31"]] as const;

function described(protocol: "mqtt" | "ws" | "amqp", listener: NetworkListener) {
  const { address, tls, allowAnonymous, ignoresProvedName } = listener;
  const needsCertificate = tls?.requireCertificate === true;
  const needsLogin = !allowAnonymous && (!needsCertificate || ignoresProvedName);
  return {
    protocol,
    host: ["", "0.0.0.0", "::"].includes(address.host) ? null : address.host,
    port: address.port,
    local: isLoopback(address),
    tls: tls !== undefined,
    needs: [...needsCertificate ? ["certificate"] : [], ...needsLogin ? ["login"] : []],
  };
}

/** It leaves out a listener on port 0, whose port the configuration does not know. */
export function clientListeners({ mqtt, amqp }: Configuration) {
  const ofMqtt = mqtt.listeners.filter((listener) => listener.kind !== "unix").map((listener) => {
    const { protocolLevels, clientIdPrefix, requireClientId } = listener.connectRules ?? {};
    const accepted = VERSIONS.find(([level]) =>
      level >= mqtt.minProtocolVersion && protocolLevels?.includes(level) !== false
    );
    return {
      ...described(listener.kind === "ws" ? "ws" : "mqtt", listener),
      version: accepted?.[1],
      client_id_prefix: clientIdPrefix ?? (requireClientId ? "" : undefined),
    };
  });
  const ofAmqp = amqp?.listeners.map((listener) => described("amqp", listener)) ?? [];
  return [...ofMqtt, ...ofAmqp].filter(({ port }) => port !== 0);
}
