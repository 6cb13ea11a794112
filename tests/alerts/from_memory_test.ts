/** Alerts while SQLite refuses writes. */
import assert from "node:assert/strict";
import { Receiver } from "../bridge/receiver.ts";
import { Watcher } from "../broker/presence/watcher.ts";
import { openDatabase } from "../support/database.ts";
import { freePort } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { AlertSite } from "./site.ts";

const ALL = "$SYS/alerts/#";
const HOT = { rules: { hot: { table: "zigbee", value: "t", above: 0 } } };
const DURABLE = { cleanStart: false, properties: { sessionExpiry: 600 } };

/** Makes every write fail, and returns the function that ends this. */
function refuseWrites({ broker }: AlertSite): () => void {
  const forEachWrite = (statement: (verb: string, table: unknown) => string) => {
    using database = openDatabase(broker.database);
    const tables =
      "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite%'";
    const all = database.prepare(tables).all()
      .flatMap(({ name }) => ["INSERT", "UPDATE", "DELETE"].map((verb) => statement(verb, name)));
    database.exec(`BEGIN IMMEDIATE; ${all.join(";")}; COMMIT`);
  };
  forEachWrite((verb, table) =>
    `CREATE TRIGGER "${verb}${table}" BEFORE ${verb} ON "${table}" BEGIN SELECT RAISE(ABORT, 'no'); END`
  );
  return () => forEachWrite((verb, table) => `DROP TRIGGER "${verb}${table}"`);
}

const readings = (...values: number[]) => values.map((t) => ["zigbee/a", { t }] as const);

function valuesAt(receiver: Receiver | Watcher): unknown[] {
  return receiver instanceof Watcher
    ? receiver.heard.map(({ body }) => body.value)
    : receiver.accepted.map(({ payload }) => JSON.parse(payload).value);
}

async function expectValues(receivers: (Receiver | Watcher)[], ...values: number[]) {
  for (const [i, each] of receivers.entries()) {
    await until(`${values} at receiver ${i}`, () => valuesAt(each).at(-1) === values.at(-1));
    assert.deepEqual(valuesAt(each), values, `receiver ${i}`);
  }
}

