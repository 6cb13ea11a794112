/**
 * `publish_rate` and `publish_bytes`: what each client id has used of its second's worth. The
 * figures follow the user, the budget the id; it outlives connections and is forgotten once it is whole
 * again.
 */
import type { Clock } from "../platform/clock.ts";
import type { Timer, Timers } from "../platform/timers.ts";

/** Undefined: no bound. */
export interface PublishRates {
  readonly messagesPerSecond: number | undefined;
  readonly bytesPerSecond: number | undefined;
}

/** A publish that has to wait, by the figure that has no room for it. */
export interface OverRate {
  readonly limit: "publish_rate" | "publish_bytes";
  readonly perSecond: number;
  readonly waitMs: number;
}

/** A publish that would have to wait longer than this is refused. */
export const LONGEST_DEBT_MS = 300_000;

/** Who publishes. AMQP has no client ids: there it is empty. */
export interface Spender {
  readonly clientId: string;
  readonly user: string;
}

/**
 * Budgets kept at once, some 10 MiB of them: an id whose budget is the oldest when there are more gets a
 * whole one early. Ids are refilled in a second unless one large message put them far into deficit.
 */
export const MOST_BUDGETS = 65_536;

const SWEEP_MS = 1_000;

/** What is missing from a whole budget, as of `at`; a deficit is more than the budget itself. */
interface Budget {
  readonly user: string;
  clientId: string;
  messages: number;
  bytes: number;
  at: number;
  rates: PublishRates;
}

export class PublishBudgets {
  readonly #budgets = new Set<Budget>();
  readonly #byClientId = new Map<string, Budget>();
  readonly #byUser = new Map<string, Budget>();
  #sweep: Timer | undefined;

  constructor(
    private readonly clock: Clock,
    private readonly timers: Timers,
    private readonly most = MOST_BUDGETS,
  ) {}

  /** Budgets that are not whole, or were not at the last look. */
  get size(): number {
    return this.#budgets.size;
  }

  /**
   * Takes one message of `bytes` from the spender's budget, or says how long it has to wait and takes
   * nothing. A message larger than all bytes of a second passes while nothing is owed, and is paid off later.
   */
  take(spender: Spender, rates: PublishRates, bytes: number): OverRate | undefined {
    const { messagesPerSecond, bytesPerSecond } = rates;
    if (messagesPerSecond === undefined && bytesPerSecond === undefined) return undefined;
    const budget = this.#budgetOf(spender, rates);
    const over = overRate("publish_bytes", bytesPerSecond, budget.bytes, bytes) ??
      overRate("publish_rate", messagesPerSecond, budget.messages, 1);
    if (over !== undefined) return over;
    budget.messages++;
    budget.bytes += bytes;
    return undefined;
  }

  /** Takes bytes of a message whose size was not known when it passed. */
  owe(spender: Spender, rates: PublishRates, bytes: number): void {
    if (rates.bytesPerSecond !== undefined) this.#budgetOf(spender, rates).bytes += bytes;
  }

  /** All AMQP connections of a user spend from one budget, and so does the first of his client ids. */
  #budgetOf({ clientId, user }: Spender, rates: PublishRates): Budget {
    const now = this.clock.monotonic();
    let budget = clientId === "" ? this.#byUser.get(user) : this.#byClientId.get(clientId);
    if (budget === undefined) {
      const first = this.#byUser.get(user);
      budget = first?.clientId === "" ? first : this.#begin(user, rates, now);
      budget.clientId = clientId;
      if (clientId !== "") this.#byClientId.set(clientId, budget);
    }
    if (!this.#byUser.has(budget.user)) this.#byUser.set(budget.user, budget);
    budget.rates = rates;
    refill(budget, now);
    return budget;
  }

  #forget(budget: Budget): void {
    this.#budgets.delete(budget);
    this.#byClientId.delete(budget.clientId);
    if (this.#byUser.get(budget.user) === budget) this.#byUser.delete(budget.user);
  }

  #begin(user: string, rates: PublishRates, now: number): Budget {
    if (this.#budgets.size >= this.most) {
      const [oldest] = this.#budgets;
      this.#forget(oldest);
    }
    const budget = { user, clientId: "", messages: 0, bytes: 0, at: now, rates };
    this.#budgets.add(budget);
    this.#sweep ??= this.timers.after(SWEEP_MS, () => this.#forgetWhole());
    return budget;
  }

  #forgetWhole(): void {
    this.#sweep = undefined;
    const now = this.clock.monotonic();
    for (const budget of this.#budgets) {
      refill(budget, now);
      if (budget.messages === 0 && budget.bytes === 0) this.#forget(budget);
    }
    if (this.#budgets.size > 0) {
      this.#sweep = this.timers.after(SWEEP_MS, () => this.#forgetWhole());
    }
  }
}

function refill(budget: Budget, now: number): void {
  const seconds = (now - budget.at) / 1_000;
  const { messagesPerSecond, bytesPerSecond } = budget.rates;
  budget.at = now;
  budget.messages = paidOff(budget.messages, messagesPerSecond, seconds);
  budget.bytes = paidOff(budget.bytes, bytesPerSecond, seconds);
}

/** Without a bound nothing is owed. */
function paidOff(used: number, perSecond: number | undefined, seconds: number): number {
  return perSecond === undefined ? 0 : Math.max(0, used - perSecond * seconds);
}

function overRate(
  limit: OverRate["limit"],
  perSecond: number | undefined,
  used: number,
  asked: number,
): OverRate | undefined {
  if (perSecond === undefined) return undefined;
  const missing = used + (asked > perSecond ? 0 : asked) - perSecond;
  return missing > 0
    ? { limit, perSecond, waitMs: Math.ceil(missing * 1_000 / perSecond) }
    : undefined;
}
