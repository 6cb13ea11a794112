/** The routes that show one topic, the link with the token, and the scopes that both need. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { type PlotPoint, Thinning } from "../../src/operations/topics/thinning.ts";
import { temporaryPlace } from "../support/broker_process.ts";
import { Certified } from "../support/certificates.ts";
import { published, subscribed } from "../support/clients.ts";
import { ask } from "../support/http.ts";
import { freePort } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { by, OperatedPlant } from "./plant.ts";
import { ShortStart } from "./short_start.ts";
import { digest } from "../../src/broker/publishing/messages.ts";

const HOUR_MS = 3_600_000;

Deno.test("the holder of the printed link reads a topic and acts", async (t) => {
  await using start = await ShortStart.open(
    "",
    "channels: {events: {type: append, filter: iot/#}, state: {type: latest, filter: state/#}}",
  );
  using device = await WireClient.connected(start.port, { clientId: "kiln", keepAlive: 90 });
  await subscribed(device, "commands/#");
  for (let i = 0; i < 30; i++) {
    await published(device, "iot/kiln", `{"ts":${i},"celsius":${i === 7 ? 900 : i},"note":"=1,2"}`);
    await published(device, "iot/kiln/fan", "ON");
  }

  await t.step("the plot, the records and the CSV hold only the topic", async () => {
    const series = await start.read("messages/series?topic=iot/kiln&from=-7d");
    assert.deepEqual([series.field, series.count, series.max], ["celsius", 30, 900]);
    const thinned = await start.read("messages/series?topic=iot/kiln&points=4");
    assert.ok(thinned.thinned && thinned.values.length <= 4 && thinned.values.includes(900));
    assert.equal((await start.read("messages/series?topic=iot/kiln&to=-1h")).count, 0);
    const offsets = [];
    for (let before = ""; before !== "&before=null";) {
      const { rows, next } = await start.read(`messages/records?topic=iot/kiln&limit=7${before}`);
      offsets.push(...rows.map((row: { offset: number }) => row.offset));
      before = `&before=${next}`;
    }
    assert.deepEqual(offsets, Array.from({ length: 30 }, (_, i) => 59 - 2 * i));
    const csv = await (await start.ask("operations/messages/csv?topic=iot/kiln")).text();
    const lines = csv.trimEnd().split("\r\n");
    assert.equal(lines.length, 31);
    assert.match(lines[8], /Z,7,900,15,1,0,kiln,text,"\{""ts"":7,/);
    for (const query of ["topic=iot/%23", "topic=iot/kiln&from=soon", ""]) {
      assert.equal(await start.status(`operations/messages/series?${query}`), 400, query);
    }
  });

  await t.step("the backlog of a bridge is plotted at the times of the first broker", async () => {
    const now = Date.now();
    for (const hours of [5, 4, 3]) {
      const seal = digest({ topic: "iot/far", payload: new TextEncoder().encode(`${hours}`) });
      const userProperties = [
        ["saguin-via", `${seal};1;far`],
        ["saguin-received", `${now - hours * HOUR_MS}`],
      ];
      await published(device, "iot/far", `${hours}`, { properties: { userProperties } });
    }
    const { times } = await start.read("messages/series?topic=iot/far&from=-6h&to=-210m");
    assert.deepEqual(times, [now - 5 * HOUR_MS, now - 4 * HOUR_MS]);
  });

  await t.step("a retained value is shown whole, and is deleted", async () => {
    const payload = "x".repeat(40_000);
    for (const topic of ["home/lamp", "state/lamp", "iot/lamp"]) {
      await published(device, topic, payload, { retain: true });
      const { message, has_retained } = await start.read(`messages/last?topic=${topic}`);
      assert.deepEqual([message.payload, message.qos, message.publisher], [payload, 1, "kiln"]);
      assert.equal(
        await start.status("actions/delete-retained", { topic }),
        has_retained ? 200 : 404,
      );
      assert.equal(has_retained, topic !== "iot/lamp", topic);
      assert.equal(await start.status("actions/delete-retained", { topic }), 404);
    }
  });

  await t.step("a test message reaches subscribers, and a bad one is refused", async () => {
    const body = { topic: "commands/stop", payload: "secret-payload", qos: 2 };
    assert.equal(await start.status("actions/publish", body), 200);
    assert.equal((await device.expectPublish()).topic, "commands/stop");
    for (const topic of ["a/#", "", "a\0", "a/".repeat(2_000), "x".repeat(3_000)]) {
      assert.equal(await start.status("actions/publish", { topic }), 400, topic);
    }
    assert.equal(await start.status("actions/publish", { topic: "$saguin/nothing" }), 409);
  });

  await t.step("a client's details", async () => {
    const { connection, filters } = await start.read("sessions/client?client_id=kiln");
    assert.deepEqual(filters, [{ filter: "commands/#", qos: 1 }]);
    assert.deepEqual([connection.keep_alive, connection.publishes], [90, 66]);
    assert.ok(connection.bytes_received > 120_000 && connection.bytes_sent > 0);
  });

  await t.step("others read no message and do not act", async () => {
    const wrong = { authorization: `Bearer ${"A".repeat(start.token.length)}` };
    for (const route of ["topics", "messages/last", "messages/csv", "messages/suggestion"]) {
      assert.equal(await start.status(`operations/${route}?topic=iot/kiln`, undefined, wrong), 403);
    }
    for (const headers of [wrong, { origin: "http://other.example" }]) {
      assert.equal(await start.status("actions/publish", { topic: "a" }, headers), 403);
    }
    const where = { hostname: "127.0.0.1", port: Number(new URL(start.url).port) };
    const rebound = await ask(where, "/v1/operations/me", { Host: "other.example" });
    assert.equal(rebound.status, 403);
  });

  await t.step("the last message comes with its own count, also while more arrive", async () => {
    let isPublishing = true;
    const publishing = (async () => {
      for (let n = 1; isPublishing; n++) await published(device, "radio", `${n}`, { retain: true });
    })();
    try {
      for (let count = 0; count < 300;) {
        const { message, messages } = await start.read("messages/last?topic=radio");
        if (messages > 0) assert.equal(message.payload, `${messages}`);
        count = messages;
      }
    } finally {
      isPublishing = false;
      await publishing;
    }
  });

  await t.step("only the banner has the token, and the log has no payload", async () => {
    await start.broker.line(/an operator acted.*user=link:start.*commands\/stop/);
    const lines = start.broker.lines;
    assert.equal(lines.filter((line) => line.includes(start.token)).length, 1);
    assert.doesNotMatch(lines.join("\n"), /secret-payload/);
    for (const route of ["config", "me", "users"]) {
      assert.ok(!JSON.stringify(await start.read(route)).includes(start.token), route);
    }
  });
});

Deno.test("an operator gets records, publishing and deleting only from a written scope", async () => {
  await using plant = await OperatedPlant.open({ provider: "memory" });
  const route = "messages/series?topic=plant/press/readings";
  const message = { topic: "plant/press/readings", payload: "4" };
  for (const user of ["ada", "reader", "runner"] as const) {
    assert.match(await plant.read(route, by(user), 403), /scope \/v1\/operations\/messages/);
    assert.deepEqual(await plant.act("publish", message, by(user)), [403]);
    assert.deepEqual(await plant.act("delete-retained", { topic: "a" }, by(user)), [403]);
    const { messages, actions, link } = await plant.read("me", by(user));
    assert.deepEqual([messages, actions.includes("publish"), link], [false, false, false]);
  }
  assert.deepEqual(await plant.act("publish", message, by("tester")), [200, 1]);
  assert.deepEqual((await plant.read(route, by("historian"))).values, [4]);
  assert.doesNotMatch(plant.broker.lines.join("\n"), /token/);

  // The address of a refused client needs the scope that shows the addresses of sessions.
  using client = await Deno.connect({ hostname: "127.0.0.1", port: plant.port });
  const connectOfVersion9 = [
    0x10,
    13,
    0,
    4,
    ...new TextEncoder().encode("MQTT"),
    9,
    2,
    0,
    0,
    0,
    1,
    97,
  ];
  await client.write(new Uint8Array(connectOfVersion9));
  await plant.has("refused/list", 1);
  const addressFor = async (user: "reader" | "guard") =>
    (await plant.read("refused/list", by(user))).rows[0].address;
  assert.equal(await addressFor("reader"), `127.0.0.1:${client.localAddr.port}`);
  assert.equal(await addressFor("guard"), "");
});

Deno.test("a failed TLS handshake is listed with its address, and a queue with its host", async () => {
  const place = temporaryPlace();
  const { cert, key } = Certified.authority("servers").issue({ commonName: "broker" });
  Deno.writeTextFileSync(`${place.directory}/tls.pem`, cert + key);
  const pem = `${place.directory}/tls.pem`;
  const port = freePort();
  try {
    const tls = `tls: {cert_file: ${pem}, key_file: ${pem}}`;
    await using start = await ShortStart.open(
      `amqp: {listen: {tcp: {address: "127.0.0.1:${port}", ${tls}}}}`,
    );
    using plain = await Deno.connect({ hostname: "127.0.0.1", port });
    await plain.write(new TextEncoder().encode("AMQP\0\0\x09\x01"));
    const row = await until("a refusal", async () => (await start.read("refused/list")).rows[0]);
    assert.equal(row.address, `127.0.0.1:${plain.localAddr.port}`);
    assert.match(row.detail, /TLS handshake/);
    for (const path of ["vhosts/shop%2Feu", "queues/shop%2Feu/orders"]) {
      const headers = { authorization: `Bearer ${start.token}` };
      await (await fetch(`${start.url}/api/${path}`, { method: "PUT", headers, body: "{}" }))
        .text();
    }
    const [{ vhost, name }] = (await start.read("overview/amqp-queues")).rows;
    assert.deepEqual([vhost, name], ["shop/eu", "orders"]);
  } finally {
    Deno.removeSync(place.directory, { recursive: true });
  }
});

Deno.test("a thinned plot keeps the peaks and stays within its size", async () => {
  const values = fc.array(fc.integer(), { minLength: 1, maxLength: 200, size: "max" });
  await fc.assert(
    fc.property(values, fc.integer({ min: 2, max: 40 }), (values, most) => {
      const thinning = new Thinning(most, values.length);
      values.forEach((value, time) => thinning.add([time, value]));
      const points: PlotPoint[] = thinning.points();
      const kept = points.map(([, value]) => value);
      assert.ok(points.length <= most && points.every(([time, value]) => values[time] === value));
      assert.deepEqual(
        [Math.min(...kept), Math.max(...kept)],
        [Math.min(...values), Math.max(...values)],
      );
    }),
    { seed: 30 },
  );
});

Deno.test("series without a field has the payload's first number, as in the releases", async () => {
  await using start = await ShortStart.open("", "channels: {iot: {type: append}}");
  using device = await WireClient.connected(start.port, { clientId: "hall" });
  await published(device, "iot/hall", '{"ts":1,"battery":97,"temperature":21.5}');
  assert.deepEqual((await start.read("messages/series?topic=iot/hall")).values, [97]);
  assert.equal((await start.read("messages/last?topic=iot/hall")).first_to_plot, "battery");
});
