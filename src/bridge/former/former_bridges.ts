/**
 * The bridges and webhooks that have left the configuration while messages wait in their buffers.
 * Records of channels do not count: they stay within reach, and retention goes on deleting them.
 */
import { type BridgeConfiguration, bridgeOfStore } from "../../config/resolve/bridges.ts";
import { Serial } from "../../platform/async/serial.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import { type ProblemWarning, warning } from "../../platform/problem.ts";
import { some } from "../../platform/text/some.ts";
import type { AppendStore, Provider } from "../../storage/contract.ts";
import type { FormerBuffer } from "./buffers.ts";

export class FormerBridges {
  /** By the name of the store. It also has those of configured bridges, which a reload may remove. */
  readonly #buffers = new Map<string, FormerBuffer>();
  /** The unsent messages of each former bridge, or null if they cannot be read. */
  readonly #unsent = new Map<string, number | null>();
  #configured = new Set<string>();
  readonly #work = new Serial();

  /** @param stores the names of the stores that earlier runs have left in `home` */
  constructor(
    private readonly home: Provider,
    stores: readonly string[],
    private readonly log: Log,
  ) {
    for (const name of stores) this.#remember(name, undefined);
  }

  #remember(name: string, open: AppendStore | undefined): void {
    const bridge = bridgeOfStore(name);
    if (bridge !== undefined) this.#buffers.set(name, { bridge, name, open });
  }

  /**
   * Puts a list of bridges in force, and counts what the others have left. No drop runs meanwhile.
   * @param apply stops and opens the bridges, and returns the buffers that were open before
   */
  configure(
    bridges: readonly BridgeConfiguration[],
    apply?: () => Promise<readonly AppendStore[]>,
  ): Promise<void> {
    this.#configured = new Set(bridges.map(({ name }) => name));
    return this.#work.run(async () => {
      for (const name of this.#configured) this.#unsent.delete(name);
      for (const store of await apply?.() ?? []) this.#remember(store.channel, store);
      for (const bridge of new Set(this.#buffers.values().map(({ bridge }) => bridge))) {
        const isCounted = typeof this.#unsent.get(bridge) === "number";
        if (!isCounted && !this.#configured.has(bridge)) await this.#count(bridge);
      }
    });
  }

  async #count(bridge: string): Promise<void> {
    const { unsentIn } = await import("./buffers.ts");
    try {
      let messages = 0;
      for (const buffer of this.#buffersOf(bridge)) messages += await unsentIn(this.home, buffer);
      this.#unsent.set(bridge, messages);
      if (messages === 0) return;
      this.log.warn("messages wait for a bridge that is not configured", { bridge, messages });
    } catch (error) {
      this.#unsent.set(bridge, null);
      const fields = { bridge, error: errorText(error) };
      this.log.warn("cannot read the buffer of a bridge that is not configured", fields);
    }
  }

  #buffersOf(name: string): FormerBuffer[] {
    return this.#buffers.values().filter(({ bridge }) => bridge === name).toArray();
  }

  rows(): { bridge: string; provider: string; messages: number | null }[] {
    return [...this.#unsent].filter(([, messages]) => messages !== 0)
      .map(([bridge, messages]) => ({ bridge, provider: this.home.name, messages }));
  }

  problems(): ProblemWarning[] {
    return this.rows().map(({ bridge, messages }) => {
      const left = messages === null
        ? "buffer, which cannot be read"
        : some(messages, "waiting message");
      const text = `Bridge ${bridge} is not configured, so nothing sends its ${left}. ` +
        "Put it back under that name, or drop it under Bridges on the page";
      return warning("former_bridge", bridge, text);
    });
  }

  /**
   * Deletes the buffers of a former bridge.
   * @throws StorageFailure; the drop can then be repeated
   */
  drop(bridge: string): Promise<"dropped" | "configured" | "unknown"> {
    return this.#work.run(async () => {
      if (this.#configured.has(bridge)) return "configured";
      if (!this.#unsent.has(bridge)) return "unknown";
      const { dropBuffer } = await import("./buffers.ts");
      for (const buffer of this.#buffersOf(bridge)) {
        await dropBuffer(this.home, buffer);
        this.#buffers.delete(buffer.name);
      }
      this.#unsent.delete(bridge);
      return "dropped";
    });
  }
}
