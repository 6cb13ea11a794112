/** Keeps small JSON values of a bridge, such as its list of subscriptions, in an internal store. */
import { BRIDGE_NOTES, type BridgeConfiguration } from "../config/resolve/bridges.ts";
import type { Provider } from "../storage/contract.ts";
import { noteRow, storeRows } from "../storage/notes.ts";

export { retainedText } from "../storage/notes.ts";

export class Note<T> {
  readonly #topic: string;
  #exists = false;

  constructor(private readonly provider: Provider, ...name: string[]) {
    this.#topic = name.map(encodeURIComponent).join("/");
  }

  /**
   * Returns the stored value, or undefined if there is none.
   * @throws StorageFailure
   */
  async read(): Promise<T | undefined> {
    const record = await this.provider.latest(BRIDGE_NOTES).get(this.#topic);
    this.#exists = record !== undefined;
    return record && JSON.parse(new TextDecoder().decode(record.message.payload));
  }

  /** @throws StorageFailure */
  write(value: T): Promise<void> {
    return storeRows(this.provider, [
      noteRow(this.provider.latest(BRIDGE_NOTES), this.#topic, value),
    ]);
  }

  /**
   * Like `write`, but shares the commit of a position once the note exists.
   * @throws StorageFailure
   */
  async rewrite(value: T): Promise<void> {
    const store = this.provider.latest(BRIDGE_NOTES);
    if (!this.#exists || store.rewrite === undefined) await this.write(value);
    else await store.rewrite(this.#topic, new TextEncoder().encode(JSON.stringify(value)));
    this.#exists = true;
  }
}

/** A note about the peer. Each address has a copy, so the note outlives a change of their list. */
export class PeerNote<T> {
  readonly #copies: readonly Note<T>[];

  constructor(provider: Provider, bridge: BridgeConfiguration, prefix = "", ...more: string[]) {
    const { name, peers, clientId } = bridge;
    this.#copies = peers.map(({ text }) =>
      new Note(provider, name, prefix + text, clientId, ...more)
    );
  }

  /** @throws StorageFailure */
  async read(): Promise<T | undefined> {
    const values = await Promise.all(this.#copies.map((copy) => copy.read()));
    return values.find((value) => value !== undefined);
  }

  /** @throws StorageFailure */
  async write(value: T): Promise<void> {
    await Promise.all(this.#copies.map((copy) => copy.write(value)));
  }
}
