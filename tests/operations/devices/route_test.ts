/** The route `devices` of a running broker. */
import assert from "node:assert/strict";
import { cheapHash } from "../../auth/cheap_hash.ts";
import { fields, sparkplug } from "../../ingest/sparkplug.ts";
import { HOUR, InProcessServer, MINUTE, rulesOf, SECOND, type Sent } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";

const loaded = (server: InProcessServer, query = "") =>
  until("the devices", async () => {
    // A long list is kept for a while, by the clock of the broker.
    server.time.passAtOnce(1);
    const answer = await server.answer(`devices?${query}`);
    return !answer.loading && answer;
  });

/** Returns each line as its name, its state and its main values. */
async function lines(server: InProcessServer, query = ""): Promise<string[]> {
  return (await loaded(server, query)).rows.map(({ name, state, values }) =>
    [
      name,
      state,
      ...values.filter(({ main }) => main)
        .map(({ name, value, unit, label }) => `${name}=${label ?? value}${unit ?? ""}`),
    ].join(" ")
  );
}

Deno.test("without a table, a line has the last messages of its topics", async (test) => {
  const rule = rulesOf(test);
  await using server = await InProcessServer.start({
    more: `values:
  - {topic: shellies/+/relay/0/energy, name: Energy, unit: kWh, scale: 1/60000}
  - {topic: zigbee2mqtt/+, field: contact, labels: {true: closed, false: open}}
devices:
  - {id: tele/pump, name: Pond pump}
  - {id: test, hidden: true}
  - {name: Boiler, topics: [ems/#]}
  - {name: Barn, topics: [barn/#]}\n`,
  });
  await server.publish(
    ["zigbee2mqtt/sink", { battery: 95, linkquality: 80, water_leak: true }],
    ["zigbee2mqtt/mailbox", { battery: 9, contact: false }],
    ["zigbee2mqtt/lamp/set", { state: "ON" }],
    ["shellies/plug/online", "true"],
    ["shellies/plug/relay/0/energy", "120000"],
    ["tele/pump/SENSOR", { Time: "2027-01-01T00:00:00", ENERGY: { Total: 8, Power: 79 } }],
    ["tele/pump/LWT", "Offline"],
    ["ems/flow", { temp: 47 }],
    ["ems/return", { pressure: "1.5" }],
    ["test/a", "1"],
    ["cell", { battery: 3.6, level: 2 }],
  );

  await rule("the worst come first, with their main values in their units", async () => {
    assert.deepEqual(await lines(server), [
      "Pond pump offline Power=79",
      "sink ok water_leak=true",
      "mailbox ok contact=open",
      "Barn unknown",
      "Boiler ok temp=47 pressure=1.5",
      "cell ok level=2",
      "plug ok Energy=2kWh",
    ]);
    const [pump, sink] = (await loaded(server)).rows;
    assert.ok(Math.abs(Date.parse(pump.dead_since) - server.now) < 2 * SECOND, pump.dead_since);
    assert.deepEqual([sink.dead_since, sink.values[0].hazard], [null, true]);
  });

  await rule("the list is paged, searched and narrowed", async () => {
    const names = async (query: string) => (await loaded(server, query)).rows.map((it) => it.name);
    assert.deepEqual(await names("limit=2&page=2"), ["mailbox", "Barn"]);
    assert.deepEqual(await names("filter=ZIGBEE+si"), ["sink"]);
    assert.deepEqual(await names("only=dead"), ["Pond pump"]);
    assert.deepEqual(await names("only=low_battery"), ["mailbox"]);
    assert.deepEqual(await names("only=hidden"), ["test"]);
    assert.deepEqual(await names("id=test"), ["test"]);
    const { total, counts } = await loaded(server, "limit=1000");
    assert.deepEqual(
      { total, ...counts },
      { ...{ total: 7, reporting: 5, firing: 0, dead: 1, hazard: 1, low_battery: 1, hidden: 1 } },
    );
    for (const query of ["limit=1001", "only=toString"]) {
      assert.equal((await server.request(`devices?${query}`)).status, 400);
    }
  });

  await rule("a message shows no silence, and a later one outlives a Will", async () => {
    server.time.passAtOnce(48 * HOUR);
    await server.publish(["tele/pump/SENSOR", { ENERGY: { Power: 80 } }]);
    assert.deepEqual(await lines(server, "only=dead"), []);
  });

  await rule("a cleared topic is no device", async () => {
    await server.publish(["cell", "", { retain: true }]);
    assert.deepEqual(await lines(server, "filter=cell"), []);
  });
});

