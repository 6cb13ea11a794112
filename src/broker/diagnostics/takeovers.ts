/** Clients fight over an id after so many takeovers, each soon after the one before. */
const FIGHT = { takeovers: 5, gapMs: 90_000 };
const MOST_IDS = 1_000;

/** The client ids that were last taken from an open connection. Times are monotonic. */
export class Takeovers {
  readonly #byId = new Map<string, { readonly count: number; readonly at: number }>();

  add(clientId: string, now: number): void {
    const last = this.#byId.get(clientId);
    const count = last !== undefined && now - last.at < FIGHT.gapMs ? last.count + 1 : 1;
    this.#byId.delete(clientId);
    this.#byId.set(clientId, { count, at: now });
    if (this.#byId.size > MOST_IDS) this.#byId.delete(this.#byId.keys().next().value!);
  }

  *contested(now: number): Iterable<string> {
    for (const [clientId, { count, at }] of this.#byId) {
      if (count >= FIGHT.takeovers && now - at < FIGHT.gapMs) yield clientId;
    }
  }
}
