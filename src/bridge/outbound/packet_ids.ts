/** The number of packet identifiers, starting from 1, that a bridge reserves for QoS 2 messages. */
const QOS_2_IDS = 16;
/** The highest packet identifier for a PUBLISH. Higher ones are for SUBSCRIBE and UNSUBSCRIBE. */
export const LAST_PUBLISH_ID = 65_000;
export const QOS_1_IDS = LAST_PUBLISH_ID - QOS_2_IDS;

export class PublishIds {
  /**
   * The QoS 2 packet identifiers that the peer may still consider in use, for example after this
   * broker restarted in the middle of an exchange. The bridge frees each one with a PUBREL before
   * using it again.
   */
  readonly #doubtful = new Set(Array.from({ length: QOS_2_IDS }, (_, at) => at + 1));
  #releasing = false;
  #lastId = QOS_2_IDS;

  constructor(
    private readonly inFlight: { has(packetId: number): boolean },
    private readonly release: (packetId: number) => void,
  ) {}

  opened(sessionPresent: boolean, moved: boolean): void {
    this.#releasing = false;
    if (!sessionPresent) this.#doubtful.clear();
    else if (moved) { for (let id = 1; id <= QOS_2_IDS; id++) this.#doubtful.add(id); }
  }

  forQos1(): number {
    do this.#lastId = (this.#lastId < LAST_PUBLISH_ID ? this.#lastId : QOS_2_IDS) + 1; while (
      this.inFlight.has(this.#lastId)
    );
    return this.#lastId;
  }

  /**
   * Returns undefined if no identifier is free. Doubtful ones are first freed with PUBREL, or the
   * peer would treat a new message as a duplicate.
   */
  forQos2(): number | undefined {
    if (this.#doubtful.size > 0) {
      if (!this.#releasing) { for (const packetId of this.#doubtful) this.release(packetId); }
      this.#releasing = true;
      return undefined;
    }
    for (let packetId = 1; packetId <= QOS_2_IDS; packetId++) {
      if (!this.inFlight.has(packetId)) return packetId;
    }
  }

  abandoned(packetId: number): void {
    this.#doubtful.add(packetId);
    this.#releasing = false;
  }

  /** Called for any acknowledgement without a flight, such as the PUBCOMP of a doubtful id. */
  freed(packetId: number): void {
    this.#doubtful.delete(packetId);
  }
}
