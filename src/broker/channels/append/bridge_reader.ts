import { type AppendStore, flushedEnd } from "../../../storage/contract.ts";
import type { Offset } from "../../../storage/record.ts";
import type { Session } from "../../session/session.ts";

/** A bridge must not learn an offset that a power cut could give to another record. */
export function mustAwaitFlush({ lifetime }: Session, store: AppendStore, offset: Offset): boolean {
  return lifetime.saguin && offset >= flushedEnd(store);
}
