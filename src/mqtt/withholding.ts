import { UnansweredPublishes } from "../broker/publishing/unanswered.ts";
import type { FailedWrite } from "../broker/refusals/reason.ts";
import type { Session } from "../broker/session/session.ts";
import type { OrderedAnswers } from "./answers.ts";
import type { MqttCore } from "./core.ts";

interface ResendingLink {
  readonly open: boolean;
  closeForResend(): void;
}

/**
 * Leaves the PUBLISH and PUBREL packets of one connection unanswered while storage is unavailable. When
 * it works again, the connection is closed, so that the client sends its publishes again.
 */
export class Withholding {
  /** The packet identifiers of the PUBREL packets that wait for storage to recover, in order. */
  #releases: Set<number> | undefined;

  /** @param release handles a PUBREL again, and never rejects */
  constructor(
    private readonly broker: MqttCore,
    private readonly session: Session,
    private readonly link: ResendingLink,
    private readonly answers: OrderedAnswers,
    private readonly release: (packetId: number) => Promise<void>,
  ) {}

  /** Notes that a packet gets no answer. Returns false if it is to get its code after all. */
  withhold(write: FailedWrite, packetId: number, bytes: number): boolean {
    const { answers, broker: { context, publisher } } = this;
    if (!this.link.open) return true;
    const now = context.clock.monotonic();
    const client = context.counters.waitingClients.published(this.session.clientId, now);
    if (client.isTooLarge(write, packetId, bytes, now)) return false;
    if (answers.withheld === undefined) {
      answers.withheld = new UnansweredPublishes(
        publisher.probesOf,
        () => void this.#recover(),
        client,
      );
      context.log.warn("a client's publishes get no answer until storage works again", {
        client: this.session.clientId,
        provider: write.provider.name,
        error: write.failure.message,
      });
    }
    answers.withheld.add(write, bytes);
    return true;
  }

  releaseFailed(write: FailedWrite, packetId: number): void {
    (this.#releases ??= new Set()).add(packetId);
    this.broker.exactlyOnce.keepHolds(this.session);
    this.withhold(write, packetId, 0);
  }

  /** Returns true if an earlier PUBREL waits. This one then waits behind it. */
  queuesRelease(packetId: number): boolean {
    this.#releases?.add(packetId);
    return this.#releases !== undefined;
  }

  /** Releases come first, because a session that ends with its connection would lose its holds. */
  async #recover(): Promise<void> {
    const { answers: { withheld }, link } = this;
    withheld!.stopWaiting();
    if (!link.open) return;
    const packetIds = [...this.#releases ?? []];
    this.#releases = undefined;
    await Promise.all(packetIds.map(this.release));
    if (!link.open) return;
    if (this.#releases !== undefined) return withheld!.waitAgain();
    withheld!.client.askedToResend();
    link.closeForResend();
  }
}
