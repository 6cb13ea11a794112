/** What the tests of messages that go ahead of their commit share. */
import type { WireClient } from "../../support/wire.ts";
import { CardSite } from "./site.ts";

/** Everything on `hall/#` at QoS 1 or 2 must be stored for a session that is away. */
export async function siteWithAbsentSession(options = {}): Promise<CardSite> {
  const site = await CardSite.start(options);
  await (await site.client("away", "hall/#", 2)).disconnect();
  return site;
}

/** A PINGRESP follows whatever the broker has sent before it. */
export async function expectNothing(client: WireClient): Promise<void> {
  await client.pingreq();
  await client.expectPingresp();
}

/** Keeps publishes from being committed, while sessions can still be written. */
export function holdCommits(site: CardSite): Disposable {
  const { promise, resolve } = Promise.withResolvers<void>();
  site.broker.providers.get("store").publishAfter(promise);
  return { [Symbol.dispose]: resolve };
}
