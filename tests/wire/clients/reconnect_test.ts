/** What some client libraries need in order to come back and get their messages. */
import { Admission } from "../../../src/listeners/admission.ts";
import { MqttListener } from "../../../src/mqtt/listeners/listener.ts";
import assert from "node:assert/strict";
import { tcpConnection, WebSocketCarriage } from "../../mqtt/listeners/clients.ts";
import { published, subscribed } from "../../support/clients.ts";
import { House } from "../../support/house.ts";
import { clientFrame, Opcode } from "../../support/web_socket_bytes.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";

Deno.test("a stop sends a DISCONNECT only with announce_stop: true, and a takeover always", async () => {
  for (const [mqtt, code] of [[undefined, undefined], ["announce_stop: true", 0x8b]]) {
    await using house = await House.open({ provider: "memory", mqtt });
    using first = await house.client({ clientId: "device" });
    using second = await house.client({ clientId: "device" });
    await first.expectClose(0x8e);
    await house.broker.stopSessions();
    await second.expectClose(code);
  }
});

Deno.test("a stop has closed the port before it ends connections, so no quick return is reset", async () => {
  await using house = await House.open({ provider: "memory" });
  const listener = new MqttListener(house.configuration.mqtt.listeners[0]);
  listener.socket.bind();
  const port = Number(listener.socket.address.split(":")[1]);
  listener.serve(house.broker, {}, new Admission(1));
  listener.stopAccepting();
  await listener.finishAccepted(1_000);
  assert.doesNotThrow(() => Deno.listen({ hostname: "127.0.0.1", port }).close());
});

const COMPRESSION = { "Sec-WebSocket-Extensions": "permessage-deflate; client_max_window_bits" };
const EMPTY_PING = `${[0x80 | Opcode.Ping, 0]}`;

async function durableWebSocket(house: House, clientId: string, fields = {}, conn?) {
  conn ??= await tcpConnection(house.port);
  const client = WireClient.over(await WebSocketCarriage.open(conn, fields));
  await client.connect({ clientId, cleanStart: false, properties: { sessionExpiry: 600 } });
  await client.expectConnack();
  return client;
}

async function withBacklogFor(clientId: string): Promise<House> {
  const house = await House.open({
    provider: "memory",
    listen: "ws: {address: 127.0.0.1:0}",
    mqtt: 'single_identifier_for: ["nodered*"]',
  });
  using first = await durableWebSocket(house, clientId);
  await subscribed(first, "door");
  await first.disconnect();
  await house.away(clientId);
  using sensor = await durableWebSocket(house, "sensor");
  await published(sensor, "door", "open");
  return house;
}

Deno.test("over WebSocket, a device and a browser get their backlog at once, and no ping", async () => {
  await using house = await withBacklogFor("panel");
  for (const fields of [{}, { ...COMPRESSION, Origin: "http://localhost" }]) {
    using client = await durableWebSocket(house, "panel", fields);
    await client.expectPublish("door", "open");
  }
});

Deno.test("over WebSocket, a program on Node.js gets its backlog after its pong", async () => {
  await using house = await withBacklogFor("flows");
  const conn = await tcpConnection(house.port);
  let pinged = false;
  using client = await durableWebSocket(house, "flows", COMPRESSION, {
    write: (bytes) => conn.write(bytes),
    close: () => conn.close(),
    async read(buffer) {
      const count = await conn.read(buffer);
      if (count === null || `${buffer.subarray(count - 2, count)}` !== EMPTY_PING) return count;
      pinged = true;
      return count - 2;
    },
  });
  await until("a ping", () => client.expectSilence(20).then(() => pinged));
  await conn.write(clientFrame({ opcode: Opcode.Pong, payload: new Uint8Array() }));
  await client.expectPublish("door", "open");
});

Deno.test("over WebSocket, a named client's backlog waits for a packet or for 10 s", async () => {
  const clientId = "nodered1";
  await using house = await withBacklogFor(clientId);
  using silent = await durableWebSocket(house, clientId);
  await silent.expectSilence(20);
  await house.time.pass(9_999);
  await silent.expectSilence(20);
  await house.time.pass(1);
  await silent.expectPublish("door", "open");

  // The message was not acknowledged. Its resend waits too, but not beyond the connection's end.
  using replaced = await durableWebSocket(house, clientId);
  await replaced.expectSilence(20);
  using talking = await durableWebSocket(house, clientId);
  await replaced.expectPublish("door", "open");
  await replaced.expectClose(0x8e);
  await talking.expectSilence(20);
  await talking.pingreq();
  await talking.expectPublish("door", "open");
});
