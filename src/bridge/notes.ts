/** What a bridge remembers beside positions in logs: small values in a reserved store. */
import { BRIDGE_NOTES } from "../config/bridges.ts";
import type { Provider } from "../storage/contract.ts";
import { type Message, NO_HEADERS, NO_PROPERTIES, recordSize } from "../storage/record.ts";

export class Note<T> {
  readonly #topic: string;

  constructor(private readonly provider: Provider, ...name: string[]) {
    this.#topic = name.map(encodeURIComponent).join("/");
  }

  /** @throws StorageFailure */
  async read(): Promise<T | undefined> {
    const record = await this.provider.latest(BRIDGE_NOTES).get(this.#topic);
    return record && JSON.parse(new TextDecoder().decode(record.message.payload));
  }

  /** @throws StorageFailure */
  write(value: T): Promise<void> {
    const message = retainedText(this.#topic, JSON.stringify(value));
    const store = this.provider.latest(BRIDGE_NOTES);
    return new Promise((resolve, reject) =>
      this.provider.submit({
        rows: [{ kind: "set", store, message, offset: 0 }],
        bytes: recordSize(message),
        settled: (failure) => failure === undefined ? resolve() : reject(failure),
      })
    );
  }
}

/** A message of the bridge's own making. */
export function retainedText(topic: string, text: string): Message {
  return {
    topic,
    payload: new TextEncoder().encode(text),
    qos: 1,
    retain: true,
    timestamp: 0n,
    properties: NO_PROPERTIES,
    headers: NO_HEADERS,
    messageId: "",
    clientId: "",
    bridge: "",
    onlyFor: "",
    groupCopy: false,
  };
}
