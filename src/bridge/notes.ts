/** Names the notes of a bridge, such as its list of subscriptions. */
import type { BridgeConfiguration } from "../config/resolve/bridges.ts";
import type { Provider } from "../storage/contract.ts";
import type { NoteKind } from "../storage/notes/kind.ts";
import { NoteStore, type WrittenNote } from "../storage/notes/store.ts";

export { retainedText } from "../storage/notes/rows.ts";

export class Note<T> {
  /** True if the last read found the note garbled. */
  garbled = false;
  readonly #notes: NoteStore<T>;
  readonly #topic: string;
  #exists = false;

  constructor(provider: Provider, kind: NoteKind<T>, ...name: string[]) {
    this.#notes = new NoteStore(provider, kind);
    this.#topic = name.map(encodeURIComponent).join("/");
  }

  /**
   * Returns the stored value, or undefined if there is none or it is garbled.
   * @throws StorageFailure
   */
  async read(): Promise<T | undefined> {
    const found = await this.#notes.find(this.#topic);
    this.#exists = found?.note !== undefined;
    this.garbled = found !== undefined && !this.#exists;
    return found?.note;
  }

  /** @throws StorageFailure */
  write(value: WrittenNote<T>): Promise<void> {
    return this.#notes.write(this.#topic, value);
  }

  /**
   * Like `write`, but shares the commit of a position once the note exists.
   * @throws StorageFailure
   */
  async rewrite(value: WrittenNote<T>): Promise<void> {
    await (this.#exists ? this.#notes.rewrite(this.#topic, value) : this.write(value));
    this.#exists = true;
  }
}

/** A note about the peer. Each address has a copy, so the note outlives a change of their list. */
export class PeerNote<T> {
  readonly #copies: readonly Note<T>[];

  constructor(
    provider: Provider,
    kind: NoteKind<T>,
    bridge: BridgeConfiguration,
    prefix = "",
    ...more: string[]
  ) {
    const { name, peers, clientId } = bridge;
    this.#copies = peers.map(({ text }) =>
      new Note(provider, kind, name, prefix + text, clientId, ...more)
    );
  }

  /** True if the last read found a garbled copy. */
  get garbled(): boolean {
    return this.#copies.some(({ garbled }) => garbled);
  }

  /** @throws StorageFailure */
  async read(): Promise<T | undefined> {
    const values = await Promise.all(this.#copies.map((copy) => copy.read()));
    return values.find((value) => value !== undefined);
  }

  /** @throws StorageFailure */
  async write(value: WrittenNote<T>): Promise<void> {
    await Promise.all(this.#copies.map((copy) => copy.write(value)));
  }
}
