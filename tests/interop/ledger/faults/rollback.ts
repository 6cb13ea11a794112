/** Faults for `holders`, in which the stored data goes back while the readers hold packet identifiers. */
import assert from "node:assert/strict";
import { lastFlush } from "../../sqlite/card.ts";
import { Holder, passBlock } from "../features/holders.ts";
import type { Fault } from "../plan.ts";
import { type Run, STANDSTILL_MS } from "../run.ts";

/** Fixes the state to go back to. Returns a function that ends the broker and brings that state back. */
type Save = (run: Run) => Promise<() => Promise<void>>;

interface Circumstances {
  /** The readers are offline when the state is saved, and come back before it is lost. */
  readonly offline?: boolean;
  /** An orderly restart follows the first start, before any reader is back. */
  readonly restart?: boolean;
}

/** Takes the data back and starts. Returns the readers of whose new identifiers the store has lost none. */
async function loseRows(
  run: Run,
  readers: Holder[],
  save: Save,
  offline = false,
): Promise<Holder[]> {
  await run.settle();
  if (offline) await Promise.all(readers.map((reader) => reader.leave()));
  const kept = run.ledger.messages.length;
  const goBack = await save(run);
  const earlier = readers.map(({ held }) => held);
  for (const reader of readers) reader.behave("prompt");
  // After an earlier rollback, a reader has to answer PUBRELs before it gets a message.
  run.publishAtQos2(1);
  await run.settle();

  for (const reader of readers) reader.behave("silent");
  const messages = run.publishAtQos2(2);
  await run.traffic(0);
  const taken = (reader: Holder) =>
    reader.held.filter((id) => !earlier[readers.indexOf(reader)].includes(id));
  await run.until(
    "every reader to hold an identifier",
    () =>
      readers.every(({ reading: { destination } }) =>
        messages.some((message) => destination.arrived.has(message))
      ),
  );
  await goBack();
  await Promise.all(run.consumers.map((consumer) => consumer.leave()));
  run.ledger.rollBack(kept);
  await run.start();

  const rows = await run.store.rows("SELECT client, packet FROM session_inflight");
  const isStored = ({ name }: Holder, id: number) =>
    rows.some(([client, packet]) => client === name && Number(packet) === id);
  return readers.filter((reader) => taken(reader).every((id) => isStored(reader, id)));
}

export function rollback(
  name: string,
  save: Save,
  { offline, restart }: Circumstances = {},
): Fault {
  return {
    name,
    async strike(run) {
      const readers = run.consumers.filter((consumer) => consumer instanceof Holder);
      assert.ok(readers.length > 0, `${name} needs the feature holders`);
      // A real cut may come just after a flush, and then it is repeated.
      const end = performance.now() + STANDSTILL_MS;
      while ((await loseRows(run, readers, save, offline)).length > 0) {
        assert.ok(performance.now() < end, "a reader holds no identifier that the broker has lost");
      }
      if (restart) {
        await run.stop();
        await run.start();
      }
      for (const reader of readers) reader.unknownPubrels = 0;
      await passBlock(run);
      if (run.ledger.violations.length > 0) return;
      for (const { name, unknownPubrels } of readers) {
        assert.ok(unknownPubrels > 0, `${name} never came to the identifiers beyond the block`);
      }
    },
  };
}

export const imitatedCut: Fault = rollback("imitated power cut", async (run) => {
  const putBack = await lastFlush(run.broker, run.store.provider.file_path as string);
  return async () => {
    await run.kill();
    putBack();
  };
});

export function restore(circumstances?: Circumstances): Fault {
  return rollback("restore", async (run) => {
    const restoreBackup = await run.store.backUp();
    return async () => {
      await run.stop();
      await restoreBackup();
    };
  }, circumstances);
}
