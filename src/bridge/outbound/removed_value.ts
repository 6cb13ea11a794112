import { Erasures } from "../../broker/erasures.ts";
import type { Message } from "../../storage/record.ts";
import type { BridgeContext } from "../context.ts";
import type { BridgeCore } from "../core.ts";

/** Returns `Parcel.dropIfRemoved` for a latest value or retained message that has just been read. */
export function valueRemovalCheck(
  { routes, retained }: BridgeCore,
  deps: BridgeContext,
  value: Message,
): () => boolean {
  const holder = routes.holder(value.topic);
  const channel = holder?.kind === "latest" ? holder : undefined;
  const store = channel?.store ?? retained;
  const erasures = Erasures.from(store);
  const newest = store.next() - 1;
  return () => {
    const isRemoved = erasures.hasValue(value, newest) || channel?.isPast(value) === true;
    if (isRemoved) deps.unsent.expired++;
    return isRemoved;
  };
}
