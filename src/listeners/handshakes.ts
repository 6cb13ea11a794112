import type { ByteLink } from "./byte_link.ts";
import {
  type AcceptedSocket,
  carry,
  type Layer,
  type LayerContext,
  type LayeredConnection,
} from "./layers.ts";

/**
 * Tracks the connections of one listener that are still in their TLS or PROXY handshake, and
 * applies a timeout to each.
 */
export class Handshakes {
  readonly #links = new Set<ByteLink>();

  constructor(
    private readonly layers: readonly Layer[],
    private readonly context: LayerContext,
    private readonly deadlineMs: number,
  ) {}

  /** The number of handshakes in progress. */
  get size(): number {
    return this.#links.size;
  }

  /**
   * Runs the TLS or PROXY handshake of a new connection. If the handshake fails or times out,
   * closes the socket and returns undefined. The promise never rejects.
   */
  async carry(accepted: AcceptedSocket): Promise<LayeredConnection | undefined> {
    const { link } = accepted;
    this.#links.add(link);
    const deadline = this.context.timers.after(this.deadlineMs, () => link.close());
    const carried = await carry(accepted, this.layers, this.context);
    deadline.cancel();
    this.#links.delete(link);
    if (carried === undefined) link.close();
    return carried;
  }

  /** Closes all connections whose handshake is in progress. */
  cut(): void {
    for (const link of this.#links) link.close();
  }
}
