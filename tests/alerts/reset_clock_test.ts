/** Devices whose clocks restart in the year 2000, on a broker's clock that the test moves. */
import assert from "node:assert/strict";
import { headersOf } from "../../src/broker/peers/relays.ts";
import { retainedText } from "../../src/storage/notes/rows.ts";
import { published } from "../support/clients.ts";
import { HOUR, InProcessServer, MINUTE, SECOND } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { said } from "./sparkplug_site.ts";
import { GREETING } from "../bridge/greeting.ts";

const Y2K = Date.UTC(2000, 0);
const IN_2018 = Date.UTC(2018, 5);

const INGEST = `routes:
- {filter: t/+, table: t, columns: {ts: TIMESTAMP, temp: REAL}}
- {filter: spBv1.0/#, table: edge, payload: sparkplug,
   columns: {timestamp: TIMESTAMP, temp: {type: REAL, from: metrics.T}}}`;

const HOT = { table: "t", value: "temp", above: 80 };

const withRules = (rules: object) => ({ more: `alerts: ${JSON.stringify({ rules })}` });

function serverWith(rules: object = { hot: HOT }): Promise<InProcessServer> {
  const channels = 'told: {type: append, filter: "$SYS/alerts/#"}';
  return InProcessServer.start({ channels, ingest: INGEST, ...withRules(rules) });
}

/** `origin` is the time at which a gateway received the reading. */
type Reading = readonly [ts: number, temp: number, way?: { retain?: true; origin?: number }];

/** Sends the readings of one device on one connection, a second apart. */
async function send(server: InProcessServer, sender: "device" | "bridge", ...readings: Reading[]) {
  const userProperties = sender === "bridge" ? GREETING : [];
  const connect = { clientId: sender, properties: { userProperties } };
  using client = await WireClient.connected(server.port, connect);
  for (const [ts, temp, { retain, origin } = {}] of readings) {
    server.time.passAtOnce(SECOND);
    const payload = JSON.stringify({ ts, temp });
    const relay = { id: crypto.randomUUID(), qos: 1, trail: "north", receivedMs: origin };
    const userProperties = origin ? headersOf(relay, retainedText("t/a", payload)) : [];
    await published(client, "t/a", payload, { retain, properties: { userProperties } });
  }
}

/** Restarts the broker, and waits until its rules have read the table. */
async function restart(server: InProcessServer, how: "stop" | "kill" = "stop") {
  const { directory, database } = server.place;
  const copy = `${directory}/${crypto.randomUUID()}`;
  // A copy of the running database lacks what a stop writes, as the file does after a kill.
  if (how === "kill") server.sql(`VACUUM INTO '${copy}'`);
  await server.stop();
  if (how === "kill") Deno.copyFileSync(copy, database);
  await server.start();
}

/** Stops the broker, and returns the messages of its alerts. */
async function told(server: InProcessServer): Promise<string> {
  await server.stop();
  return server.payloads("told").map((text) => JSON.parse(text))
    .map(({ state, value }) => `${state} ${value}`).join(", ");
}

for (const sender of ["device", "bridge"] as const) {
  for (const between of [undefined, sender === "device" ? "kill" : "stop"] as const) {
    const name = `from a ${sender}, with ${between ? `a ${between}` : "nothing"} between them`;
    Deno.test(`K1 each reading of a clock that restarts in 2000 counts at once: ${name}`, async () => {
      await using server = await serverWith();
      const { now } = server;
      const readings: Reading[] = [
        [now - HOUR, 20],
        [Y2K + 10 * MINUTE, 91],
        // Stored readings of the former clock end no alert, and nor does its last one again.
        [now - 2 * HOUR, 1],
        [now - HOUR, 20],
        [Y2K + 5 * HOUR, 21],
        // This one is late by the unset clock, and the next follows a second restart.
        [Y2K + 4 * HOUR, 99],
        [Y2K + 5 * SECOND, 92],
        // The clock is set, and is a little behind.
        [now - 10 * SECOND, 22],
        [Y2K + 5 * SECOND, 93],
      ];
      for (const reading of readings) {
        await send(server, sender, reading);
        if (between) await restart(server, between);
      }
      assert.equal(await told(server), "firing 91, resolved 21, firing 92, resolved 22, firing 93");
    });
  }
}

