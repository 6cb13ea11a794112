/**
 * Decides which rows of a QoS 0 publish wait for a later commit, under a `qos0_commit_interval`.
 * `../waiting_rows.ts` has the deadline of that commit.
 */
import type { Provider, StorageFailure } from "../../../storage/contract.ts";
import { ownedMessage } from "../../../storage/record.ts";
import type { Accepted, Pipeline, PublishCallback } from "../pipeline.ts";
import type { ProviderRows } from "./provider_rows.ts";

/** @param retainedMayWait false if the publication itself needs a retained message written now */
export function mayWait(
  publisher: Pipeline,
  { message, copies }: Accepted,
  { silentAtQos0, joint, markIn }: PublishCallback,
  retainedMayWait: boolean,
): boolean {
  // A joint write is submitted later, so deferred rows would overtake it.
  if (message.qos > 0 || !silentAtQos0 || joint !== undefined) return false;
  // Deferred rows carry no mark.
  if (markIn !== undefined) return false;
  if (!message.retain) return true;
  if (!retainedMayWait || message.payload.length === 0) return false;
  // The retry of an earlier write would overwrite this value.
  if (publisher.values.follows(message.topic)) return false;
  if (copies.some(({ rows, defer }) => rows.length > 0 && !defer)) return false;
  return publisher.destinations.beginRetainedWait();
}

/** Returns true if the rows wait for a later commit, and the publish goes on without them. */
export function deferRows(
  publisher: Pipeline,
  accepted: Accepted,
  { user, address }: PublishCallback,
  { home, rows }: ProviderRows,
): boolean {
  const { message } = accepted;
  const values = rows[0].kind === "retain" ? rows[0].store.deferred : undefined;
  const copies = accepted.copies.find((each) => each.defer && each.provider === home);
  // Rows that share their transaction with another write of the publish stay with it.
  if (rows.length !== (values ? 1 : 0) + (copies?.rows.length ?? 0)) return false;
  const lost = reportLoss(publisher, home, message.topic, message.clientId, { user, address });
  if (copies?.defer?.(lost) === false) return false;
  values?.set(ownedMessage(message), lost);
  return true;
}

/** It stands apart, because the function that it returns must not keep the read buffer alive. */
function reportLoss(
  publisher: Pipeline,
  home: Provider,
  topic: string,
  clientId: string,
  sender: Pick<PublishCallback, "user" | "address">,
): (failure: StorageFailure) => void {
  let reported = false;
  return (failure) => {
    // A retained value and its rows are one publish.
    if (reported) return;
    reported = true;
    publisher.failed(topic, clientId, { ...sender, answered() {} }, 0, failure, home, true);
  };
}
