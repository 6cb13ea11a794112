import assert from "node:assert/strict";
import { assertModel } from "../../alerts/model.ts";
import { assertStoredReadings } from "../../alerts/stored_readings.ts";
import { AlertSite } from "../../alerts/site.ts";
import type { SiteOptions } from "../../alerts/site.ts";
import { assertLastOfManyNodes } from "../../alerts/dead_nodes.ts";
import {
  assertChangesEndWithDeaths,
  assertChangesEndWithWills,
} from "../../alerts/will_changes.ts";
import { assertWillsOutrank } from "../../alerts/wills.ts";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { cheapHash } from "../../auth/cheap_hash.ts";
import { Receiver } from "../../bridge/receiver.ts";
import { basic } from "../../support/http.ts";
import { freePort } from "../../support/ports.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("K1 K2 K6 on PostgreSQL, the published changes are those of a model", () =>
  assertModel("alerts on PostgreSQL", {
    url: server.url,
    providerKeys: `schema: ${server.schema()}`,
  }));

Deno.test("K1 on PostgreSQL, stored readings change no alert, also after a kill", () =>
  assertStoredReadings({ url: server.url, providerKeys: `schema: ${server.schema()}` }));

Deno.test("K19 on PostgreSQL, a Will outranks what arrived before it", () =>
  assertWillsOutrank({ url: server.url, providerKeys: `schema: ${server.schema()}` }));

Deno.test("K19 on PostgreSQL, last knows which of many nodes are dead", () =>
  assertLastOfManyNodes({ url: server.url, providerKeys: `schema: ${server.schema()}` }));

Deno.test("K19 on PostgreSQL, changes ends as last does", async () => {
  for (const check of [assertChangesEndWithWills, assertChangesEndWithDeaths]) {
    await check({ url: server.url, providerKeys: `schema: ${server.schema()}` });
  }
});

Deno.test("K2 a standby continues the alerts of the broker that it replaces", async () => {
  const alerts = { rules: { hot: { table: "plant", value: "temp", above: 8 } } };
  const options = {
    url: server.url,
    providerKeys: `schema: ${server.schema()}`,
    standby: true,
  };
  await using one = await AlertSite.start(alerts, options);
  await one.broker.line(/the broker is running/);
  await using two = await AlertSite.start(alerts, options);
  await two.broker.line(/the broker stands by/);
  await one.publish(["plant/a/x", { temp: 9 }]);
  await one.expect("hot/plant/a/x firing 9");
  await one.publish(["plant/a/y", { temp: 9 }]);
  await one.broker.kill();
  await two.broker.line(/the broker is running/, 60_000);
  await two.publish(["plant/a/x", { temp: 10 }], ["plant/a/x", { temp: 1 }]);
  await two.expect("hot/plant/a/x firing 9", "hot/plant/a/x resolved 1", "hot/plant/a/y firing 9");
});

const HOT = { broker: true, rules: { hot: { table: "zigbee", value: "t", above: 0 } } };
const leaseEnded = (site: AlertSite) =>
  until(
    "the lease to end",
    async () => (await site.offer(["probe/lease", ""]))[0] === 0x83,
  );
const topicsAt = (phone: Receiver) => phone.accepted.map(({ topic }) => topic).sort();

Deno.test("while PostgreSQL hangs, every permitted way in is judged and told", async () => {
  using phone = new Receiver();
  const [http, amqpPort] = [freePort(), freePort()];
  await using site = await AlertSite.start(
    { rules: HOT.rules },
    {
      url: server.url,
      providerKeys: `schema: ${server.schema()}\nlease: 2s`,
      edit(document, directory) {
        const at = (port: number) => ({ listen: { tcp: { address: `127.0.0.1:${port}` } } });
        const roles = {
          sensor: [
            { topic: "+/+", allow: ["write"] },
            { channel: "log", allow: ["write"] },
            { broker: "amqp", allow: ["connect"] },
          ],
        };
        const acl = { roles, users: { pump: ["sensor"] }, anonymous: ["sensor"] };
        Deno.writeTextFileSync(`${directory}/acl.yaml`, JSON.stringify(acl));
        Deno.writeTextFileSync(`${directory}/users`, `pump:${cheapHash("guest")}\n`, {
          mode: 0o600,
        });
        Object.assign(document.broker, { http: at(http), amqp: at(amqpPort) });
        Object.assign(document.broker.mqtt, {
          acl_file: `${directory}/acl.yaml`,
          password_file: `${directory}/users`,
          allow_anonymous: true,
        });
        document.channels = { log: { type: "append", filter: "zigbee/channel" } };
        document.bridges = { phone: phone.webhook(["$SYS/alerts/#"]) };
      },
    },
  );
  const payload = '{"t": 1}';
  using sensor = await WireClient.connected(site.broker.port, { clientId: "sensor" });
  const will = { topic: "zigbee/will", payload, qos: 1 };
  using dying = await WireClient.connected(site.broker.port, { clientId: "dying", will });
  using producer = await AmqpClient.connected(amqpPort, { user: "pump" });
  await producer.send(amqp.confirmSelect(1, true));
  const ways = ["0", "1", "2", "amqp", "channel", "http", "will"];
  await server.pause(async () => {
    await leaseEnded(site);
    for (const qos of [0, 1, 2]) {
      await sensor.publish({ topic: "zigbee/not/mine", payload, qos, packetId: 10 + qos });
      await sensor.publish({ topic: `zigbee/${qos}`, payload, qos, packetId: qos, retain: true });
    }
    await sensor.publish({ topic: "zigbee/channel", payload, qos: 1, packetId: 3 });
    await producer.send(amqp.publish(1, "amq.topic", "zigbee.amqp", payload));
    const url = `http://127.0.0.1:${http}/v1/topics/zigbee/http`;
    const response = await fetch(url, { method: "POST", body: payload });
    assert.equal(response.status, 503, await response.text());
    dying.close();
    await until("the alerts", () => phone.accepted.length >= ways.length);
  });
  await site.expect(...ways.map((way) => `hot/zigbee/${way} firing 1`));
  assert.deepEqual(topicsAt(phone), ways.map((way) => `$SYS/alerts/hot/zigbee/${way}`));
});

