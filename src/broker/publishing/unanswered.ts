import type { Provider, StorageFailure } from "../../storage/contract.ts";
import { textChecksum } from "../../storage/hashes/fnv.ts";
import type { WaitingClient } from "../diagnostics/waiting_clients.ts";
import type { FailedWrite } from "../refusals/reason.ts";
import type { WriteProbes } from "./write_probes.ts";

/** Topics are remembered by a hash, so that their number costs no memory. */
const TOPIC_SLOTS = 1_024;

/**
 * What one connection's publishes have met that got no answer because storage was unavailable. Their
 * client sends them again on its next connection, so no payload is kept. Until then, the providers
 * that failed take no further QoS 1 or 2 publish of this connection, which would overtake them.
 */
export class UnansweredPublishes {
  readonly #failures = new Map<Provider, StorageFailure>();
  readonly #topics = new Uint8Array(TOPIC_SLOTS);

  /** @param recovered is called when one of the providers works again */
  constructor(
    private readonly probesOf: (provider: Provider) => WriteProbes,
    private readonly recovered: () => void,
    readonly client: WaitingClient,
  ) {
    client.connections++;
  }

  add({ provider, failure, topic }: FailedWrite, bytes: number): void {
    this.#topics[slotOf(topic)] = 1;
    // A publish that was only held back says nothing new about storage.
    if (this.#failures.get(provider) === failure) return;
    this.#failures.set(provider, failure);
    this.probesOf(provider).wait(this.recovered, bytes);
  }

  /** Also ends the wait for `provider` once `mayPass` says that the publishes can do without it. */
  resendWhen(provider: Provider, mayPass: () => boolean): void {
    this.probesOf(provider).endEarly(this.recovered, mayPass);
  }

  failureIn(provider: Provider): StorageFailure | undefined {
    return this.#failures.get(provider);
  }

  mayInclude(topic: string): boolean {
    return this.#topics[slotOf(topic)] === 1;
  }

  /** Starts the wait anew, if storage has failed again before the connection could be closed. */
  waitAgain(): void {
    for (const provider of this.#failures.keys()) this.probesOf(provider).wait(this.recovered, 0);
  }

  connectionClosed(now: number): void {
    this.stopWaiting();
    this.client.connections--;
    this.client.leftAt = now;
  }

  stopWaiting(): void {
    for (const provider of this.#failures.keys()) this.probesOf(provider).cancel(this.recovered);
  }
}

function slotOf(topic: string): number {
  return textChecksum(topic) % TOPIC_SLOTS;
}
