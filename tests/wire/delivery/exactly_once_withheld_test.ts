/** QoS 2 exchanges of an append channel that are open while the right to read is taken away. */
import assert from "node:assert/strict";
import { publishedTwice, taken } from "../../support/clients.ts";
import { acl, EVERYTHING, Guarded } from "../../support/guarded.ts";
import { Receiver } from "../../support/receiver.ts";

const users = ["boss", "reader"];
const TOPICS = '{topic: "#", allow: [read]}';
const ALLOWED = {
  users,
  acl: acl({ boss: EVERYTHING, reader: [TOPICS, "{channel: log, allow: [read]}"] }),
};
const DENIED = { users, acl: acl({ boss: EVERYTHING, reader: [TOPICS] }) };

function kept(receiveMaximum: number) {
  return { cleanStart: false, properties: { sessionExpiry: 600, receiveMaximum } };
}

Deno.test("D11.25 an unanswered QoS 2 record waits for the right to read it, and holds up no other topic", async () => {
  await using guarded = await Guarded.start(ALLOWED, { provider: "sqlite" });
  const receiver = new Receiver();
  {
    using boss = await guarded.client("boss");
    using first = await guarded.client("reader", kept(3));
    for (const filter of ["log/#", "plain/#"]) await guarded.subscribe(first, filter, 2, 2);
    for (const payload of ["1", "2"]) await publishedTwice(boss, "log/x", payload);
    await receiver.read(first, 2, () => false);
    await publishedTwice(boss, "log/x", "3");
    await receiver.read(first, 2);
  }
  await guarded.reload(DENIED);
  for (const restart of [false, true]) {
    if (restart) {
      await guarded.broker.stop();
      await guarded.broker.startAgain();
    }
    using boss = await guarded.client("boss");
    using denied = await guarded.client("reader", kept(1));
    await publishedTwice(boss, "log/x", restart ? "5" : "4");
    await publishedTwice(boss, "plain/x", "passes");
    await taken(denied, "plain/x", "passes");
    if (!restart) await denied.disconnect();
    if (!restart) continue;
    await guarded.reload(ALLOWED);
    await receiver.readUntil(denied, "log/x 5");
  }
  assert.deepEqual(receiver.of("log/x"), ["1", "2", "3", "4", "5"]);
});
