/** Subscribers that have fallen behind by more than `session_queue_bytes` when the process ends. */
import assert from "node:assert/strict";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { published } from "../support/clients.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { Subscriber } from "./exchanges.ts";

Deno.test("a lagging session and a share lose nothing through a stop and a kill", async () => {
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { limits: "session_queue_bytes: 1MiB" })
  );
  const subscribers = [
    new Subscriber("archive", "x", 1),
    new Subscriber("member", "$share/g/x", 1),
  ];
  let sent = 0;
  async function send(count: number) {
    using writer = await WireClient.open(broker.port, 5);
    await writer.connect({ clientId: "writer" });
    await writer.expect("connack");
    while (count-- > 0) await published(writer, "x", `${sent++}`.padEnd(10_000));
  }
  async function readAll() {
    for (const each of subscribers) each.read("all");
    await until("all messages", () => subscribers.every(({ got }) => got.size === sent));
    for (const each of subscribers) each.stop();
    for (const each of subscribers) await each.done();
  }

  for (const how of ["stop", "kill"] as const) {
    // The broker waits for a reader that has acknowledged something, however slow the machine is.
    for (const each of subscribers) await each.connect(broker.port);
    await send(1);
    await readAll();
    for (const each of subscribers) await each.connect(broker.port);
    await send(300);
    await broker.restart(how);
    await send(5);
    for (const each of subscribers) await each.done().then(() => each.connect(broker.port));
    await readAll();
  }
  for (const { got } of subscribers) {
    assert.deepEqual([...got.keys()].map(Number), [...Array(sent).keys()]);
  }
});
