/** What the page's lists count as "Records behind". */
import assert from "node:assert/strict";
import { StorageFailure } from "../../src/storage/contract.ts";
import { ScriptedPeer } from "../bridge/peers.ts";
import { left, subscribed } from "../support/clients.ts";
import { InProcessServer, rulesOf, SECOND, type Sent } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

Deno.test("a reader is behind only by its own records", async (test) => {
  using peer = new ScriptedPeer();
  peer.open = false;
  const topics = [{ direction: "out", filter: "log/b", topic: "b" }];
  const up = { peer: `tcp://127.0.0.1:${peer.port}`, client_id: "up", topics };
  await using server = await InProcessServer.start({
    channels: "log: {type: append}",
    more: `bridges: ${JSON.stringify({ up })}`,
  });
  const session = async (clientId: string, filter: string) => {
    const properties = { sessionExpiry: 600, receiveMaximum: 1 };
    const client = await WireClient.connected(server.port, {
      clientId,
      cleanStart: false,
      properties,
    });
    await subscribed(client, filter);
    return client;
  };
  const send = (topic: string, length: number) =>
    server.publish(...Array.from({ length }, (): Sent => [topic, "x"]));
  const shown = async (route: string) =>
    (await server.answer(route)).rows.map((row) =>
      `${row.client_id ?? row.reader ?? row.group} ${row.at_most ? "<=" : ""}${
        row.behind ?? row.lag_records
      }`
    );
  const ofFirst = async () => (await shown("sessions/list?filter=first"))[0];
  const store = () => server.broker.providers.get("store")!.append("log");
  const absent = { first: "log/a", second: "log/b", busy: "log/c", member: "$share/g/log/b" };
  for (const [name, filter] of Object.entries(absent)) await left(await session(name, filter));
  using stalled = await session("stalled", "log/b");
  await send("log/a", 1);
  await send("log/b", 3);
  for (let round = 0; round < 11; round++) await send("log/c", 100);
  await stalled.expectPublish("log/b");
  const rule = rulesOf(test);
  const clients = ["busy <=1100", "stalled 3", "second 3", "first 1", "member 0"];

  await rule("clients are sorted by it, and counting stops beyond 1,000", async () => {
    assert.deepEqual(await shown("sessions/list?sort=-behind"), clients);
  });

  await rule("the list says how many clients are offline", async () => {
    const { total, offline } = await server.answer("sessions/list?page_size=1");
    assert.deepEqual([total, offline], [5, 4]);
  });

  await rule("others' records make no client slow", async () => {
    assert.deepEqual(await shown("sessions/list?filter=slow"), []);
    assert.deepEqual(await server.problems("slow"), []);
  });

  await rule("readers and groups have the same figures, also after a restart", async () => {
    for (const restarts of [false, true]) {
      if (restarts) await server.restart();
      assert.deepEqual(await shown("overview/groups"), ["g 3"]);
      assert.deepEqual(await shown("consumers/list"), [
        "mqtt:busy <=1100",
        "bridge:up log/b b 3",
        "group:g/log/b 3",
        "mqtt:second 3",
        "mqtt:stalled 3",
        "mqtt:first 1",
      ]);
    }
  });

  await rule(
    "a list answers with upper limits while storage fails or hangs, and keeps what it has counted",
    async () => {
      const { readMatching } = store();
      await send("log/c", 5);
      store().readMatching = () => Promise.reject(new StorageFailure("failed", "a test"));
      assert.equal(await ofFirst(), "first <=6");

      const [asked, answers] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      store().readMatching = async (...args) => {
        if (args[1][0] === "log/a") asked.resolve();
        await answers.promise;
        return await readMatching.apply(store(), args);
      };
      const waiting = ofFirst();
      await asked.promise;
      await server.time.pass(SECOND);
      assert.deepEqual([await waiting, await ofFirst()], ["first <=6", "first <=6"]);
      answers.resolve();
      await until("the count", async () => await ofFirst() === "first 1");
    },
  );

  await rule("it follows new records, moves and deletions", async () => {
    await send("log/a", 2);
    assert.equal(await ofFirst(), "first 3");
    for (const [to, behind] of [["2", 2], ["1", 3]]) {
      assert.equal(
        await server.act("seek-reader", { channel: "log", reader: "mqtt:first", to }),
        200,
      );
      assert.equal(await ofFirst(), `first ${behind}`);
    }
    await server.answer("data?topic=log/a", "DELETE");
    assert.equal(await ofFirst(), "first 0");
  });
});
