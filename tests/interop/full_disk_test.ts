/** Brokers on file systems that are really full. */
import assert from "node:assert/strict";
import { UserSite } from "../auth/users/site.ts";
import { ScriptedPeer } from "../bridge/peers.ts";
import { rule, to } from "../bridge/sites.ts";
import { type BrokerOptions, BrokerProcess, configurationText } from "../support/broker_process.ts";
import { left, published, subscribed, taken, takenAll } from "../support/clients.ts";
import { SmallDisk } from "../support/small_disk.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const MIB = 1024 * 1024;

function startOn(
  disk: SmallDisk,
  config: BrokerOptions = {},
  bridges?: object,
): Promise<BrokerProcess> {
  return BrokerProcess.start(
    (place) =>
      configurationText(
        { ...place, database: `${disk.path}/broker.db` },
        { limits: "session_queue_bytes: 64MiB", ...config },
      ) + (bridges === undefined ? "" : `\nbridges: ${JSON.stringify(bridges)}\n`),
    undefined,
    () => disk.command(),
  );
}

function durable({ port }: BrokerProcess): Promise<WireClient> {
  const properties = { sessionExpiry: 3_600, receiveMaximum: 10 };
  return WireClient.connected(port, { clientId: "hub", cleanStart: false, properties });
}

async function leaveSession(broker: BrokerProcess, qos = 1): Promise<void> {
  const hub = await durable(broker);
  await subscribed(hub, "alarm/#", qos);
  await left(hub);
}

/** Publishes one numbered message, and returns whether it was accepted. */
async function offer(client: WireClient, number: number, bytes: number, qos = 1): Promise<boolean> {
  const payload = `${number}`.padEnd(bytes);
  await client.publish({ topic: "alarm/smoke", payload, qos, packetId: 1 });
  const { reasonCode } = await client.expect(qos === 1 ? "puback" : "pubrec");
  if (reasonCode !== 0) assert.equal(reasonCode, 0x97);
  else if (qos === 2) {
    await client.pubrel(1);
    await client.expectPubcomp(1);
  }
  return reasonCode === 0;
}

/** Returns the number of the first message that was refused. */
async function offerUntilRefused(client: WireClient, first: number, bytes: number, qos = 1) {
  let number = first;
  while (await offer(client, number, bytes, qos)) {
    assert.ok(++number * bytes < 64 * MIB, "more was acknowledged than the disk holds");
  }
  return number;
}

/** Resumes the session, and takes the messages 0 to `count` - 1 in their order. */
async function drain(broker: BrokerProcess, count: number): Promise<WireClient> {
  const hub = await durable(broker);
  const got = await takenAll(hub, count);
  const numbers = got.map(({ payload }) => Number(new TextDecoder().decode(payload)));
  assert.deepEqual(numbers, Array.from({ length: count }, (_, i) => i));
  return hub;
}

for (
  const [qos, end, providerKeys] of [
    [1, undefined, "max_bytes: 1GiB"],
    [2, undefined, "page_size: 512"],
    [1, "stop", "acknowledge: synced"],
    [2, "kill", ""],
  ] as const
) {
  const how = `QoS ${qos}, ${end ?? "no restart"}, ${providerKeys || "defaults"}`;
  Deno.test(`D8.20 a disk that another program keeps full loses nothing and is drained (${how})`, async () => {
    await using disk = await SmallDisk.mount("64m");
    await using broker = await startOn(disk, { providerKeys });
    await leaveSession(broker, qos);
    using sensor = await WireClient.connected(broker.port);
    for (let i = 0; i < 100; i++) assert.ok(await offer(sensor, i, 10_000, qos));
    disk.fill();
    const accepted = await offerUntilRefused(sensor, 100, 10_000, qos);
    await broker.line(/storage cannot be written.*no room left on the disk/);
    for (let restarts = 0; end !== undefined && restarts < 3; restarts++) {
      await broker[end]();
      await broker.startAgain();
    }
    using hub = await drain(broker, accepted);

    // The pages of what was drained take new messages, although the disk is still full.
    using again = await WireClient.connected(broker.port);
    await until("a publish to be accepted", () => offer(again, accepted, 10_000));
    await taken(hub, "alarm/smoke", `${accepted}`.padEnd(10_000));
    assert.deepEqual(await broker.stop(), { code: 0, signal: null });
  });
}

Deno.test("D8.20 a broker that fills its own disk uses most of it, refuses, and recovers", async () => {
  await using disk = await SmallDisk.mount("16m");
  await using broker = await startOn(disk);
  await leaveSession(broker);
  using camera = await WireClient.connected(broker.port);
  const accepted = await offerUntilRefused(camera, 0, 500_000);
  assert.ok(accepted >= 20, `only ${accepted} messages of 500 kB fitted into 16 MiB`);
  using _hub = await drain(broker, accepted);
  await until("a publish to be accepted", () => offer(camera, accepted, 500_000));
});