Deno.test("K1 a second restart counts after more readings in 2000 than a start reads", async () => {
  await using server = await serverWith();
  const unset = Array.from({ length: 130 }, (_, n): Reading => [Y2K + HOUR + n * SECOND, 20]);
  await send(server, "device", [server.now, 20], ...unset);
  await restart(server, "kill");
  await send(server, "device", [Y2K + MINUTE, 91]);
  assert.equal(await told(server), "firing 91");
});

Deno.test("K1 a time from 2020 on, or within a year of the last, is no unset clock", async () => {
  await using server = await serverWith();
  await send(server, "device", [server.now, 20], [Date.UTC(2020, 0), 91]);
  await server.publish(["t/b", { ts: IN_2018, temp: 20 }]);
  await server.publish(["t/b", { ts: Date.UTC(2017, 6), temp: 92 }]);
  await server.publish(["t/b", { ts: Date.UTC(2017, 4), temp: 93 }]);
  assert.equal(await told(server), "firing 93");
});

Deno.test("K1 a backlog with a restart of the clock is judged in the order of the gateway", async () => {
  await using server = await serverWith();
  const at = (minutes: number) => server.now - HOUR + minutes * MINUTE;
  const backlog: Reading[] = [
    [at(0), 20, { origin: at(0) }],
    [Y2K, 91, { origin: at(10) }],
    [at(20), 21, { origin: at(20) }],
  ];
  await send(server, "bridge", ...backlog, ...backlog);
  // A reading of the set clock that was overtaken by one of the unset clock ends no alert.
  const [earlier, later] = [at(30), at(30) + SECOND];
  await send(server, "bridge", [Y2K, 92, { origin: later }], [earlier, 22, { origin: earlier }]);
  assert.equal(await told(server), "firing 91, resolved 21, firing 92");
});

Deno.test("K1 a reading of the set clock counts however far that clock is behind", async () => {
  await using server = await serverWith();
  const { now } = server;
  await send(server, "device", [now - HOUR, 20], [Y2K, 21], [now - 30 * MINUTE, 91]);
  await send(server, "device", [Y2K, 92], [now - 20 * MINUTE, 22]);
  assert.equal(await told(server), "firing 91, resolved 22");
});

Deno.test("K1 a bridge's retained reading of the set clock counts, unless it was overtaken", async () => {
  await using server = await serverWith();
  const local = server.now - 5 * HOUR;
  await send(server, "bridge", [local, 20], [Y2K, 21]);
  await send(server, "bridge", [local + MINUTE, 91, { retain: true }], [Y2K, 92]);
  await send(server, "bridge", [local + 2 * MINUTE, 22, { retain: true }]);
  const origin = server.now;
  await send(server, "bridge", [Y2K, 93, { origin }]);
  await send(server, "bridge", [local + 3 * MINUTE, 23, { retain: true, origin: origin - 1 }]);
  assert.equal(await told(server), "firing 91, resolved 22, firing 93");
});

for (const between of [undefined, "kill"] as const) {
  Deno.test(`K1 a clock that has run unset may be set to before its last time${between ? ", after a kill" : ""}`, async () => {
    await using server = await serverWith();
    const { now } = server;
    await send(server, "device", [now, 20], [Y2K, 21]);
    server.time.passAtOnce(MINUTE);
    await send(server, "device", [Y2K + MINUTE, 22]);
    if (between) await restart(server, between);
    await send(server, "device", [now - HOUR, 91]);
    if (between) await restart(server, between);
    assert.equal(await told(server), "firing 91");
  });
}

Deno.test("K1 an unset clock is confirmed by one time again, but not by an upload", async () => {
  for (
    const [offsets, expected] of [
      [[0, 0], "firing 91"],
      [[0, MINUTE, 2 * MINUTE], ""],
      [[0, MINUTE, MINUTE + SECOND], "firing 91"],
    ]
  ) {
    await using server = await serverWith();
    const unset = offsets.map((ms): Reading => [Y2K + ms, 20]);
    await send(server, "device", [server.now, 20], ...unset, [server.now - HOUR, 91]);
    assert.equal(await told(server), expected, `${offsets}`);
  }
});

for (
  const [kind, gapMs, stepMs] of [["runs fast", MINUTE, 69 * SECOND], ["is read at 5 Hz", 200, 200]]
) {
  Deno.test(`K1 an unset clock is confirmed if it ${kind}`, async () => {
    await using server = await serverWith();
    const times = [server.now, Y2K, Y2K + stepMs, Y2K + 2 * stepMs];
    for (const ts of times) {
      server.time.passAtOnce(gapMs);
      await server.publish(["t/a", { ts, temp: 20 }]);
    }
    await send(server, "device", [server.now - HOUR, 91]);
    assert.equal(await told(server), "firing 91");
  });
}

