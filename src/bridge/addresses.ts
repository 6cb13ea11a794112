import type { PeerAddress } from "../config/values/peer.ts";

/** How long a bridge stays with a read-only peer after it has found no other. The time doubles. */
const STAY_MS = { least: 15_000, most: 300_000 };

/** The addresses of a bridge's peer, which are tried in turn. */
export class PeerAddresses {
  #at = 0;
  readonly #reasons = new Map<string, string>();
  readonly #stays = new Map<number, { readonly until: number; readonly ms: number }>();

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

  get others(): PeerAddress[] {
    return this.all.toSpliced(this.#at, 1);
  }

  /**
   * Returns true if the bridge should try to leave the current peer, whose disk is read-only.
   * That peer still delivers what needs no storage, so it is better than none.
   */
  leavesReadOnly(now: number): boolean {
    const { until = -Infinity, ms: last = 0 } = this.#stays.get(this.#at) ?? {};
    if (this.all.length === 1 || now < until) return false;
    const ms = now - until > STAY_MS.most ? STAY_MS.least : Math.min(2 * last, STAY_MS.most);
    this.#stays.set(this.#at, { until: now + ms, ms });
    return true;
  }

  /** Goes to the next address. Returns false if that begins a new round. */
  advance(): boolean {
    this.#at = (this.#at + 1) % this.all.length;
    return this.#at > 0;
  }
}
