import type { AccessControl, ClientAccess } from "../../auth/acl/access.ts";
import type { PublishBudgets } from "../../auth/publish_rates.ts";
import { slowedPublisher } from "../../broker/refusals/refusing.ts";
import type { Log } from "../../platform/log.ts";
import type { Timer, Timers } from "../../platform/timers.ts";

/** The publish rate limits and budgets that MQTT and AMQP share. */
export interface Rates {
  readonly access: AccessControl;
  readonly budgets: PublishBudgets;
}

/**
 * Enforces `publish_rate` and `publish_bytes` on one connection by delaying a publish until its
 * user's budget allows it.
 */
export class PublishPace {
  readonly #login: ClientAccess;
  /** The timer that ends the current delay. It is undefined until the first delay. */
  #timer: Timer | undefined;

  /** `resume` is called when a delayed publish may be tried again. */
  constructor(
    private readonly rates: Rates,
    user: string,
    private readonly host: { readonly timers: Timers; readonly log: Log },
    private readonly resume: () => void,
  ) {
    this.#login = rates.access.client(user, "");
  }

  /** Charges one publish to the user's budget. Returns false if the publish must wait. */
  admits(): boolean {
    const over = this.rates.budgets.take(this.#login, this.#login.rates, 0);
    if (over === undefined) return true;
    if (this.#timer === undefined) slowedPublisher(this.host.log, this.#login, over);
    this.stop();
    this.#timer = this.host.timers.after(over.waitMs, this.resume);
    return false;
  }

  /** Charges received body bytes to the user's budget, which may delay the next publish. */
  read(bytes: number): void {
    this.rates.budgets.owe(this.#login, this.#login.rates, bytes);
  }

  stop(): void {
    this.#timer?.cancel();
  }
}
