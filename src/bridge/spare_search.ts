import { Reason } from "../broker/refusals/reason.ts";
import type { PeerAddress } from "../config/values/peer.ts";
import { saysReadOnly } from "../mqtt/peers/storage_label.ts";
import { errorText } from "../platform/log/log.ts";
import { dial } from "./client/dial.ts";
import { currentSecrets } from "./client/secrets.ts";
import type { PeerAcknowledgement } from "./client/server_packets.ts";
import type { BridgeContext } from "./context.ts";

/** A bridge does not come back by itself, so it must not leave for a passing error. */
const LASTING_MS = 3_000;
const MOST_TOPICS = 64;

/**
 * Decides when a bridge leaves a peer whose disk is read-only. It first looks whether another address
 * answers, because leaving fires its Will and interrupts the messages that need no storage.
 */
export class SpareSearch {
  /** The monotonic time of each topic's first refusal. */
  readonly #refusedAt = new Map<string, number>();
  #search: AbortController | undefined;

  constructor(
    private readonly deps: BridgeContext,
    private readonly leave: (refusal: PeerAcknowledgement) => void,
  ) {}

  answered(topic: string, answer: PeerAcknowledgement): void {
    const { addresses, context: { clock } } = this.deps;
    const since = this.#refusedAt.get(topic);
    if (answer.code < 0x80 && since !== undefined) return this.reset();
    if (answer.code !== Reason.ImplementationSpecificError) return;
    if (!saysReadOnly(answer.properties)) return;
    const now = clock.monotonic();
    if (since === undefined) {
      if (this.#refusedAt.size < MOST_TOPICS) this.#refusedAt.set(topic, now);
    } else if (now - since >= LASTING_MS && addresses.leavesReadOnly(now)) {
      this.#search?.abort();
      this.#search = new AbortController();
      for (const peer of addresses.others) void this.#try(peer, answer, this.#search.signal);
    }
  }

  /** Call it when the connection has ended. */
  reset(): void {
    this.#refusedAt.clear();
    this.#search?.abort();
  }

  async #try(peer: PeerAddress, refusal: PeerAcknowledgement, search: AbortSignal): Promise<void> {
    const { settings, context: { log, timers } } = this.deps;
    const attempt = new AbortController();
    const signal = AbortSignal.any([search, attempt.signal]);
    const timeout = timers.after(settings.connectTimeoutMs, () => attempt.abort());
    const failed = (error: unknown) => {
      attempt.abort();
      const fields = { bridge: settings.name, peer: peer.text, error: errorText(error) };
      log.debug("a bridge finds no spare for its read-only peer", fields);
    };
    const dialled = { ...settings, peer };
    await currentSecrets(dialled).then((secrets) => dial(dialled, secrets, signal, failed))
      .catch(failed);
    timeout.cancel();
    if (signal.aborted) return;
    this.reset();
    this.leave(refusal);
  }
}
