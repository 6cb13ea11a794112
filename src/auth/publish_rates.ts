/**
 * Enforces `publish_rate` and `publish_bytes` with a budget of one second for each client id. The
 * limits come from the user, and the budget belongs to the client id. A budget outlives connections
 * and is deleted once it has refilled completely.
 */
import type { Clock } from "../platform/clock.ts";
import type { Timer, Timers } from "../platform/timers.ts";

/** A client's publish rate limits. Undefined means no limit. */
export interface PublishRates {
  readonly messagesPerSecond: number | undefined;
  readonly bytesPerSecond: number | undefined;
}

/** Describes which rate limit a publish exceeds and how long it has to wait. */
export interface OverRate {
  readonly limit: "publish_rate" | "publish_bytes";
  readonly perSecond: number;
  readonly waitMs: number;
}

/** A publish that would have to wait longer than this is refused. */
export const LONGEST_DEBT_MS = 300_000;

/**
 * The publisher that a budget belongs to. `clientId` is empty for AMQP, which has no client ids.
 */
export interface Spender {
  readonly clientId: string;
  readonly user: string;
}

/**
 * The maximum number of budgets, which take about 10 MiB. Beyond it the oldest budget is evicted,
 * so that client gets a full budget early. A budget refills within a second unless a large message
 * has overdrawn it.
 */
export const MOST_BUDGETS = 65_536;

const SWEEP_MS = 1_000;

/**
 * The messages and bytes that a client had used of its budget at the time `at`. An overdrawn budget
 * has used more than one second's allowance.
 */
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

  /** The number of budgets that were not full at the last sweep or were used since. */
  get size(): number {
    return this.#budgets.size;
  }

  /**
   * Charges one message of `bytes` to the budget. If it does not fit, charges nothing and returns
   * how long it must wait. A message larger than one second's allowance passes if the budget is not
   * overdrawn, and overdraws it.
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

  /** Charges the bytes of a message whose size was not yet known when `take` accepted it. */
  owe(spender: Spender, rates: PublishRates, bytes: number): void {
    if (rates.bytesPerSecond !== undefined) this.#budgetOf(spender, rates).bytes += bytes;
  }

  /**
   * Returns the spender's budget. All AMQP connections of a user share one budget with the first of
   * that user's client ids.
   */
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

/** Returns how much of a budget is still used after `seconds`. Without a limit this is 0. */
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
