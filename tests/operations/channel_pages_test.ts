/** Reading a channel's records over HTTP: the pages of operators, and the history of applications. */
import assert from "node:assert/strict";
import { left, subscribed } from "../support/clients.ts";
import { ask } from "../support/http.ts";
import { freePort } from "../support/ports.ts";
import { InProcessServer, rulesOf, SECOND } from "../support/server.ts";
import { WireClient } from "../support/wire.ts";

const COUNT = 20;
const CHANNELS = ["log", "state", "jobs"];
const falling = (from: number, to: number) =>
  Array.from({ length: from - to + 1 }, (_, n) => from - n);
const offsetsOf = (rows: { offset: number }[]) => rows.map(({ offset }) => offset);

Deno.test("the records of a channel", async (context) => {
  const http = { hostname: "127.0.0.1", port: freePort() };
  await using server = await InProcessServer.start({
    channels: "log: {type: append}\nstate: {type: latest}\njobs: {type: queue}",
    broker: `http: {listen: {tcp: {address: 127.0.0.1:${http.port}}}}`,
  });
  const session = { clientId: "desk", cleanStart: false, properties: { sessionExpiry: 3_600 } };
  const desk = await WireClient.connected(server.port, session);
  await subscribed(desk, "log/even/#");
  await left(desk);
  // Record n of each channel is stored in second n, and has the payload n.
  const began = server.now;
  for (let n = 1; n <= COUNT; n++) {
    server.time.passAtOnce(SECOND);
    await server.publish(
      ...CHANNELS.map((name) => [`${name}/${n % 2 ? "odd" : "even"}/${n}`, n] as const),
    );
  }
  const timeOf = (n: number) => new Date(began + n * SECOND).toISOString();
  const rule = rulesOf(context);

  for (const channel of CHANNELS) {
    const page = (query: string) => server.answer(`messages/channel?channel=${channel}&${query}`);

    await rule(
      `older and newer each lead through all matching records once (${channel})`,
      async () => {
        for (const filter of ["", `${channel}/odd/%23`]) {
          const all = falling(COUNT, 1).filter((n) => !filter || n % 2);
          let answer = await page(`limit=3&filter=${filter}`);
          assert.deepEqual([offsetsOf(answer.rows), answer.newer], [all.slice(0, 3), null]);
          const down = offsetsOf(answer.rows);
          while (answer.older !== null) {
            answer = await page(`limit=3&filter=${filter}&before=${answer.older}`);
            down.push(...offsetsOf(answer.rows));
          }
          const up = offsetsOf(answer.rows);
          while (answer.newer !== null) {
            answer = await page(`limit=3&filter=${filter}&from=${answer.newer}`);
            up.unshift(...offsetsOf(answer.rows));
          }
          assert.deepEqual([down, up], [all, all]);
        }
      },
    );

    await rule(
      `a jump finds the first matching record at or after an offset or a time (${channel})`,
      async () => {
        const around = await page("at=10&limit=5");
        assert.deepEqual([around.found, offsetsOf(around.rows)], [10, falling(12, 8)]);
        assert.equal((await page(`at=${timeOf(7)}`)).found, 7);
        assert.equal((await page(`at=${timeOf(7.5)}`)).found, 8);
        assert.equal((await page(`at=10&filter=${channel}/odd/%23`)).found, 11);
        assert.equal((await page("at=0")).found, 1);
        assert.equal((await page(`at=${timeOf(COUNT + 0.5)}`)).found, null);
      },
    );

    await rule(`older goes on right below the last row of a jump (${channel})`, async () => {
      for (const limit of [1, 3, 5, 10]) {
        const { rows, older } = await page(`at=10&limit=${limit}`);
        const rest = await page(`before=${older}`);
        const all = offsetsOf([...rows, ...rest.rows]);
        assert.deepEqual(all, falling(all[0], 1), `limit ${limit}`);
      }
    });

    await rule(`an offset gives one record, or 404 (${channel})`, async () => {
      const { rows } = await page("offset=5");
      assert.deepEqual(rows.map(({ payload, publisher }) => [payload, publisher]), [[
        "5",
        "device",
      ]]);
      const missing = await server.request(
        `messages/channel?channel=${channel}&offset=${COUNT + 1}`,
      );
      assert.equal(missing.status, 404);
    });
  }

  await rule(
    "the preview of a seek counts only the reader's own records, and moves nothing",
    async () => {
      const preview = async (to: number) => {
        const { position, repeated, skipped, exact } = await server.answer(
          `consumers/seek?channel=log&reader=mqtt:desk&to=${to}`,
        );
        return { position, repeated, skipped, exact };
      };
      const seek = (to: number) =>
        server.act("seek-reader", { channel: "log", reader: "mqtt:desk", to });
      assert.equal(await seek(10), 200);
      assert.deepEqual(await preview(4), { position: 10, repeated: 3, skipped: 0, exact: true });
      assert.deepEqual(await preview(14), { position: 10, repeated: 0, skipped: 2, exact: true });
      assert.deepEqual(await preview(-1), { position: 10, repeated: 0, skipped: 6, exact: true });
      assert.equal(await seek(COUNT + 2), 409);
    },
  );

  const history = async (query: string) =>
    (await fetch(`http://127.0.0.1:${http.port}/v1/channels/log/records?${query}`)).json();

  await rule(
    "an application follows next through a range, and later reads what is new",
    async () => {
      const range = await history(`from=${timeOf(3)}&to=9&filter=log/odd/%23`);
      assert.deepEqual([offsetsOf(range.records), range.more], [[3, 5, 7], false]);

      const read = [];
      let answer = { next: "0", more: true, records: [] };
      while (answer.more) {
        answer = await history(`from=${answer.next}&limit=7`);
        read.push(...offsetsOf(answer.records));
      }
      assert.deepEqual(read, falling(COUNT, 1).reverse());
      const posted = await fetch(`http://127.0.0.1:${http.port}/v1/topics/log/new`, {
        method: "POST",
        body: "new",
      });
      assert.equal((await posted.json()).offset, COUNT + 1);
      assert.deepEqual(offsetsOf((await history(`from=${answer.next}`)).records), [COUNT + 1]);
    },
  );

  await rule(
    "an application gets a topic's last value, and 409 for a cursor that does not fit",
    async () => {
      assert.equal((await ask(http, "/v1/topics/state/odd/3")).body, "3");
      assert.equal((await ask(http, "/v1/topics/log/even/4")).body, "4");
      assert.equal((await ask(http, "/v1/topics/state/none")).status, 404);
      assert.equal((await ask(http, "/v1/channels/log/records?from=5-12345678")).status, 409);
    },
  );
});

Deno.test("a seek moves only the named group, and only in a channel that it reads", async () => {
  await using server = await InProcessServer.start({
    channels: "a: {type: append}\nb: {type: append}",
  });
  const session = { clientId: "worker", cleanStart: false, properties: { sessionExpiry: 3_600 } };
  const worker = await WireClient.connected(server.port, session);
  await subscribed(worker, "$share/billing/a/#");
  await subscribed(worker, "$share/audit/a/#");
  await left(worker);
  await server.publish(...falling(5, 1).flatMap((n) => [["a/x", n], ["b/x", n]] as const));
  const seek = (channel: string, group: string, to: number) =>
    server.act("seek-reader", { channel, reader: `group:${group}`, to });
  const positionOf = async (name: string) =>
    (await server.answer(`consumers/seek?channel=a&reader=group:${name}/a/%23&to=0`)).position;

  assert.equal(await seek("a", "billing/a/#", 2), 200);
  assert.equal(await seek("a", "audit/a/#", 4), 200);
  assert.equal(await seek("a", "nobody/a/#", 5), 404);
  assert.equal(await seek("b", "billing/a/#", 5), 404);
  assert.deepEqual([await positionOf("billing"), await positionOf("audit")], [2, 4]);
});
