import type { AccessControl, ClientAccess } from "../../auth/acl/access.ts";
import type { PublishBudgets } from "../../auth/publish_rates.ts";
import { slowedPublisher } from "../../broker/refusals/refusing.ts";
import type { Log } from "../../platform/log.ts";
import type { Timer, Timers } from "../../platform/timers.ts";

/** What the broker knows of rates, for all protocols. */
export interface Rates {
  readonly access: AccessControl;
  readonly budgets: PublishBudgets;
}

/** `publish_rate` and `publish_bytes` of one connection: a publish waits for the budget of its user. */
export class PublishPace {
  readonly #login: ClientAccess;
  /** Undefined until the first wait. */
  #timer: Timer | undefined;

  /** `resume` runs when a publish that had to wait may ask again. */
  constructor(
    private readonly rates: Rates,
    user: string,
    private readonly host: { readonly timers: Timers; readonly log: Log },
    private readonly resume: () => void,
  ) {
    this.#login = rates.access.client(user, "");
  }

  /** Takes one publish from the budget; false when it has to wait. */
  admits(): boolean {
    const over = this.rates.budgets.take(this.#login, this.#login.rates, 0);
    if (over === undefined) return true;
    if (this.#timer === undefined) slowedPublisher(this.host.log, this.#login, over);
    this.stop();
    this.#timer = this.host.timers.after(over.waitMs, this.resume);
    return false;
  }

  /** Bytes of a body have come, which the next publish waits for. */
  read(bytes: number): void {
    this.rates.budgets.owe(this.#login, this.#login.rates, bytes);
  }

  stop(): void {
    this.#timer?.cancel();
  }
}
