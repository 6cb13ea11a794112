/** What becomes of retained values that wait for `qos0_commit_interval`, in a real process. */
import assert from "node:assert/strict";
import { type BrokerOptions, BrokerProcess, configurationText } from "../support/broker_process.ts";
import { left, pinged, published, publishedTwice, subscribed, taken } from "../support/clients.ts";
import { openDatabase } from "../support/database.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const WAITING: BrokerOptions = { broker: "retained: {qos0_commit_interval: 1m}" };

async function retain(client: WireClient, topic: string, payload: string): Promise<void> {
  await client.publish({ topic, payload, qos: 0, retain: true });
  await pinged(client);
}

function stored(file: string, topic: string): unknown[] {
  using database = openDatabase(file);
  // The notes on deletions that wait have a topic "claimed" too.
  const sql = "SELECT CAST(payload AS TEXT) AS text FROM latest_values " +
    "WHERE topic = ? AND channel != '$saguin/limits'";
  return database.prepare(sql).all(topic).map(({ text }) => text);
}

Deno.test("N35 a scheduled backup has the retained values that were waiting", async () => {
  await using broker = await BrokerProcess.start((place) => {
    const folder = `${place.directory}/backups`;
    Deno.mkdirSync(folder, { recursive: true });
    const providerKeys = `backup_dir: ${folder}\nbackup_interval: 1s\nbackup_keep: 100`;
    return configurationText(place, { ...WAITING, providerKeys });
  });
  const made = () => broker.lines.filter((line) => line.includes("made a backup"));
  await until("a backup", () => made().length > 0);
  using client = await WireClient.connected(broker.port);
  await retain(client, "state", "waiting");
  // The next backup may have begun before the value.
  const wanted = made().length + 1;
  await until("two more backups", () => made().length > wanted);
  assert.deepEqual(stored(/file=(\S+)/.exec(made()[wanted])![1], "state"), ["waiting"]);
});

Deno.test("N35 a waiting value outlives nothing that followed it, and a stop stores it", async () => {
  await using broker = await BrokerProcess.start((place) => configurationText(place, WAITING));
  const session = { level: 4, clientId: "durable", cleanStart: false } as const;
  using away = await WireClient.connected(broker.port, session);
  await subscribed(away, "once");
  await left(away);
  using client = await WireClient.connected(broker.port);
  await subscribed(client, "will", 0, { noLocal: true });
  const followers = {
    deleted: () => published(client, "deleted", "", { retain: true }),
    once: () => published(client, "once", "newer", { retain: true }),
    twice: () => publishedTwice(client, "twice", "newer", { retain: true }),
    async will() {
      device.close();
      await taken(client, "will", "newer");
    },
    async claimed() {
      const channels = "claimed: {type: latest}";
      broker.configure((place) => configurationText(place, { ...WAITING, channels }));
      broker.signal("SIGHUP");
      await broker.line(/moved retained values.* moved=1/);
      await published(client, "claimed", "newer");
    },
  };
  const will = { topic: "will", payload: "newer", qos: 0, retain: true };
  using device = await WireClient.connected(broker.port, { clientId: "device", will });
  for (const [topic, follow] of Object.entries(followers)) {
    await retain(client, topic, "older");
    await follow();
  }
  await broker.kill();
  await broker.startAgain();
  using back = await WireClient.open(broker.port, 4);
  await back.connect(session);
  await back.expect("connack");
  await taken(back, "once", "newer");
  await left(back);
  using last = await WireClient.connected(broker.port);
  await retain(last, "stopped", "newer");
  await broker.stop();
  for (const topic of [...Object.keys(followers), "stopped"]) {
    assert.deepEqual(stored(broker.database, topic), topic === "deleted" ? [] : ["newer"], topic);
  }
});
