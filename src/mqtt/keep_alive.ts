import type { ByteLink } from "../listeners/byte_link.ts";
import type { Clock } from "../platform/clock.ts";
import type { Timer, Timers } from "../platform/timers.ts";

/** The Keep Alive of one connection: silence of one and a half times it ends it (3.1.2.10). */
export class KeepAlive {
  #heardAt: number;
  #timer: Timer | undefined;
  /** It is the broker that does not read: the client's silence says nothing. */
  #suspended = false;
  /** What was arriving below the link at the last look. */
  #arriving = 0;

  constructor(
    private readonly clock: Clock,
    private readonly timers: Timers,
    private readonly link: ByteLink,
    private readonly onSilence: () => void,
  ) {
    this.#heardAt = clock.monotonic();
  }

  /** `seconds` 0 switches it off. */
  start(seconds: number): void {
    if (seconds === 0) return;
    const allowed = seconds * 1_500;
    const check = () => {
      const { arriving = 0 } = this.link;
      if (arriving > this.#arriving) this.heard(this.clock.monotonic());
      this.#arriving = arriving;
      const silent = this.#suspended ? 0 : this.clock.monotonic() - this.#heardAt;
      if (silent >= allowed) this.onSilence();
      else this.#timer = this.timers.after(allowed - silent, check);
    };
    this.#timer = this.timers.after(allowed, check);
  }

  /** Bytes came by `at` (monotonic ms): a client whose packet is still arriving is alive. */
  heard(at: number): void {
    this.#arriving = 0;
    this.#heardAt = at;
  }

  /** The broker stops reading, for reasons of its own. */
  suspend(): void {
    this.#suspended = true;
  }

  /** It reads on. */
  resume(): void {
    this.#suspended = false;
    this.#heardAt = this.clock.monotonic();
  }

  stop(): void {
    this.#timer?.cancel();
  }
}
