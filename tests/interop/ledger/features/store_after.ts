/**
 * A reload shortens `broker.session.store_after` or turns it off, until the next start. Everybody is owed
 * what they were owed before.
 */
import { type Feature, randomFor } from "../plan.ts";

const KEY = "broker.session.store_after";
/** The default of the key. */
export const STORE_AFTER_MS = 50;

export const storeAfter: Feature = {
  name: "store_after",
  configure(run) {
    const random = randomFor(run.plan.seed, "store_after at reloads");
    run.hooks.reload.push(() => {
      const value = random.pick(["none", `${random.between(10, STORE_AFTER_MS - 1)}ms`]);
      run.ledger.step(`${KEY}: ${value}`);
      run.set(KEY, value);
      run.broker.configure(() => run.configuration);
      return () => run.set(KEY, undefined);
    });
  },
  start: () => Promise.resolve(),
};
