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
    if (peer === undefined) return this.#streams.forEach((stream) => stream.forget());
    this.deps.checking = this.#streams.length > 0;
    if (this.deps.checking) void this.#check(peer, address);
  }

  lost(): void {
    this.#peer = undefined;
    this.deps.checking = false;
    for (const stream of this.#streams) stream.link = undefined;
  }

  heard(payload: Uint8Array): void {
    const [stream, provider, writes] = new TextDecoder().decode(payload).split(" ").map(Number);
    this.#streams[stream]?.reported(provider, writes);
  }

  async #check(peer: PeerQueries, address: string): Promise<void> {
    const [{ deps }, streams] = [this, this.#streams];
    try {
      const claims = streams.map((stream) => stream.claim());
      const { verdicts = [] } = await peer.ask({ ask: "progress", claims });
      if (this.#peer !== peer || deps.stopped) return;
      const unknown = streams.filter((stream, at) => stream.isStranger(address, verdicts[at]));
      for (const stream of unknown) stream.forget();
      if (unknown.length > 0) return await this.#check(peer, address);
      await Promise.all(streams.map((stream, at) => stream.judged(at, address, verdicts[at])));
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
