/** The same clients at Debian's mosquitto and at what `--from-mosquitto` makes of its installation. */
import assert from "node:assert/strict";
import { Installed } from "../mosquitto/installed.ts";
import { webSocketClient } from "../mqtt/listeners/clients.ts";
import { runToEnd } from "../support/broker_process.ts";
import { Certified } from "../support/certificates.ts";
import { nothingBeforeMarker, subscribed, taken, takenAll } from "../support/clients.ts";
import type { ConnectOptions, PublishOptions } from "../support/mqtt_bytes.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { mosquitto } from "./moving/mosquitto.ts";

const authority = Certified.authority("plant");
const CERTIFICATES = new Map(
  ["press", "scada", "stolen"].map((name) => [name, authority.issue({ commonName: name })]),
);

/** `who` is `port/user/certificate`, where a user that ends in ! has a wrong password. */
async function connect(installed: Installed, who: string, options: ConnectOptions = {}) {
  const [written, user, certificate] = who.split("/");
  const port = installed.port(Number(written));
  const { cert, key } = CERTIFICATES.get(certificate) ?? {};
  const client = written === "9001"
    ? await webSocketClient(port)
    : written.startsWith("888")
    ? WireClient.over(
      await Deno.connectTls({ hostname: "localhost", port, caCerts: [authority.cert], cert, key }),
    )
    : await WireClient.open(port);
  const login = user ? { userName: user.replace("!", ""), password: `${user}-pw` } : {};
  try {
    await client.connect({
      clientId: `id-${user}-${written}${certificate ?? ""}`,
      ...login,
      ...options,
    });
    return Object.assign(client, { present: (await client.expectConnack()).sessionPresent });
  } catch (error) {
    client.close();
    throw error;
  }
}

/** Whether the publish was accepted; mosquitto has a code of its own for one that nobody reads. */
async function publish(client: WireClient, options: PublishOptions): Promise<boolean> {
  await client.publish({ qos: 1, packetId: 1, ...options });
  return (await client.expect("puback")).reasonCode < 0x80;
}

/** What has come before the answer to a PINGREQ. */
async function heard(client: WireClient): Promise<string[]> {
  const topics: string[] = [];
  await client.pingreq();
  for (let packet; (packet = await client.next()).type === "publish";) topics.push(packet.topic);
  return topics;
}

/** Who is let in, where each may publish, and what each gets of that through `#`. */
async function table(
  installed: Installed,
  everybody: readonly string[],
  topics: readonly string[],
) {
  const rows = new Map<string, { writes: string[]; reads: string[] } | "refused">();
  for (const who of everybody) {
    using reader = await connect(installed, who).catch(() => undefined);
    rows.set(who, reader === undefined ? "refused" : { writes: [], reads: [] });
  }
  using stack = new DisposableStack();
  const admitted = [];
  for (const [who, row] of rows) {
    if (row === "refused") continue;
    const client = stack.use(await connect(installed, who));
    await subscribed(client, "#", 0, { noLocal: true });
    admitted.push({ client, row });
  }
  for (const writer of admitted) {
    for (const topic of topics) {
      if (await publish(writer.client, { topic, payload: "x" })) writer.row.writes.push(topic);
    }
    for (const { client, row } of admitted) row.reads.push(...await heard(client));
  }
  return rows;
}

function plant(): Installed {
  const installed = new Installed("plant");
  const server = authority.issue({ commonName: "localhost", dns: ["localhost"] });
  installed.write("ca.pem", authority.cert);
  installed.write("server.pem", server.cert);
  installed.write("server.key", server.key);
  installed.write("revoked.pem", authority.revoke(CERTIFICATES.get("stolen")!));
  return installed;
}

const COMPARED = {
  house: {
    admitted: "1883/,9001/,1883/homeassistant,9001/homeassistant,1883/zigbee,1883/plug",
    refused: "1883/plug!,1883/stranger,9001/zigbee!",
    topics: "zigbee2mqtt/lamp,zigbee2mqtt/door lock,homeassistant/status,homeassistant/x,other," +
      "tele/id-plug-1883/LWT,tele/id--1883/LWT,cmnd/id-plug-1883/POWER,users/plug,users//x,$other/x",
  },
  plant: {
    admitted: "1883/scada,1883/auditor,8883//press,8883/scada/press,8883//scada,8884/auditor/scada",
    refused: "1883/,8883/scada,8883//stolen,8884//scada,8884/scada!/scada,8884/scada",
    topics:
      "plant/press/reading,plant/oven/reading,plant/press/calibration,plant/auditor/note,orders/press,orders/oven",
  },
  per_listener: {
    admitted: "1883/,1883/anybody,1884/ann,1884/bob,1885/,1885/ann,1885/visitor",
    refused: "1884/,1884/visitor,1885/bob,1885/ann!",
    topics: "office/door,office/safe,office/safe/code,public/ann,public/visitor,other",
  },
  included: {
    admitted: "1883/ann,1883/ann/2",
    refused: "1883/,1883/bob,1883/ann!",
    topics: "a,b/c",
  },
  windows: {
    admitted: "1883/line one,1883/jörg",
    refused: "1883/,1883/jörg!",
    topics: "Halle 1/Öfen/3,Halle 1/Tor,/legacy/a,legacy/a",
  },
};

