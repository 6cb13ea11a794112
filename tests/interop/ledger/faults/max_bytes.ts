/** The provider reaches its `max_bytes`. It refuses records, and may drop broadcasts that it counts. */
import type { Fault } from "../plan.ts";
import { configureBallast, fillWithBallast } from "./ballast.ts";
import { underBound } from "./bound.ts";

export const maxBytes: Fault = {
  name: "max_bytes",
  configure: configureBallast,
  async strike(run) {
    // A store that has been filled before may be above the bound from the start.
    const bound = `${run.random.between(2, 4)}MiB`;
    const key = "broker.storage.providers.store.max_bytes";
    run.ledger.refusing = run.ledger.atMaxBytes = true;
    await underBound(run, [key, bound], ["storage_full", "keep_full"], async () => {
      await run.traffic(40, 3_000);
      await fillWithBallast(run);
      await run.traffic(60, 3_000);
      await run.traffic(40);
      run.ledger.atMaxBytes = false;
    });
  },
};
