import type { OperationsCore } from "../core.ts";

/** Remembers the `status_topic` of each gateway, since its Will is known only while it is connected. */
export class BridgeTopics {
  #byClient = new Map<string, string>();

  of({ peers, sessions }: OperationsCore): Set<string> {
    const known = this.#byClient;
    this.#byClient = new Map();
    for (const { note: { clientId } } of peers.gateways.values()) {
      const topic = sessions.get(clientId)?.will.armed?.topic ?? known.get(clientId);
      if (topic !== undefined) this.#byClient.set(clientId, topic);
    }
    return new Set(this.#byClient.values());
  }
}
