/** What an operator does with a channel's records and readers. It runs on each provider. */
import assert from "node:assert/strict";
import { fill, kept } from "../../bench/support/traffic.ts";
import { left, pinged, published, subscribed, takenAll } from "../support/clients.ts";
import { sleep, until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { by, type OperatedPlant } from "./plant.ts";

const offsetsOf = (rows: { offset: number }[]) => rows.map(({ offset }) => offset);
const texts = (packets: { payload: Uint8Array }[]) =>
  packets.map(({ payload }) => new TextDecoder().decode(payload)).join(" ");

/** @param restart ends the broker as hard as its provider allows, and starts it again */
export async function logSteps(
  t: Deno.TestContext,
  plant: OperatedPlant,
  restart: () => Promise<void>,
) {
  const records = (channel: string, query = "", status = 200) =>
    plant.read(`messages/channel?channel=${channel}&${query}`, by("historian"), status);
  const places = async (channel: string, query: string) => {
    const { rows, found, older, newer } = await records(channel, `limit=4&${query}`);
    return [offsetsOf(rows), found, older, newer];
  };
  const preview = async (reader: string, to: unknown) => {
    const query = new URLSearchParams({ channel: "readings", reader, to: String(to) });
    const { repeated, skipped, exact } = await plant.read(`consumers/seek?${query}`);
    return [repeated, skipped, exact];
  };
  const move = (reader: string, to: unknown, headers = {}) =>
    plant.act("seek-reader", { channel: "readings", reader, to }, headers);
  let time = "";
  {
    using device = await WireClient.connected(plant.port, { clientId: "gateway" });
    for (let n = 1; n <= 12; n++) {
      if (n === 7) {
        await sleep(5);
        time = new Date().toISOString();
        await sleep(5);
      }
      await published(device, `plant/${n % 3 ? "press" : "kiln"}/readings`, String(n));
      await published(device, `plant/${(5 * n) % 12}/state`, String(n));
      await published(device, `shop/${n % 3 ? "press" : "kiln"}/${n}`, String(n));
    }
  }

  await t.step("each type of channel shows its newest records, and jumps and turns", async () => {
    for (const channel of ["readings", "state", "welds"]) {
      for (
        const [query, ...expected] of [
          ["", [12, 11, 10, 9], undefined, 9, null],
          ["before=9", [8, 7, 6, 5], undefined, 5, 9],
          ["from=5", [8, 7, 6, 5], undefined, 5, 9],
          ["before=3", [2, 1], undefined, null, 3],
          [`at=${time}`, [9, 8, 7, 6], 7, 6, 10],
          ["at=0", [3, 2, 1], 1, null, 4],
          ["at=12", [12, 11, 10, 9], 12, 9, null],
          ["at=99999999999999999999", [12, 11, 10, 9], null, 9, null],
          ["at=2999-01-01T00:00:00Z", [12, 11, 10, 9], null, 9, null],
        ]
      ) assert.deepEqual(await places(channel, query as string), expected, `${channel} ${query}`);
    }
    assert.deepEqual(await places("readings", "filter=%2B/kiln/%23&at=7"), [
      [12, 9, 6, 3],
      9,
      null,
      null,
    ]);
    assert.deepEqual(offsetsOf((await records("welds", "filter=shop/kiln/%23")).rows), [
      12,
      9,
      6,
      3,
    ]);
    assert.deepEqual(offsetsOf((await records("state", "filter=plant/5/state")).rows), [1]);
    for (const query of ["at=noon", "filter=a%23", "at=1&before=2", "limit=101", "offset=0"]) {
      await records("readings", query, 400);
    }
    await records("readings", "offset=13", 404);
    await records("nothing", "", 404);
    await plant.read("messages/channel?channel=readings", by("ada"), 403);
    await plant.broker.line(/an operator looked at messages.*user=historian.*channel=readings/);
  });

  await t.step("one record has its properties, and the start of a huge payload", async () => {
    const properties = { contentType: "image/png", userProperties: [["a", "1"], ["a", "2"]] };
    const payload = new Uint8Array(300_000).fill(255);
    await fill(plant.port, 0, 1, () => "plant/camera/state", { payload, properties });
    const [listed] = (await records("state")).rows;
    assert.deepEqual([listed.bytes, atob(listed.payload).length], [300_000, 1_024]);
    const [whole] = (await records("state", "offset=13")).rows;
    assert.deepEqual(
      [whole.payload_cut, atob(whole.payload).length, whole.properties],
      [true, 256 * 1_024, { content_type: "image/png", user_properties: [["a", "1"], ["a", "2"]] }],
    );
  });

  await t.step("a session moves while it is connected, away, or not yet back", async () => {
    const reader = "mqtt:panel";
    const panel = await kept(plant.port, "panel");
    await subscribed(panel, "plant/kiln/readings");
    const sent = [];
    for (let i = 0; i < 4; i++) sent.push(await panel.expectPublish());
    await panel.puback(sent[0].packetId);
    await panel.puback(sent[2].packetId);
    await pinged(panel);
    // Of 3, 6, 9 and 12, the second and the last are in flight.
    assert.deepEqual(await preview(reader, 0), [4, 0, true]);
    assert.deepEqual(await preview(reader, time), [2, 1, true]);
    assert.deepEqual(await preview(reader, -1), [0, 2, true]);
    assert.deepEqual(await move(reader, time), [200, 1]);
    assert.equal(texts([await panel.expectPublish(), await panel.expectPublish()]), "9 12");
    await left(panel);
    assert.deepEqual(await move(reader, 4), [200, 1]);
    await restart();
    assert.deepEqual(await preview(reader, 10), [0, 2, true]);
    assert.deepEqual(await move(reader, 10), [200, 1]);
    await restart();
    using back = await kept(plant.port, "panel");
    assert.equal(texts(await takenAll(back, 1)), "12");
    await pinged(back);
  });

  await t.step("a group has one lag, lists its members and moves for good", async () => {
    const [reader, filter] = ["group:billing/plant/#", "$share/billing/plant/#"];
    const properties = { sessionExpiry: 600, receiveMaximum: 1 };
    using hung = await WireClient.connected(plant.port, { clientId: "hung", properties });
    await subscribed(hung, filter);
    await hung.expectPublish(undefined, "1");
    const quick = await kept(plant.port, "quick");
    await subscribed(quick, filter, 2);
    await takenAll(quick, 11);
    await left(quick);
    await plant.act("forget-session", { client_id: "panel" });
    await until("one lag", async () =>
      String([
        await plant.column("overview/groups?filter=readings", "lag_records"),
        await plant.column("consumers/list?filter=billing+readings", "behind"),
        await plant.column("overview/channels?filter=readings", "behind"),
      ]) === "1,1,1");
    assert.deepEqual((await plant.read("sessions/members?group=billing/plant/%23")).rows, [
      { client_id: "hung", user: "", connected: true, qos: 1, unacknowledged: 1 },
      { client_id: "quick", user: "", connected: false, qos: 2, unacknowledged: 0 },
    ]);
    assert.deepEqual(await preview(reader, 11), [2, 1, true]);
    assert.deepEqual(await move(reader, 11), [200, 1]);
    await restart();
    using back = await kept(plant.port, "quick");
    assert.equal(texts(await takenAll(back, 2)), "11 12");
  });

  await t.step("a move needs its scope and a stored place, and is logged", async () => {
    const reader = "group:billing/plant/#";
    assert.deepEqual(await move(reader, 0, by("porter")), [403]);
    assert.deepEqual(await move(reader, "noon"), [400, 0]);
    assert.deepEqual(await move("bridge:up", 0), [400, 0]);
    assert.deepEqual(await move("mqtt:quick", 0), [404, 0]);
    assert.deepEqual(await move("group:$start", 0), [404, 0]);
    assert.deepEqual(await move(reader, 14), [409, 0]);
    await plant.broker.line(/an operator acted.*user=ada.*seek-reader.*status=409.*to=14/);
    await plant.act("forget-session", { client_id: "hung" });
    await plant.act("forget-session", { client_id: "quick" });
    await plant.passReader("late");
    const late = { channel: "alarms", reader: "mqtt:late" };
    assert.deepEqual(await plant.act("seek-reader", { ...late, to: 1 }), [409, 0]);
    assert.deepEqual(await plant.act("seek-reader", { ...late, to: 0 }), [200, 1]);
    const { floor, found } = await records("alarms", "at=1");
    assert.ok(floor > 1 && found >= floor);
  });

  await t.step("after a restart, Topics has old topics and those of jobs", async () => {
    await fill(plant.port, 0, 700, (n) => `plant/m${n}/readings`);
    await restart();
    await until("the topics", async () => !(await plant.read("topics")).loading);
    const { matched, overflowed } = await plant.read("topics?filter=plant/%2B/readings");
    assert.deepEqual([matched, overflowed], [702, false]);
    assert.deepEqual(await plant.column("topics?filter=plant/kiln/readings", "payload"), ["12"]);
    assert.equal((await plant.read("topics?filter=shop/%23")).matched, 12);
  });

  await t.step("values are found behind one that has changed thousands of times", async () => {
    await fill(plant.port, 0, 2_100, () => "plant/camera/state");
    assert.deepEqual(await places("state", ""), [[2_113, 12, 11, 10], undefined, 10, null]);
  });

  await t.step("a deleted dead letter is not among the records", async () => {
    await plant.act("purge-jobs", { queue: "welds", all: true });
    await plant.failJobs(3);
    await plant.act("purge-dead-letters", { queue: "welds", id: 2 });
    assert.deepEqual(offsetsOf((await records("welds__dlq")).rows), [3, 1]);
    await records("welds__dlq", "offset=2", 404);
  });
}