const TABLES = {
  ingest: `routes:
- {filter: cold/+, table: cold, columns: {temp: REAL, battery: REAL}}
- {filter: doors/+, table: doors}
- filter: radio
  table: radio
  columns: {id: INTEGER, temp: REAL}
  rollups: [{table: radio_hourly, every: 1h, by: [id], values: [temp]}]`,
  alerts: `rules:
  warm: {table: cold, value: temp, above: -12}
  hot: {table: radio, value: temp, by: id, above: 30}`,
  more: "values: [{topic: cold/+, field: temp, unit: °C, plausible: [-60, 60]}]\n",
};

Deno.test("with a table, a line has the last rows", async (test) => {
  const rule = rulesOf(test);
  await using server = new InProcessServer(TABLES);
  const scopes = {
    cold: "/v1/operations/ingest/cold",
    tree: "/v1/operations/topics",
    none: "/metrics",
  };
  for (const [name, scope] of Object.entries(scopes)) {
    const line = `${name}:${cheapHash("secret")}:${scope}\n`;
    Deno.writeTextFileSync(`${server.place.directory}/operators`, line, { append: true });
  }
  await server.start();
  await server.rulesHaveRead();
  await server.publish(["cold/attic", { battery: 4 }]);
  for (let i = 0; i < 12; i++) {
    server.time.passAtOnce(5 * MINUTE);
    await server.publish(
      ["cold/attic", { temp: -20 }],
      ["cold/freezer", { temp: -18 }],
      ["doors/front", { contact: i % 2 === 1 }],
      ["radio", { id: 7, temp: 20 }],
      ["radio", { id: 8, temp: 21 }],
    );
  }
  server.time.passAtOnce(3 * HOUR);
  await server.publish(["cold/freezer", { temp: -8 }], ["radio", { id: 8, temp: 35 }]);
  const expected = [
    "freezer firing temp=-8°C",
    "radio/8 firing temp=35",
    "attic silent temp=-20°C",
    "radio/7 silent temp=20",
    "front ok contact=true",
  ];
  const isListed = () =>
    until("the alerts", async () => `${await lines(server)}` === `${expected}`);

  await rule("rows show silence, and a table's by splits a topic", async () => {
    await isListed();
    assert.deepEqual(await lines(server, "only=low_battery"), [expected[2]]);
  });

  await rule("the devices are there after a restart", async () => {
    await server.restart();
    await isListed();
  });

  await rule(
    "a saved value has its last day, which ends where its device fell silent",
    async () => {
      const { rows } = await loaded(server, "day=true");
      const [freezer, radio, attic, , door] = rows.map(({ values }) => values[0].day);
      assert.deepEqual([freezer.length, freezer[0], freezer[20], freezer[23]], [24, null, -18, -8]);
      assert.deepEqual([radio[20], radio[23], attic[20], attic[23]], [21, 35, -20, null]);
      assert.deepEqual([door[19], door[23]], [0, 1]);
    },
  );

  await rule("a login sees only what it can fetch elsewhere", async () => {
    await server.publish(["long", { secret: 1, pad: "x".repeat(2_000) }]);
    const seenBy = async (name: string) =>
      JSON.parse((await server.request("devices", "GET", name)).body).rows;
    const brief = ({ name, state }) => `${name} ${state}`;
    assert.deepEqual(await seenBy("none"), []);
    assert.deepEqual((await seenBy("cold")).map(brief), ["freezer firing", "attic silent"]);
    const ofTree = await seenBy("tree");
    assert.ok(ofTree.every(({ state }) => state === "ok"));
    assert.deepEqual(ofTree.find(({ name }) => name === "long").values, []);
    assert.deepEqual(await lines(server, "id=long"), ["long ok secret=1"]);
  });

  await rule("an implausible value is not shown as a reading", async () => {
    await server.publish(["cold/attic", { temp: -127 }]);
    assert.deepEqual(await lines(server, "id=cold/attic"), ["attic ok temp=invalid"]);
  });

  await rule("a device whose route is gone goes on with its messages", async () => {
    server.configure({ ingest: TABLES.ingest.replace("doors/+", "doors/back") });
    await server.restart(MINUTE);
    await server.publish(["doors/front", { contact: false }]);
    assert.deepEqual(await lines(server, "id=doors/front"), ["front ok contact=false"]);
  });

  await rule("a deleted device is gone", async () => {
    await server.answer("data?topic=cold/attic", "DELETE");
    assert.deepEqual(await lines(server, "filter=attic"), []);
  });
});

