import type { Fault } from "../plan.ts";

const ROUNDS = 3;

/**
 * Links break in the middle of bursts: those of clients, of a bridge and of PostgreSQL. A client either
 * closes its socket, or leaves it open and takes its own session over.
 */
export const cutLinks: Fault = {
  name: "cut links",
  async strike(run) {
    for (let round = 0; round < ROUNDS; round++) {
      for (const hook of run.hooks.cut) await hook();
      const how = run.random.pick(["request lost", "answer lost"] as const);
      if (run.store.kind === "postgresql") {
        run.ledger.step(`the link to PostgreSQL breaks at the next commit: ${how}`);
        run.store.cable.breakAt("COMMIT", how);
      }
      await run.burst();
      const cuts = run.clients.flatMap((client) => {
        const cut = client.random.pick(["cut", "takeOver", undefined] as const);
        if (cut === undefined) return [];
        client[cut]();
        return `${client.name} ${cut}`;
      });
      run.ledger.step(cuts.join(", "));
    }
  },
};
