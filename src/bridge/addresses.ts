import type { PeerAddress } from "../config/values/peer.ts";

/** The addresses of a bridge's peer, which are tried in turn. */
export class PeerAddresses {
  #at = 0;
  readonly #reasons = new Map<string, string>();

  constructor(private readonly all: readonly PeerAddress[]) {}

  /** The address that is connected or being tried. During a pause it is the next one. */
  get current(): PeerAddress {
    return this.all[this.#at];
  }

  connected(): void {
    this.#reasons.clear();
  }

  /** Returns the reasons of all addresses, so that a closed standby hides no refused login. */
  failed(reason: string): string {
    if (this.all.length === 1) return reason;
    this.#reasons.set(this.current.text, reason);
    return [...this.#reasons].map(([address, why]) => `${address}: ${why}`).join("; ");
  }

  /** Goes to the next address. Returns false if that begins a new round. */
  advance(): boolean {
    this.#at = (this.#at + 1) % this.all.length;
    return this.#at > 0;
  }
}