Deno.test("K1 old data that a bridge resends as retained changes no alert, also after a start", async () => {
  for (const [current, old] of [[20, 91], [91, 20]]) {
    for (const isReset of [false, true]) {
      await using server = await serverWith();
      await send(server, "device", [server.now, 20], [isReset ? Y2K : server.now + 1, current]);
      const resent: Reading = [IN_2018, old, { retain: true }];
      await send(server, "bridge", resent, resent);
      // A changed rule judges the stored rows.
      server.configure(withRules({ hot: { ...HOT, above: 81 } }));
      await restart(server, "kill");
      assert.equal(await told(server), current === 91 ? "firing 91" : "");
    }
  }
});

Deno.test("K1 a retained reading counts if it is not the one that a bridge sends on connecting", async () => {
  await using server = await serverWith();
  await send(server, "bridge", [server.now, 20, { retain: true }], [Y2K, 91, { retain: true }]);
  await send(server, "device", [server.now, 21], [Y2K, 92, { retain: true }]);
  assert.equal(await told(server), "firing 91, resolved 21, firing 92");
});

Deno.test("K1 a new rule finds the one reading in 2000 among the stored rows", async () => {
  await using server = await serverWith({ other: { ...HOT, above: 200 } });
  await send(server, "device", [server.now, 20], [Y2K, 91]);
  server.configure(withRules({ hot: HOT }));
  await restart(server);
  assert.equal(await told(server), "firing 91");
});

Deno.test("K1 historical values of long ago are no unset clock, but a node's live ones are", async () => {
  await using server = await serverWith({ hot: { ...HOT, table: "edge" } });
  await server.publish(said("DDATA", "n/d", 20, server.now), said("DDATA", "n/d", 99, IN_2018, 1));
  await server.publish(said("DDATA", "n/d", 91, Y2K), said("DDATA", "n/d", 1, IN_2018, 1));
  await server.publish(said("DDATA", "n/d", 21, Y2K + SECOND, 1));
  assert.equal(await told(server), "firing 91, resolved 21");
});

Deno.test("a bridge's one reading in 2000 ends a silence, unless it is resent or repeated", async () => {
  await using server = await serverWith({ quiet: { table: "t", value: "temp", silent_for: "1m" } });
  const passUntilTold = (count: number) =>
    until(`${count} messages of alerts`, async () => {
      await server.time.pass(20 * SECOND);
      return server.payloads("told").length >= count;
    });
  await send(server, "bridge", [server.now, 20]);
  await passUntilTold(1);
  await send(server, "bridge", [IN_2018, 1, { retain: true }]);
  await restart(server, "kill");
  await send(server, "bridge", [Y2K + 10 * MINUTE, 21]);
  await passUntilTold(3);
  await restart(server, "kill");
  await send(server, "bridge", [Y2K + 10 * MINUTE, 21], [Y2K + MINUTE, 22]);
  assert.equal(await told(server), "firing 20, resolved 21, firing 21, resolved 22");
});

for (const between of [undefined, "kill"] as const) {
  Deno.test(`K22 a backlog from 2000 ends no alert for a minute${between ? ", across kills" : ""}`, async () => {
    await using server = await serverWith();
    const backlog = [92, 1, 2].map((temp, i): Reading => [Y2K + i * 10 * MINUTE, temp]);
    for (const reading of [[server.now - HOUR, 20], [server.now, 91], ...backlog]) {
      await send(server, "device", reading);
      if (between) await restart(server, between);
    }
    await server.reload(withRules({ hot: { ...HOT, above: 81 } }));
    await restart(server);
    server.time.passAtOnce(MINUTE);
    await send(server, "device", [Y2K + SECOND, 21]);
    assert.equal(await told(server), "firing 91, resolved 21");
  });
}

Deno.test("K22 that minute counts by a gateway's times, also after a start", async () => {
  await using server = await serverWith();
  const origin = server.now - HOUR;
  await send(server, "bridge", [origin, 91, { origin }], [Y2K, 1, { origin: origin + SECOND }]);
  await send(server, "bridge", [Y2K + SECOND, 21, { origin: origin + 10 * MINUTE }]);
  server.configure(withRules({ hot: { ...HOT, above: 81 } }));
  await restart(server);
  assert.equal(await told(server), "firing 91, resolved 21");
});
