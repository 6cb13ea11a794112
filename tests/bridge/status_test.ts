/** What the `offline` that a centre writes for a locked-out bridge leaves behind. */
import assert from "node:assert/strict";
import { published } from "../support/clients.ts";
import { overBoth } from "../support/house.ts";
import { asBridge } from "./locked_out.ts";

overBoth(
  "D18.41 a forbidden Will replaces only online, and adds no work to later publishes",
  {},
  async (house) => {
    const { sessions, peers, publisher } = house.broker;
    const watchers = [...publisher.copying];
    for (const [topic, expected] of [["online", "offline"], ["busy", "busy"]]) {
      using bridge = await house.client(asBridge(topic));
      await published(bridge, topic, topic, { retain: true });
      const session = sessions.get(topic)!;
      await sessions.disconnects.withdrawWill(session, session.will.armed!);
      assert.equal(new TextDecoder().decode((await peers.values.get(topic))!.payload), expected);
      // Every publish visits these, and a gateway can be locked out any number of times.
      assert.deepEqual(publisher.copying, watchers);
    }
  },
);