Deno.test("a broker that is replaced sends only the alert about its storage, and exits", async () => {
  using phone = new Receiver();
  const schema = server.schema();
  await using site = await AlertSite.start(HOT, {
    url: server.url,
    providerKeys: `schema: ${schema}`,
    edit: (document) => document.bridges = { phone: phone.webhook(["$SYS/alerts/#"]) },
  });
  using sensor = await WireClient.connected(site.broker.port);
  await server.sql(schema, "UPDATE saguin_owner SET owner = owner + 1");
  await sensor.publish({ topic: "zigbee/a", payload: '{"t": 1}' });
  assert.equal((await site.broker.ended).code, 1);
  assert.deepEqual(topicsAt(phone), ["$SYS/alerts/broker/storage/store"]);
});

Deno.test("a member of a pair keeps other alerts back until it has its lease again", async () => {
  using phone = new Receiver();
  await using site = await AlertSite.start(
    { rules: HOT.rules },
    {
      url: server.url,
      providerKeys: `schema: ${server.schema()}\nlease: 2s`,
      standby: true,
      edit: (document) => document.bridges = { phone: phone.webhook(["$SYS/alerts/#"]) },
    },
  );
  await site.broker.line(/the broker is running/);
  using sensor = await WireClient.connected(site.broker.port);
  await server.pause(async () => {
    await leaseEnded(site);
    await sensor.publish({ topic: "zigbee/a", payload: '{"t": 1}', qos: 1 });
    await sensor.expectPuback(1, 0x83);
    await sensor.expectSilence(2_500);
    assert.deepEqual(topicsAt(phone), []);
  });
  await until("the alert", () => phone.accepted.length > 0);
});

Deno.test("a standby takes up what the page has saved, and warns if that file is lost", async () => {
  let file = "";
  const options: SiteOptions = {
    url: server.url,
    providerKeys: `schema: ${server.schema()}`,
    standby: true,
    edit(document, directory) {
      document.broker.operations.edits_file = file ||= `${directory}/edits.yaml`;
      const operator = `operator:${cheapHash("secret")}:everything\n`;
      Deno.writeTextFileSync(`${directory}/operators`, operator);
    },
  };
  await using one = await AlertSite.start(undefined, options);
  await one.broker.line(/the broker is running/);
  await using two = await AlertSite.start(undefined, options);
  await two.broker.line(/the broker stands by/);
  for (
    const change of [
      { change: "add-route", route: { filter: "cold/#", table: "cold", columns: { t: "REAL" } } },
      { change: "add-rule", name: "warm", rule: { table: "cold", value: "t", above: 8 } },
    ]
  ) {
    const answer = await fetch(`http://127.0.0.1:${one.operations}/v1/operations/edits`, {
      method: "POST",
      headers: { "content-type": "application/json", ...basic("operator", "secret") },
      body: JSON.stringify(change),
    });
    assert.equal(answer.status, 200, await answer.text());
  }
  await one.publish(["cold/a", { t: 1 }]);
  await one.broker.stop();
  await two.broker.line(/msg="reloaded/, 60_000);
  await two.publish(["cold/a", { t: 9 }]);
  await two.expect("warm/cold/a firing 9");
  Deno.removeSync(file);
  await two.restart("stop");
  await two.broker.line(/file is missing or empty.*edits.yaml tables=cold\b/, 60_000);
});
