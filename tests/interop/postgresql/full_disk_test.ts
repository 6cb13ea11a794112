/** A broker whose server answers writes with the error of a full disk, or with another error. */
import assert from "node:assert/strict";
import { cutOff } from "../../crash/publisher.ts";
import { left, published, publishedTwice, subscribed, taken } from "../../support/clients.ts";
import { until } from "../../support/wait.ts";
import { ConnectionEnded, WireClient } from "../../support/wire.ts";
import { member, serving } from "./support/plant.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

const TABLES = ["records", "latest_values", "sessions", "positions", "session_inflight"];

/** Fails every insert and update of messages and sessions with the SQLSTATE `code`, until it is disposed. */
async function failWrites(code: string): Promise<AsyncDisposable> {
  const alter = async (how: string) => {
    for (const table of TABLES) await server.sql("saguin", `ALTER TABLE ${table} ${how}`);
  };
  await alter(`ADD CONSTRAINT disk CHECK (saguin_raise('${code}', 'cannot write') = 0) NOT VALID`);
  return { [Symbol.asyncDispose]: () => alter("DROP CONSTRAINT disk") };
}

Deno.test("D8.20 D8.21 a full disk of the server refuses, passes QoS 0 on, and lets a session drain", async () => {
  await using broker = await member({ url: server.url });
  await serving(broker);
  const properties = { sessionExpiry: 3_600, receiveMaximum: 2 };
  const resume = () =>
    WireClient.connected(broker.port, { clientId: "hub", cleanStart: false, properties });
  const hub = await resume();
  await subscribed(hub, "alarm/#");
  await left(hub);
  using panel = await WireClient.connected(broker.port, { clientId: "panel" });
  await subscribed(panel, "home/#", 0);
  using sensor = await WireClient.connected(broker.port, { clientId: "sensor" });
  for (let i = 0; i < 10; i++) await published(sensor, "alarm/smoke", `${i}`);

  for (const [state, code] of [["58030", 0x83], ["53100", 0x97]] as const) {
    await using _failing = await failWrites(state);
    await sensor.publish({ topic: "alarm/smoke", payload: "refused", qos: 1, packetId: 1 });
    await sensor.expectPuback(1, code);
    await published(sensor, "home/lamp", state, { qos: 0, retain: true });
    await taken(panel, "home/lamp", state);
  }
  await using _full = await failWrites("53100");
  using back = await resume();
  for (let i = 0; i < 10; i++) await taken(back, "alarm/smoke", `${i}`);
  assert.ok(!broker.lines.some((line) => line.includes("are not queued for")));
});

Deno.test("D8.50 D8.51 a durable publisher keeps what a full, read-only or absent server cannot take", async () => {
  const providerKeys = "wait_for_database: 3s";
  await using broker = await member({ url: server.url, providerKeys });
  await serving(broker);
  const connect = (clientId: string) =>
    WireClient.connected(broker.port, {
      clientId,
      cleanStart: false,
      properties: { sessionExpiry: 600 },
    });
  using stack = new DisposableStack();
  const meters: WireClient[] = [];
  for (let n = 0; n < 4; n++) meters.push(stack.use(await connect(`meter${n}`)));
  const reading = { topic: "crash/a", payload: "1", qos: 1, packetId: 1 };
  const sendInVain = async (n: number, qos = 1) => {
    await meters[n].publish({ ...reading, qos });
    await broker.line(new RegExp(`get no answer until.*client=meter${n}`));
  };
  {
    await using _badRow = await failWrites("23514");
    await meters[0].publish(reading);
    await meters[0].expectPuback(1, 0x83);
  }
  for (const [n, state] of ["53100", "25006"].entries()) {
    await using _failing = await failWrites(state);
    await sendInVain(n);
  }
  await server.crash();
  await broker.line(/cannot be used/);
  await Promise.all([sendInVain(2), sendInVain(3, 2)]);
  await server.startAgain();
  for (const [n, meter] of meters.entries()) {
    await assert.rejects(meter.next(), ConnectionEnded);
    using again = await connect(`meter${n}`);
    await (n === 3 ? publishedTwice : published)(again, "crash/a", "1", { dup: true });
  }
  assert.equal((await server.sql("saguin", "SELECT 1 FROM readings")).length, 4);
  assert.deepEqual(await server.sql("saguin", "SELECT 1 FROM amqp_msg"), []);
});

Deno.test("a broker that was killed with a session connected starts on a full disk", async () => {
  await using broker = await member({ url: server.url });
  await serving(broker);
  const kept = { clientId: "kept", cleanStart: false, properties: { sessionExpiry: 3_600 } };
  using first = await WireClient.connected(broker.port, kept);
  await subscribed(first, "news/#");
  using sensor = await WireClient.connected(broker.port, { clientId: "sensor" });
  await published(sensor, "news/a", "unread");
  await broker.kill();

  const alter = (how: string) => server.sql("saguin", `ALTER TABLE sessions ${how}`);
  await alter("ADD CONSTRAINT disk CHECK (saguin_raise('53100', 'cannot write') = 0) NOT VALID");
  await using _full = {
    [Symbol.asyncDispose]: async () => void await alter("DROP CONSTRAINT disk"),
  };
  await broker.startAgain();
  using back = await until("a CONNACK", () => {
    assert.ok(broker.running, broker.lines.at(-1));
    return WireClient.connected(broker.port, kept).catch((error) =>
      assert.ok(cutOff(error), error) as undefined
    );
  });
  await taken(back, "news/a", "unread");
});
