import { MOST_STREAMS } from "../../broker/peers/progress_format.ts";
import { errorText } from "../../platform/log/log.ts";
import type { BridgeContext } from "../context.ts";
import type { PeerQueries } from "../heal/queries.ts";
import type { OutboundRule } from "./rule.ts";
import type { SentStream } from "./sent_stream.ts";

const RETRY_MS = 30_000;

/** Asks the peer what it has lost, before anything is sent over a new connection. */
export class LossCheck {
  #peer: PeerQueries | undefined;
  #streams: SentStream[] = [];

  constructor(
    private readonly deps: BridgeContext,
    private readonly rules: readonly OutboundRule[],
    private readonly checked: () => void,
  ) {}

  /** @param peer undefined if the peer cannot tell */
  opened(peer: PeerQueries | undefined, address: string): void {
    this.#peer = peer;
    this.#streams = this.rules.flatMap(({ streams }) => streams).slice(0, MOST_STREAMS);
    if (peer === undefined) return this.#streams.forEach(({ progress }) => progress.leavePeer());
    this.deps.checking = this.#streams.length > 0;
    if (this.deps.checking) void this.#check(peer, address);
  }

  lost(): void {
    this.#peer = undefined;
    this.deps.checking = false;
    for (const stream of this.#streams) stream.progress.unlinked();
  }

  heard(payload: Uint8Array): void {
    const numbers = new TextDecoder().decode(payload).split(" ").map(Number);
    if (numbers.length < 3 || !numbers.every(Number.isSafeInteger)) return;
    const [stream, provider, writes, from] = numbers;
    this.#streams[stream]?.progress.reported([provider, writes, from]);
  }

  async #check(peer: PeerQueries, address: string): Promise<void> {
    const { deps } = this;
    const streams = this.#streams;
    try {
      const claims = streams.map((stream) => stream.progress.claim());
      const { verdicts = [] } = await peer.ask({ ask: "progress", claims });
      if (this.#peer !== peer || deps.stopped) return;
      const isCurrent = () => this.#peer === peer;
      const linked = await Promise.all(
        streams.map((stream, at) => stream.judged(at, address, verdicts[at], isCurrent)),
      );
      if (isCurrent() && linked.includes(false)) return await this.#check(peer, address);
    } catch (error) {
      if (this.#peer !== peer) return;
      const fields = { reason: errorText(error) };
      if (deps.checking) deps.warn("a bridge cannot ask its peer for lost records", fields);
      deps.context.timers.after(RETRY_MS, () => void this.#check(peer, address));
    }
    if (this.#peer !== peer) return;
    deps.checking = false;
    this.checked();
  }
}