for (const [name, lists] of Object.entries(COMPARED)) {
  Deno.test(`${name}: the same clients are let in, may publish and receive alike`, async () => {
    const [admitted, refused, topics] = Object.values(lists).map((list) => list.split(","));
    using installed = name === "plant" ? plant() : new Installed(name);
    await installed.move();
    const tables = [];
    for (const start of [() => mosquitto(installed), () => installed.start()]) {
      await using _broker = await start();
      tables.push(await table(installed, [...admitted, ...refused], topics));
    }
    const [theirs, ours] = tables;
    assert.deepEqual([...theirs.keys()].filter((who) => theirs.get(who) === "refused"), refused);
    assert.ok(theirs.values().some((row) => row !== "refused" && row.reads.length > 0));
    assert.deepEqual(ours, theirs);
  });
}

Deno.test("a line is about the last listener of its own file", async () => {
  using installed = new Installed("per_listener");
  Deno.mkdirSync(`${installed.directory}/conf.d`);
  const listener = (port: number) => `listener ${installed.port(port)}\nallow_anonymous true\n`;
  installed.write("conf.d/a.conf", `${listener(1884)}allow_anonymous false\n`);
  installed.write("conf.d/b.conf", `allow_anonymous true\n${listener(1885)}`);
  installed.write(
    "mosquitto.conf",
    `per_listener_settings true\n${listener(1883)}include_dir conf.d\n`,
  );
  await installed.move();
  const tables = [];
  for (const start of [() => mosquitto(installed), () => installed.start()]) {
    await using _broker = await start();
    tables.push(await table(installed, ["1883/", "1884/", "1885/"], ["other"]));
  }
  assert.deepEqual(tables[1], tables[0]);
});

Deno.test("wrong: mosquitto does not start, so there is nothing to compare", async () => {
  using installed = new Installed("wrong");
  await assert.rejects(mosquitto(installed), /does not start/);
});

Deno.test("the plant's two bridges carry the same topics under the same names", async () => {
  using installed = plant();
  await installed.move();
  installed.write(
    "peer",
    `password_file passwd\nlistener ${installed.port(1885)}\n` +
      `listener ${installed.port(8885)}\ncertfile server.pem\nkeyfile server.key\n`,
  );
  for (const start of [() => mosquitto(installed), () => installed.start()]) {
    await using _peer = await mosquitto(installed, "peer", 1885);
    await using _broker = await start();
    for (
      const [from, topic, to, arrives] of [
        [1883, "plant/press/reading", 1885, "sites/north/press/reading"],
        [1885, "sites/north/orders/press", 1883, "orders/press"],
        [1885, "stock/bolts", 1883, "stock/bolts"],
        [1883, "stock/nuts", 1885, "stock/nuts"],
      ] as const
    ) {
      using sender = await connect(installed, `${from}/scada`);
      using receiver = await connect(installed, `${to}/scada`);
      await subscribed(receiver, arrives, 0);
      await until(arrives, async () => {
        await publish(sender, { topic, payload: "x" });
        return (await heard(receiver)).includes(arrives);
      });
    }
  }
});

Deno.test("retained messages, sessions and what waits for them come over from mosquitto.db", async () => {
  using installed = new Installed("house");
  const kept = { cleanStart: false, properties: { sessionExpiry: 3_600 } };
  const properties = {
    contentType: "text/plain",
    userProperties: [["room", "hall"]] as [string, string][],
  };
  {
    await using _mosquitto = await mosquitto(installed);
    using away = await connect(installed, "1883/zigbee", kept);
    await away.subscribe({
      subscriptions: [{ filter: "zigbee2mqtt/+/set", qos: 1 }],
      properties: { subscriptionIdentifiers: [7] },
    });
    await away.expectSuback(1, [1]);
    await away.disconnect();
    using hub = await connect(installed, "1883/homeassistant");
    await publish(hub, {
      topic: "/state",
      payload: "on",
      retain: true,
      properties: { ...properties, messageExpiry: 900 },
    });
    for (let i = 0; i < 300; i++) {
      await publish(hub, { topic: "zigbee2mqtt/a/set", payload: `${i}` });
    }
  }
  assert.match(await installed.move(), /retained messages 1, sessions 1, waiting messages 300/);
  assert.equal(
    (await runToEnd(["--check-storage", `${installed.directory}/new/saguin.db`])).code,
    0,
  );
  installed.rewrite(/acl.yaml$/, (text) => text.replace(/^shared_client_ids.*/m, ""));
  await using _broker = await installed.start();
  await assert.rejects(connect(installed, "1883/plug", { clientId: "id-zigbee-1883" }));
  using hub = await connect(installed, "1883/homeassistant");
  await subscribed(hub, "/+");
  const { retain, properties: { contentType, userProperties, messageExpiry } } = await taken(
    hub,
    "/state",
    "on",
  );
  assert.deepEqual({ retain, contentType, userProperties }, { retain: true, ...properties });
  assert.ok(messageExpiry! > 700 && messageExpiry! <= 900);
  await publish(hub, { topic: "zigbee2mqtt/a/set", payload: "300" });
  using back = await connect(installed, "1883/zigbee", kept);
  assert.ok(back.present);
  for (const [i, got] of (await takenAll(back, 301)).entries()) {
    const text = new TextDecoder().decode(got.payload);
    assert.deepEqual(
      [text, got.retain, got.properties.subscriptionIdentifiers],
      [`${i}`, false, [
        7,
      ]],
    );
  }
  await nothingBeforeMarker(back, hub, "zigbee2mqtt/a/set");
});
