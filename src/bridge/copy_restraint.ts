import type { CopyMark } from "../broker/peers/copy_mark.ts";
import type { Log } from "../platform/log/log.ts";
import type { ConnectionLoss } from "./client/connection.ts";

/** Whoever has been connected for so long in all is the gateway. */
const MARK_MS = 3_600_000;

/** A gateway that is alive takes its session back within `retry_max`, and the time to connect. */
const QUICK_MARGIN_MS = 30_000;
const QUICK_DISCONNECTS = 3;

/** The pause doubles. It has a ceiling, because a bad link looks the same as a gateway that is alive. */
const PAUSE_MS = { first: 30_000, longest: 900_000 };

/**
 * Keeps one bridge of a restored copy from taking the session of its original again and again. A
 * saguin refuses the copy, and any other peer can only be left alone.
 */
export class CopyRestraint {
  /** The length of the earlier connections since the start. */
  #connectedMs = 0;
  #quickDisconnects = 0;
  #pauseMs = 0;

  constructor(
    private readonly mark: CopyMark,
    private readonly bridge: string,
    private readonly log: Log,
  ) {}

  /** Undefined if the bridge is not marked. */
  get id(): string | undefined {
    return this.mark.idFor(this.bridge);
  }

  /** @param upMs the length of the present connection */
  connectedFor(upMs: number): void {
    if (this.id === undefined || this.#connectedMs + upMs < MARK_MS) return;
    this.log.info("a bridge no longer counts as a restored copy", { bridge: this.bridge });
    void this.mark.end(this.bridge);
  }

  /**
   * Returns how long the bridge must stay away, in ms.
   * @param isKnownCopy true if the peer refuses a copy while its original is connected
   */
  lost({ byPeer }: ConnectionLoss, upMs: number, retryMaxMs: number, isKnownCopy: boolean): number {
    this.#connectedMs += upMs;
    if (this.id === undefined || isKnownCopy) return 0;
    if (upMs >= retryMaxMs + QUICK_MARGIN_MS) {
      return this.#quickDisconnects = this.#pauseMs = 0;
    }
    if (!byPeer || ++this.#quickDisconnects < QUICK_DISCONNECTS) return 0;
    return this.#pauseMs = Math.min(2 * this.#pauseMs || PAUSE_MS.first, PAUSE_MS.longest);
  }
}