Deno.test("old and rare readings count as they do in a table", async (test) => {
  const rule = rulesOf(test);
  await using server = await InProcessServer.start({
    ingest: "routes: [{filter: z/#, table: z, columns: {last_seen: TIMESTAMP, temp: REAL}}]",
  });
  const dated = (
    name: string,
    temp: number,
    last_seen = server.now,
  ): Sent => [`z/${name}`, { temp, last_seen }];
  const times = (count: number, make: (i: number) => Sent) =>
    Array.from({ length: count }, (_, i) => make(i));
  const isListed = async (name: string, line: string) => {
    assert.deepEqual(await lines(server, `id=z/${name}`), [`${name} ${line}`]);
    await server.restart();
    assert.deepEqual(await lines(server, `id=z/${name}`), [`${name} ${line}`]);
  };

  await rule("a repeated reading with its old time ends no silence", async () => {
    let last;
    for (let i = 0; i < 8; i++) {
      server.time.passAtOnce(5 * MINUTE);
      await server.publish(last = dated("dead", i));
    }
    await loaded(server);
    server.time.passAtOnce(48 * HOUR);
    await server.publish(last);
    await isListed("dead", "silent temp=7");
  });

  await rule("a backlog does not replace a newer reading", async () => {
    await server.publish(
      dated("late", 4),
      ...times(30, (i) => dated("late", 9, server.now - HOUR + i)),
    );
    await isListed("late", "ok temp=4");
  });

  await rule("a device that has lost its clock goes on", async () => {
    await server.publish(dated("lost", -18));
    await loaded(server);
    await server.publish(dated("lost", 15, Date.UTC(2000, 0)));
    await isListed("lost", "ok temp=15");
  });

  await rule("a value stays although later rows lack it", async () => {
    await server.publish(
      ["z/sink", { water_leak: true }],
      ...times(54, (linkquality) => ["z/sink", { linkquality }]),
    );
    await isListed("sink", "ok water_leak=true");
  });
});

Deno.test("a device that shares its topic is listed however long ago it was heard", async () => {
  await using server = await InProcessServer.start(TABLES);
  await server.publish(["radio", { id: 1, temp: 5 }]);
  await server.restart(20 * 24 * HOUR);
  await server.publish(["radio", { id: 2, temp: 6 }]);
  assert.deepEqual(await lines(server), ["radio/1 silent temp=5", "radio/2 ok temp=6"]);
});

Deno.test("the list does not end the wait that spares an SD card", async () => {
  await using server = await InProcessServer.start({
    ingest: "routes: [{filter: cold/+, table: cold, columns: {temp: REAL}, " +
      "qos0_commit_interval: 1m}]",
  });
  await server.publish(["cold/a", { temp: 1 }]);
  await server.time.pass(10 * SECOND);
  using client = await WireClient.connected(server.port);
  await client.publish({ topic: "cold/a", payload: '{"temp":2}', qos: 0 });
  await until("the message", async () => /temp=2$/.test((await lines(server, "day=true"))[0]));
  assert.equal(server.sql("SELECT * FROM cold").length, 1);
  await server.time.pass(MINUTE);
  await until("the row", () => server.sql("SELECT * FROM cold").length === 2);
});

Deno.test("the order of the messages does not choose the main values", async () => {
  await using server = await InProcessServer.start();
  const names = ["pvPower", "homePower", "chargePower"];
  await server.publish(...names.map((name): Sent => [`a/${name}`, "1"]));
  await server.publish(...names.toReversed().map((name): Sent => [`b/${name}`, "1"]));
  const [a, b] = await lines(server);
  assert.equal(b, a.replace("a", "b"));
});

