/**
 * The bridges and webhooks that have left the configuration while messages wait in their buffers
 * or in `append` channels. What a channel has stored since a bridge left does not count.
 */
import { type BridgeConfiguration, bridgeOfStore } from "../../config/resolve/bridges.ts";
import { Serial } from "../../platform/async/serial.ts";
import { errorText } from "../../platform/log/log.ts";
import { type ProblemWarning, warning } from "../../platform/problem.ts";
import { some } from "../../platform/text/some.ts";
import type { AppendStore, Provider } from "../../storage/contract.ts";
import { BRIDGE_NOTES } from "../../storage/notes/rows.ts";
import type { BridgeCore } from "../core.ts";
import type { FormerBuffer } from "./buffers.ts";
import type { FormerBacklog } from "./channels.ts";
import type { BridgeRoster } from "./roster.ts";

interface LeftMessages {
  readonly buffered: number;
  readonly backlogs: readonly FormerBacklog[];
}

export class FormerBridges {
  /** By the name of the store. It also has those of configured bridges, which a reload may remove. */
  readonly #buffers = new Map<string, FormerBuffer>();
  /** The unsent messages of each former bridge, or null if they cannot be read. */
  readonly #unsent = new Map<string, LeftMessages | null>();
  /** Undefined on a site that has never had a bridge, and while it cannot be read. */
  #roster: BridgeRoster | undefined;
  #hasNotes: boolean;
  #configured = new Set<string>();
  readonly #work = new Serial();

  /** @param stores the names of the stores that earlier runs have left in `home` */
  constructor(
    private readonly broker: BridgeCore,
    private readonly home: Provider,
    stores: readonly string[],
  ) {
    this.#hasNotes = stores.includes(BRIDGE_NOTES);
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
      await this.#updateRoster(bridges);
      for (const store of await apply?.() ?? []) this.#remember(store.channel, store);
      const uncounted = this.#buffers.values().map(({ bridge }) => bridge)
        .filter((bridge) => !this.#unsent.get(bridge));
      // These are counted again, because a reload may bring a channel back.
      const ofChannels = this.#roster?.former.map(({ name }) => name) ?? [];
      for (const bridge of new Set([...uncounted, ...ofChannels])) {
        if (!this.#configured.has(bridge)) await this.#count(bridge);
      }
    });
  }

  async #updateRoster(bridges: readonly BridgeConfiguration[]): Promise<void> {
    this.#hasNotes ||= bridges.length > 0;
    if (!this.#hasNotes) return;
    const { BridgeRoster } = await import("./roster.ts");
    try {
      this.#roster ??= await BridgeRoster.load(this.home);
      this.#roster.configure(bridges, this.broker);
      await this.#roster.save();
    } catch (error) {
      const { log } = this.broker.context;
      log.warn("cannot update the stored list of bridges", { error: errorText(error) });
    }
  }

  async #count(bridge: string): Promise<void> {
    const { log } = this.broker.context;
    const { unsentIn } = await import("./buffers.ts");
    const { backlogsOf } = await import("./channels.ts");
    try {
      let buffered = 0;
      for (const buffer of this.#buffersOf(bridge)) buffered += await unsentIn(this.home, buffer);
      const entry = this.#roster?.former.find(({ name }) => name === bridge);
      const backlogs = entry ? await Array.fromAsync(backlogsOf(this.broker, entry)) : [];
      this.#unsent.set(bridge, { buffered, backlogs });
      const messages = buffered + this.#stillWaiting(backlogs);
      if (messages === 0) return;
      log.warn("messages wait for a bridge that is not configured", { bridge, messages });
    } catch (error) {
      this.#unsent.set(bridge, null);
      const fields = { bridge, error: errorText(error) };
      log.warn("cannot read the messages of a bridge that is not configured", fields);
    }
  }

  /** Since the count, retention may have deleted records, and an operator a position. */
  #stillWaiting(backlogs: readonly FormerBacklog[]): number {
    let sum = 0;
    for (const { channel, reader, runs } of backlogs) {
      const store = this.broker.routes.channel(channel)?.store;
      if (store?.kind !== "append" || !store.hasPosition(reader)) continue;
      for (const { records, last } of runs) {
        sum += Math.max(0, Math.min(records, last + 1 - store.floor()));
      }
    }
    return sum;
  }

  #buffersOf(name: string): FormerBuffer[] {
    return this.#buffers.values().filter(({ bridge }) => bridge === name).toArray();
  }

  rows(): { bridge: string; provider: string; messages: number | null }[] {
    return [...this.#unsent].map(([bridge, left]) => ({
      bridge,
      provider: this.home.name,
      messages: left && left.buffered + this.#stillWaiting(left.backlogs),
    })).filter(({ messages }) => messages !== 0);
  }

  problems(): ProblemWarning[] {
    return this.rows().map(({ bridge, messages }) => {
      const left = messages === null
        ? "messages, which cannot be read"
        : some(messages, "waiting message");
      const text = `Bridge ${bridge} is not configured, so nothing sends its ${left}. ` +
        "Put it back under that name, or drop it under Broker > Bridges on the page";
      return warning("former_bridge", bridge, text);
    });
  }

  /**
   * Deletes the buffers of a former bridge and its positions, but no record of a channel.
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
      const { forgetPositions } = await import("./channels.ts");
      await forgetPositions(this.broker, bridge);
      this.#roster?.forget(bridge);
      await this.#roster?.save();
      this.#unsent.delete(bridge);
      return "dropped";
    });
  }
}
