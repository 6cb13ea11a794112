import type { Fault } from "../plan.ts";

function other(kind: string) {
  return kind === "sqlite" ? "postgresql" : "sqlite";
}

/** A stop in the middle of a burst, and a move from SQLite to PostgreSQL or back. */
export const migration: Fault = {
  name: "migration",
  leavesOn: other,
  async strike(run) {
    await run.burst();
    await run.stop();
    await run.store.migrate(other(run.store.kind));
    await run.start();
  },
};