Deno.test("only a detector's own key is a hazard", async () => {
  await using server = await InProcessServer.start();
  await server.publish(
    ["a", { no_leak: true, has_gas: true, capabilities: { gas: true }, smoke: false }],
    ["b/valve/gas", "true"],
    ["c", { gas: true }],
    ["d/sensor/flood", "true"],
  );
  const { rows, counts } = await loaded(server);
  assert.deepEqual([counts.hazard, ...rows.map(({ name }) => name)], [2, "c", "d", "a", "b"]);
});

Deno.test("a battery is a level in percent, or a flag", async () => {
  await using server = await InProcessServer.start();
  await server.publish(
    ["agv/state", { batteryState: { batteryCharge: 5 } }],
    ["lora", { externalPowerSource: true, batteryLevel: 0 }],
    ["radio", { battery_ok: 0 }],
    ["N/c0619ab12345/Battery/State", { value: 1 }],
    ["N/c0619ab12345/Battery/Soc", { value: 85 }],
  );
  assert.deepEqual(
    (await loaded(server)).rows.map((
      { name, battery, low_battery },
    ) => [name, battery, low_battery]),
    [["agv", 5, true], ["radio", null, true], ["c0619ab12345", 85, false], ["lora", null, false]],
  );
});

for (const isSaved of [false, true]) {
  Deno.test(`Sparkplug names its own devices, ${isSaved ? "with" : "without"} a table`, async () => {
    await using server = await InProcessServer.start(
      isSaved ? { ingest: "routes: [{filter: spBv1.0/#, table: plant, payload: sparkplug}]" } : {},
    );
    const send = async (...all: [string, Uint8Array][]) => {
      server.time.passAtOnce(SECOND);
      await server.publish(...all.map(([end, bytes]): Sent => [`spBv1.0/g/${end}`, bytes]));
    };
    const birth = (bdSeq: number) => sparkplug(server.now, { name: "bdSeq", int: bdSeq });
    const death = (bdSeq: number) => fields({ 2: fields({ 1: "bdSeq", 4: 8, 11: bdSeq }) });
    const born = () => sparkplug(server.now, { name: "Temp", alias: 1, int: 20 });
    await send(["NBIRTH/east", birth(0)], ["NBIRTH/west", birth(0)], ["NBIRTH/west", birth(1)]);
    await send(
      ["DBIRTH/east/oven", born()],
      ["DBIRTH/west/kiln", born()],
      ["DBIRTH/west/saw", born()],
    );
    await send(
      ["DDATA/west/kiln", sparkplug(server.now, { alias: 1, int: 21 })],
      ["NCMD/north", born()],
    );
    await send(
      ["NDEATH/east", death(0)],
      ["NDEATH/west", death(0)],
      ["DDEATH/west/saw", sparkplug(server.now + SECOND)],
    );
    server.time.passAtOnce(48 * HOUR);
    assert.deepEqual(await lines(server), [
      "east offline",
      "oven offline Temp=20",
      "saw offline Temp=20",
      "kiln ok Temp=21",
      "west ok",
    ]);
    await send(["NBIRTH/east", birth(1)], ["DBIRTH/east/oven", born()]);
    assert.deepEqual(await lines(server, "only=dead"), ["saw offline Temp=20"]);
  });
}

Deno.test("a broker of jobs alone has no devices", async () => {
  await using server = await InProcessServer.start({ channels: "jobs: {type: queue}" });
  await server.publish(["jobs/print", { page: 1 }], ["jobs/scan", "1"]);
  assert.deepEqual(await lines(server), []);
});

Deno.test("a fleet's centre lists each site and each sensor", async () => {
  await using server = await InProcessServer.start();
  for (let site = 0; site < 50; site++) {
    await server.publish(
      [`sites/s${site}/status`, site === 7 ? "offline" : "online"],
      [`sites/s${site}/alerts/warm/a`, { state: "firing", rule: "warm", since: "", text: "" }],
      ...Array.from(
        { length: 100 },
        (_, i): Sent => [`sites/s${site}/readings/t${i}`, { temp: i }],
      ),
    );
  }
  assert.equal((await loaded(server)).total, 5_050);
  assert.deepEqual(await lines(server, "limit=4"), [
    "s7 offline",
    "s0 ok",
    "s0/t0 ok temp=0",
    "s0/t1 ok temp=1",
  ]);
});
