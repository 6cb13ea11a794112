/**
 * Another program opens the SQLite file in the ordinary way. If the broker has dropped its locks, that
 * program takes itself for the last user, and deletes the write-ahead log when it closes the file.
 */
import assert from "node:assert/strict";
import { runToEnd } from "../../../support/broker_process.ts";
import type { Fault } from "../plan.ts";
import type { Run } from "../run.ts";
import { kill } from "./kill.ts";
import { reload } from "./reload.ts";

async function visit(run: Run): Promise<void> {
  const messages = run.publish(20);
  run.ledger.step("sqlite3 reads the database");
  const args = [`${run.store.provider.file_path}`, ".timeout 60000", "SELECT * FROM channels"];
  const { success, stderr } = await new Deno.Command("sqlite3", { args }).output();
  assert.ok(success, new TextDecoder().decode(stderr));
  await assert.doesNotReject(Deno.stat(`${args[0]}-wal`), "the write-ahead log was deleted");
  await run.traffic(20);
  const refused = run.ledger.messages.find(({ id, state, stream }) =>
    id >= messages[0].id && state === "refused" && !stream.forbidden
  );
  if (refused !== undefined) run.ledger.fail("a publish was refused", refused);
}

async function backup(run: Run): Promise<void> {
  const from = run.log.length;
  run.ledger.step("a scheduled backup");
  await run.until("a backup", () => run.log.slice(from).some((line) => /made a backup/.test(line)));
}

async function checks(run: Run): Promise<void> {
  run.ledger.step("--check-storage and --check-config");
  await run.store.check();
  const { code, stderr } = await runToEnd(["--check-config", `${run.place.directory}/saguin.yaml`]);
  assert.equal(code, 0, stderr);
}

async function query(run: Run): Promise<void> {
  if (!run.has("ingest")) return;
  run.ledger.step("a query");
  const answer = await run.askOperations("/v1/operations/ingest/readings/last");
  assert.equal(answer.status, 200, await answer.text());
}

/** A key that waits for a restart makes the reload inspect the database. */
function inspectingReload(run: Run): Promise<void> {
  run.set("broker.storage.providers.store.read_connections", 3);
  run.broker.configure(() => run.configuration);
  return reload.strike(run);
}

export const outsider: Fault = {
  name: "outsider",
  async strike(run) {
    await run.settle();
    run.set("broker.storage.providers.store.backup_dir", `${run.place.directory}/backups`);
    run.set("broker.storage.providers.store.backup_interval", "1s");
    for (
      const step of [kill.strike, backup, inspectingReload, checks, query, backup, kill.strike]
    ) {
      await step(run);
      await visit(run);
    }
  },
};
