/** The waits of deletions on a real disk that fills. */
import assert from "node:assert/strict";
import { BrokerProcess, configurationText, temporaryPlace } from "../support/broker_process.ts";
import { published, subscribed, takenAll } from "../support/clients.ts";
import { SmallDisk } from "../support/small_disk.ts";
import { until } from "../support/wait.ts";
import { absent, send } from "../support/waiting_readers.ts";
import { WireClient } from "../support/wire.ts";

const ENDED = /storage is nearly full, so a deletion waits no longer/;

const site = (bytes: string, others = "") => (place) =>
  configurationText(place, {
    channels: `log: {type: append, retention_bytes: ${bytes}}\n${others}`,
  });

function startOn(disk: SmallDisk) {
  const place = { ...temporaryPlace(), database: `${disk.path}/saguin.db` };
  return BrokerProcess.start(site("none"), place, () => disk.command());
}

/** Returns how many of these records of 16 kB were accepted before the first refusal. */
async function publish({ port }: BrokerProcess, count: number) {
  using client = await WireClient.connected(port, { clientId: "device" });
  for (let n = 0; n < count; n++) {
    await client.publish({ topic: "log/a", payload: "x".repeat(16_000), qos: 1, packetId: 1 });
    if ((await client.expect("puback")).reasonCode >= 0x80) return n;
  }
  return count;
}

Deno.test("a disk that another program fills costs the large deletion its wait, and not the set points", async () => {
  await using disk = await SmallDisk.mount("32m");
  await using broker = await startOn(disk);
  using client = await WireClient.connected(broker.port);
  for (let n = 0; n < 100; n++) await published(client, `set/${n}`, "21", { retain: true });
  await publish(broker, 200);
  broker.configure(site("1MiB", "set: {type: append}"));
  await broker.reload();
  disk.fillOnce();
  await broker.line(/retention removed records/);
  await until("a refusal", async () => {
    using other = await WireClient.connected(broker.port);
    await other.publish({ topic: "set/x", payload: "x".repeat(500_000), qos: 1, packetId: 1 });
    disk.fillOnce();
    return (await other.expect("puback")).reasonCode >= 0x80;
  });
  await broker.restart("kill");
  disk.empty();
  await broker.restart("stop", { text: site("1MiB") });
  using reader = await WireClient.connected(broker.port);
  await subscribed(reader, "set/#");
  await takenAll(reader, 100);
  const ended = broker.lines.filter((line) => ENDED.test(line));
  assert.ok(ended.length > 0 && ended.every((line) => line.includes("channel:log")), `${ended}`);
});

Deno.test("borrowed room yields to a full disk before a deletion loses its wait", async () => {
  await using disk = await SmallDisk.mount("64m");
  await using broker = await startOn(disk);
  await publish(broker, 200);
  await absent(broker, "x");
  await send(broker, "x", 160);
  broker.configure(site("1MiB"));
  await broker.reload();
  disk.fill();
  let accepted = 0;
  await until("room for 2 MB", async () => (accepted += await publish(broker, 10)) >= 125);
  assert.deepEqual(broker.lines.filter((line) => ENDED.test(line)), []);
  await until("the end of the wait", async () => {
    await publish(broker, 10);
    return broker.lines.some((line) => ENDED.test(line));
  });
});

Deno.test("on a disk that the database fills, a slightly smaller retention makes room", async () => {
  await using disk = await SmallDisk.mount("8m");
  await using broker = await startOn(disk);
  const records = await publish(broker, 1000);
  assert.ok(records < 1000);
  await broker.restart("kill", { text: site(`${16 * (records - 50)}KiB`) });
  await broker.line(ENDED);
  await until("room", async () => await publish(broker, 1) === 1);
});

Deno.test("a wait ends before a quick publisher fills the disk", async () => {
  await using disk = await SmallDisk.mount("16m");
  await using broker = await startOn(disk);
  broker.configure(site("1MiB"));
  await broker.reload();
  assert.equal(await publish(broker, 400), 400);
  assert.ok(!broker.lines.some((line) => ENDED.test(line)));
  assert.equal(await publish(broker, 700), 700);
  await broker.line(ENDED);
});