Deno.test("a large disk that is full at once, before there is a reserve, is drained too", async () => {
  await using disk = await SmallDisk.mount("2g");
  await using broker = await startOn(disk);
  await leaveSession(broker);
  using sensor = await WireClient.connected(broker.port);
  for (let i = 0; i < 100; i++) assert.ok(await offer(sensor, i, 10_000));
  disk.resize("16m");
  disk.fill();
  const accepted = await offerUntilRefused(sensor, 100, 10_000);
  using hub = await drain(broker, accepted);
  disk.empty();
  await until("a publish to be accepted", () => offer(sensor, accepted, 10_000));
  await taken(hub, "alarm/smoke", `${accepted}`.padEnd(10_000));
});

Deno.test("the write-ahead log takes a small part of a small disk", async () => {
  await using disk = await SmallDisk.mount("40m");
  await using broker = await startOn(disk);
  using camera = await WireClient.connected(broker.port);
  for (let i = 0; i < 500; i++) {
    await published(camera, "cam/door", `${i % 10}`.repeat(100_000), { retain: true });
    assert.ok(disk.sizeOf("broker.db-wal") < 8 * MIB);
  }
});

Deno.test("a program that reads the database for long does not cost the broker its disk", async () => {
  await using disk = await SmallDisk.mount("16m");
  await using broker = await startOn(disk);
  await leaveSession(broker);
  const script = `const database = new (await import("node:sqlite")).DatabaseSync(Deno.args[0]);
    database.exec("BEGIN; SELECT count(*) FROM records");
    console.log("reading");
    await Deno.stdin.read(new Uint8Array(1));`;
  const [program, ...args] = disk.command(Deno.execPath());
  await using reader = new Deno.Command(program, {
    args: [...args, "eval", "--no-config", script, `${disk.path}/broker.db`],
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  for await (const _reading of reader.stdout) break;
  using camera = await WireClient.connected(broker.port);
  const accepted = await offerUntilRefused(camera, 0, 100_000);
  await reader.stdin.close();
  await reader.status;
  using _hub = await drain(broker, accepted);
  await until("a publish to be accepted", () => offer(camera, accepted, 100_000));
});

Deno.test("D8.70 an abandoned queue yields at a written max_bytes on a small disk too", async () => {
  await using disk = await SmallDisk.mount("16m");
  await using broker = await startOn(disk, { providerKeys: "max_bytes: 4MiB" });
  await leaveSession(broker);
  using camera = await WireClient.connected(broker.port);
  for (let i = 0; i < 200; i++) assert.ok(await offer(camera, i, 100_000));
  assert.deepEqual(broker.lines.filter((line) => line.includes("level=ERROR")), []);
});

Deno.test("D8.20 D8.21 a bridge leaves QoS 1 with its peer while the disk is full, and passes QoS 0 on", async () => {
  using peer = new ScriptedPeer();
  await using disk = await SmallDisk.mount("8m");
  await using broker = await startOn(disk, {}, { up: to(peer, [rule("in", "#")]) });
  await peer.got("subscribe", 1);
  await leaveSession(broker);
  using panel = await WireClient.connected(broker.port, { clientId: "panel" });
  await subscribed(panel, "home/#", 0);
  disk.fill();
  const large = "x".repeat(900_000);
  peer.deliver(1, "alarm/smoke", large);
  await broker.line(/a bridge cannot store what comes in/);
  for (const [payload, retain] of [[large, true], ["on", false]] as const) {
    peer.deliver(0, "home/lamp", payload, { qos: 0, retain });
    await taken(panel, "home/lamp", payload);
  }
  assert.deepEqual(peer.all("puback"), []);
  disk.empty();
  await peer.got("puback", 1);
  using hub = await durable(broker);
  await taken(hub, "alarm/smoke", large);
});

for (const newSessions of [false, true]) {
  const who = newSessions ? "new sessions" : "publishes";
  Deno.test(`${who} leave enough of the reserve for a QoS 2 reader to drain`, async () => {
    await using disk = await SmallDisk.mount("8m");
    await using broker = await startOn(disk, { channels: "alarm: {type: append}" });
    await leaveSession(broker, 2);
    using sensor = await WireClient.connected(broker.port);
    for (let i = 0; i < 600; i++) assert.ok(await offer(sensor, i, 5, 2));
    const reserve = disk.sizeOf("broker.db.disk-reserve");
    // Nobody else takes the space that the broker frees from here on.
    disk.fillOnce();
    const accepted = await offerUntilRefused(sensor, 600, 500);
    for (let i = 0; newSessions; i++) {
      using device = await WireClient.open(broker.port, 4);
      await device.connect({ clientId: `device-${i}`, level: 4, cleanStart: false });
      if ((await device.expect("connack")).reasonCode !== 0) break;
      await device.subscribe({ subscriptions: [{ filter: `${i}`.padEnd(900, "x"), qos: 1 }] });
      await device.expect("suback");
    }
    const kept = disk.sizeOf("broker.db.disk-reserve");
    assert.ok(kept >= reserve / 4, `${kept} of ${reserve} bytes are left`);
    using _hub = await drain(broker, accepted);
  });
}

Deno.test("a user is locked out durably on a full disk", async () => {
  await using disk = await SmallDisk.mount("16m");
  await using site = await UserSite.open({ disk });
  await site.add("nnnn-thief");
  disk.fill();
  await site.fill();
  const thieves = await site.lockOutSome();
  await site.broker.kill();
  await site.broker.startAgain();
  assert.deepEqual(await site.names("filter=nnnn+disabled"), thieves);
});