for (const type of [undefined, "append", "latest"]) {
  Deno.test(`changes reach everyone from memory, with ${type ?? "no"} channel for alerts`, async () => {
    using plain = new Receiver(), kept = new Receiver(), unkept = new Receiver();
    using down = new Receiver();
    await using centre = await AlertSite.start(undefined, { edit: (all) => delete all.ingest });
    const http = `127.0.0.1:${freePort()}`;
    await using site = await AlertSite.start(HOT, {
      edit(document) {
        const topics = (more: object) => ({ topics: [{ direction: "out", filter: ALL, ...more }] });
        const peer = `tcp://127.0.0.1:${centre.broker.port}`;
        if (type) document.channels = { alerts: { type, filter: ALL } };
        document.broker.http = { listen: { tcp: { address: http } } };
        document.bridges = {
          plain: plain.webhook([ALL]),
          kept: kept.webhook([], topics({ keep: "1MiB" })),
          unkept: unkept.webhook([], topics({ keep: "none" })),
          down: down.webhook([ALL]),
          up: { peer, client_id: "up", ...topics({ topic: "north/$#" }) },
        };
      },
    });
    using remote = await Watcher.at(centre.broker.port, "north/#");
    using clean = await Watcher.at(site.broker.port, ALL);
    using durable = await Watcher.at(site.broker.port, ALL, DURABLE);
    using shared = await Watcher.at(site.broker.port, `$share/g/${ALL}`, DURABLE);
    const [bridged, subscribers] = [[plain, kept, unkept, remote], [clean, durable, shared]];
    const stream = type !== "append" ? undefined : await fetch(
      `http://${http}/v1/channels/alerts/records?from=0`,
      { headers: { accept: "text/event-stream" }, signal: AbortSignal.timeout(120_000) },
    );
    down.answer = () => 503;
    await site.publish(...readings(1));
    await expectValues([...bridged, ...subscribers], 1);

    const recover = refuseWrites(site);
    assert.deepEqual(await site.offer(...readings(-2, 3)), [0x83, 0x83]);
    await expectValues([...bridged, ...subscribers], 1, -2, 3);
    down.answer = () => 204;
    await expectValues([down], 1, -2, 3);
    let events = "";
    for await (const text of stream?.body?.pipeThrough(new TextDecoderStream()) ?? []) {
      if ((events += text).includes('value\\":3')) break;
    }
    if (stream) assert.match(events, /\n\nevent: unstored\ndata: .*value\\":3/);

    recover();
    await site.expect(...["firing 1", "resolved -2", "firing 3"].map((is) => `hot/zigbee/a ${is}`));
    await site.publish(...readings(-4));
    await expectValues([...bridged, down], 1, -2, 3, -4);
    if (type === undefined) await expectValues(subscribers, 1, -2, 3, 3, -4);
    await until("the true state", () => subscribers.every((each) => valuesAt(each).at(-1) === -4));
  });
}

Deno.test("a refused reading is judged once, however often it is sent again", async () => {
  using phone = new Receiver();
  await using peer = await AlertSite.start(undefined, { edit: (all) => delete all.ingest });
  await peer.broker.line(/the broker is running/);
  await using site = await AlertSite.start(HOT, {
    edit(document) {
      const topics = [{ direction: "in", filter: "zigbee/#", topic: "zigbee/$#" }];
      const from = { peer: `tcp://127.0.0.1:${peer.broker.port}`, client_id: "in", topics };
      document.bridges = { phone: phone.webhook([ALL]), from };
    },
  });
  await until(
    "the bridge",
    async () => {
      await peer.publish(...readings(1));
      return phone.accepted.length > 0;
    },
    undefined,
    100,
  );
  const recover = refuseWrites(site);
  await peer.publish(...readings(-2, 3));
  await expectValues([phone], 1, -2, 3);
  using sensor = await WireClient.connected(site.broker.port, { clientId: "sensor" });
  for (const dup of [false, true, true]) {
    for (const [qos, t] of [[1, -4], [2, 5]]) {
      await sensor.publish({ topic: "zigbee/a", payload: `{"t":${t}}`, qos, packetId: qos, dup });
      assert.equal((await sensor.expect(qos === 1 ? "puback" : "pubrec")).reasonCode, 0x83);
    }
  }
  recover();
  await peer.publish(...readings(-6));
  await expectValues([phone], 1, -2, 3, -4, 5, -6);
});

Deno.test("changes get out of a provider that is at its max_bytes", async () => {
  using phone = new Receiver();
  await using site = await AlertSite.start(HOT, {
    providerKeys: "max_bytes: 4MiB",
    edit(document) {
      document.broker.limits = { max_message_size: "256KiB" };
      document.bridges = { phone: phone.webhook([ALL]) };
    },
  });
  using durable = await Watcher.at(site.broker.port, ALL, DURABLE);
  for (const bytes of [200_000, 10_000, 500]) {
    const filler = ["zigbee/filler", { more: "x".repeat(bytes) }] as const;
    await until("a refusal", async () => (await site.offer(filler))[0] === 0x97);
  }
  const values = Array.from({ length: 60 }, (_, i) => i % 2 === 0 ? i + 1 : -i);
  await site.offer(...readings(...values));
  await expectValues([phone, durable], ...values);
});

Deno.test("a bridge that reconnects does not undo a change with the stored state", async () => {
  await using centre = await AlertSite.start(undefined, { edit: (all) => delete all.ingest });
  await using site = await AlertSite.start(HOT, {
    edit(document) {
      const topics = [{ direction: "out", filter: ALL, topic: "north/$#" }];
      const peer = `tcp://127.0.0.1:${centre.broker.port}`;
      document.bridges = { up: { peer, client_id: "up", topics } };
    },
  });
  using before = await Watcher.at(centre.broker.port, "north/#");
  await site.publish(...readings(1, -2));
  await expectValues([before], 1, -2);
  refuseWrites(site);
  await site.offer(...readings(3));
  await expectValues([before], 1, -2, 3);
  await centre.restart("stop");
  await until("the comparison of values", async () => {
    const { bridges: [{ reconnects, healing }] } = await site.get("bridges");
    return reconnects > 0 && !healing;
  });
  assert.deepEqual(Object.values(await centre.retained("north/#")), ["firing"]);
});
