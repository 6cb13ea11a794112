/**
 * Sets `broker.session.store_after`. Everybody is owed what they were owed without it. A reload changes
 * the key, or removes it until the next start.
 */
import { type Feature, randomFor } from "../plan.ts";

const KEY = "broker.session.store_after";
export const STORE_AFTER_MS = 50;

export const storeAfter: Feature = {
  name: "store_after",
  configure(run) {
    const random = randomFor(run.plan.seed, "store_after at reloads");
    run.set(KEY, `${STORE_AFTER_MS}ms`);
    run.hooks.reload.push(() => {
      const value = random.pick([undefined, `${random.between(10, STORE_AFTER_MS - 1)}ms`]);
      run.ledger.step(`${KEY}: ${value ?? "removed"}`);
      run.set(KEY, value);
      run.broker.configure(() => run.configuration);
      return () => run.set(KEY, `${STORE_AFTER_MS}ms`);
    });
  },
  start: () => Promise.resolve(),
};
