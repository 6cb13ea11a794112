/** What two saguin brokers of this release add to MQTT: batches and the times of a message. */
import assert from "node:assert/strict";
import { openDatabase } from "../support/database.ts";
import { acl, SECRET } from "../support/guarded.ts";
import { temporaryPlace } from "../support/broker_process.ts";
import { subscribed, taken } from "../support/clients.ts";
import { WireClient } from "../support/wire.ts";
import { BadLink } from "./peers.ts";
import { BridgeSite, numbered, publish, rule, to } from "./sites.ts";

Deno.test("a backlog is small, keeps its times, and meets the ACL record by record", async () => {
  const grants = ['{channel: log, filter: "log/yes/#", allow: [write, read]}'];
  await using central = await BridgeSite.start({
    users: ["north"],
    acl: acl({ north: grants }),
    channels: "log: {type: append, deliver_expired: true}",
    more: 'ingest: {routes: [{filter: "log/#", table: readings, received_at: origin}]}\n',
  });
  using link = new BadLink(central);
  link.open = false;
  const place = temporaryPlace();
  const login = { user: "north", password_file: `${place.directory}/secret` };
  Deno.writeTextFileSync(login.password_file, SECRET);
  const bridges = { up: to(link, [rule("out", "log/#")], login) };
  await using gateway = await BridgeSite.start({ bridges }, place);
  await publish(
    gateway,
    { topic: "log/yes/order", payload: "open", properties: { messageExpiry: 0 } },
    "log/no=1",
    ...numbered(
      200,
      (n) => `log/yes/${n % 9}={"temp":${n * 7 % 311 / 10},"hum":${n * 13 % 97},"unit":"celsius"}`,
    ),
  );
  const openedAt = Date.now();
  link.open = true;
  const { parked } = await gateway.bridge(({ sent, parked_topics }) =>
    sent === 201 && parked_topics
  );
  assert.deepEqual(parked.map(({ topic }) => topic), ["log/no"]);
  assert.ok(link.bytes < 200 * 40, `${link.bytes} bytes`);

  using client = await WireClient.connected(central.port, { userName: "north", password: SECRET });
  await subscribed(client, "log/yes/order", 0);
  const { userProperties } = (await client.expect("publish")).properties;
  const times = userProperties!.filter(([name]) => /received|expires/.test(name));
  assert.deepEqual(times.map(([name]) => name), ["saguin-received", "saguin-expires"]);
  for (const [, ms] of times) assert.ok(+ms > openedAt - 600_000 && +ms <= openedAt);
  await central.broker.stop();
  using db = openDatabase(central.broker.database);
  const rows = db.prepare("SELECT count(*) AS count FROM readings WHERE _received_at <= ?");
  assert.equal(rows.get(openedAt)!.count, 201);
});

Deno.test("D4.10 a record that has expired on its way is stored at the centre, and no reader gets it", async () => {
  await using central = await BridgeSite.start();
  using link = new BadLink(central);
  link.open = false;
  const bridges = { up: to(link, [rule("out", "log/#")]) };
  await using gateway = await BridgeSite.start({ bridges });
  using reader = await WireClient.connected(central.port, { level: 4 });
  await subscribed(reader, "log/#");
  await publish(
    gateway,
    { topic: "log/valve", payload: "open", properties: { messageExpiry: 0 } },
    "log/last=1",
  );
  link.open = true;
  await taken(reader, "log/last");
  await central.broker.stop();
  using db = openDatabase(central.broker.database);
  const topics = db.prepare("SELECT topic FROM records WHERE channel = 'log' ORDER BY offset")
    .all();
  assert.deepEqual(topics.map(({ topic }) => topic), ["log/valve", "log/last"]);
});
