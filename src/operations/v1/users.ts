import type { ListenerAccess } from "../../auth/identity.ts";
import type { Configuration, MqttListenerConfiguration } from "../../config/configuration.ts";
import { type HttpResponse, jsonResponse } from "../http/message.ts";

/**
 * `users`: names that may connect by MQTT, from the files as they were read last. Never an
 * operator, a hash, or who holds a certificate.
 *
 * @param listeners what is in force at each MQTT listener, by its name
 */
export function users(
  { mqtt }: Configuration,
  access: ReadonlyMap<string, ListenerAccess>,
): HttpResponse {
  const all = new Set<string>();
  const listeners: [string, ReturnType<typeof atListener>][] = mqtt.listeners.map((listener) => {
    const answer = atListener(listener, access.get(listener.name)!);
    for (const user of answer.users) all.add(user);
    return [listener.name, answer];
  });
  return jsonResponse(200, {
    users: [...all].sort(),
    anonymous_allowed: listeners.some(([, { anonymous_allowed }]) => anonymous_allowed),
    // Made of entries: a listener may be called anything.
    listeners: Object.fromEntries(listeners),
  });
}

function atListener(
  listener: MqttListenerConfiguration,
  { passwords, allowAnonymous }: ListenerAccess,
) {
  return {
    users: passwords?.users.sort() ?? [],
    anonymous_allowed: allowAnonymous,
    certificate: certificateAt(listener),
  };
}

function certificateAt(listener: MqttListenerConfiguration): "required" | "accepted" | "none" {
  if (listener.kind === "unix" || listener.tls?.clientCaFile === undefined) return "none";
  return listener.tls.requireCertificate ? "required" : "accepted";
}
