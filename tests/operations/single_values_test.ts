/** The tables that are suggested for single values, put in force in a broker. */
import assert from "node:assert/strict";
import { parse } from "yaml";
import { Documents } from "../../src/import/documents.ts";
import { tablesOf } from "../ingest/devices.ts";
import { examples } from "../manual/pages.ts";
import { DAY, InProcessServer, rulesOf, SECOND, type Sent } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { TREES } from "./topic_trees.ts";

const retained = ([topic, payload]: Sent): Sent => [topic, payload, { retain: true }];

class SuggestingServer extends InProcessServer {
  readonly routes: object[] = [];

  suggest(topic: string, more = {}) {
    return this.answer(`messages/suggestion?${new URLSearchParams({ topic, ...more })}`);
  }

  open(topic: string) {
    return this.answer(`messages/last?${new URLSearchParams({ topic })}`);
  }

  async add(routes: readonly object[], more = ""): Promise<void> {
    this.routes.push(...routes);
    const ingest = `ingest: ${JSON.stringify({ routes: this.routes })}\n`;
    assert.ok(await this.reload({ more: ingest + more }), ingest);
  }

  async paste(topic: string, more = {}) {
    const suggestion = await this.suggest(topic, more);
    await this.add(parse(suggestion.yaml).ingest.routes);
    return suggestion;
  }

  async misfits(table: string): Promise<string[]> {
    const { misfits } = await this.answer(`ingest/${table}/misfits`);
    return misfits.map(({ column, kind }) => `${column} ${kind}`).sort();
  }
}

Deno.test("whichever topic of a tree is clicked first, each number has a plot, a rollup and a limit", async () => {
  await using site = new SuggestingServer();
  await site.start();
  const messages = Object.values(TREES).flat().map(retained);
  await site.publish(...messages);
  const routes = [];
  const withSeveralKeys = [];
  for (const [table, tree] of Object.entries(TREES)) {
    const definitions = new Set<string>();
    for (const [topic] of tree) {
      const { route, choices } = await site.suggest(topic);
      if (choices.length === 0) withSeveralKeys.push(topic);
      else {
        const [alone, all] = [choices[0], choices.at(-1)];
        assert.deepEqual(
          [route.table, alone.filter, alone.topics, all.topics],
          [table, topic, 1, tree.length],
        );
        definitions.add(JSON.stringify({ ...route, filter: all.filter }));
      }
    }
    assert.equal(definitions.size, 1, table);
    routes.push(JSON.parse([...definitions][0]));
  }
  await site.add(routes);
  assert.deepEqual(withSeveralKeys.map((topic) => topic.split("/").at(-1)), [
    "Batteries",
    "location",
    "state",
  ]);
  for (const topic of withSeveralKeys) {
    assert.equal((await site.open(topic)).has_history, false, topic);
    const { route } = await site.paste(topic);
    const { tables, has_history, numbers } = await site.open(topic);
    assert.deepEqual([tables[0], has_history], [route.table, true]);
    assert.equal(
      route.rollups[0].values.length,
      numbers.filter(([name]) => name !== "state").length,
    );
  }
  const rules = routes.map(({ table }) =>
    `${table}: {table: ${table}, value: number, above: -9999}`
  );
  await site.add([], `alerts: {rules: {${rules}}}\n`);
  await site.publish(...messages);
  for (const [table, tree] of Object.entries(TREES)) {
    const numbers = Object.fromEntries(tree.flatMap(([topic, payload]) => {
      const [, text] = /(?:^|"value":)(-?\d+(\.\d+)?(e\+\d+)?|true|false)\}?$/.exec(payload) ?? [];
      return text === undefined ? [] : [[topic, Number(JSON.parse(text))]];
    }));
    const topics = Object.keys(numbers).sort();
    const { rows } = await site.answer(`ingest/${table}/series?by=_topic&values=number&every=1h`);
    assert.deepEqual(Object.fromEntries(rows.map((row) => [row._topic, row.number_avg])), numbers);
    const rolledUp = `SELECT _topic FROM ${table}_hourly`;
    const alerted = `SELECT CAST(payload AS TEXT) ->> 'topic' FROM latest_values
      WHERE topic LIKE '$SYS/alerts/${table}/%'`;
    for (const query of [rolledUp, alerted]) {
      await until(query, async () => {
        await site.time.pass(2 * SECOND);
        return site.sql(query).length >= topics.length;
      });
      assert.deepEqual([...new Set(site.sql(query))].sort(), topics);
    }
  }
  for (const { table } of (await site.answer("ingest")).rows) {
    assert.deepEqual(await site.misfits(table), [], table);
  }
});

Deno.test("the manual's routes store the numbers of these trees, and of WeeWX", async () => {
  await using site = new SuggestingServer();
  await site.start();
  await site.add(
    examples("rfcs/manual/devices.md").flatMap(({ text }) => parse(text).ingest.routes),
  );
  const seconds = Math.floor(site.now / 1_000);
  const loop = { dateTime: `${seconds}.0`, outTemp_C: "3.5555555555555545" };
  await site.publish(...Object.values(TREES).flat().map(retained), ["weather/loop", loop]);
  const tables = Object.keys(TREES);
  assert.deepEqual(tables.flatMap((table) => site.sql(`SELECT count(number) FROM ${table}`)), [
    2,
    3,
    4,
    3,
    1,
    3,
  ]);
  assert.deepEqual(site.sql("SELECT dateTime FROM weather WHERE outTemp_C < 3.6"), [
    1_000 * seconds,
  ]);
  for (const table of [...tables, "weather"]) {
    assert.deepEqual(await site.misfits(table), [], table);
  }
});

Deno.test("the manual's ESPHome routes store every state, and no command or log", async () => {
  await using site = new SuggestingServer();
  await site.start();
  const { text } = examples("rfcs/manual/devices.md").find((it) => /living-room/.test(it.text))!;
  await site.add(parse(text).ingest.routes);
  const states = [
    "climate/heating/target_temperature",
    "cover/blind/position",
    "fan/vent/speed_level",
    "switch/relay",
  ].map((entity) => `living-room/${entity}/state`);
  const others = [...states.map((it) => it.replace(/state$/, "command")), "living-room/debug"];
  await site.publish(...[...states, ...others].map((topic) => [topic, "1"] as const));
  assert.deepEqual(site.sql("SELECT _topic FROM living_room WHERE number = 1 ORDER BY 1"), states);
});

Deno.test("the rules of suggested tables", async (t) => {
  await using site = new SuggestingServer({
    channels: "now: {type: latest}\nlog: {type: append}",
    // A line end in a topic must stay text too.
    mqtt: "control_characters: allow",
  });
  await site.start();
  const rule = rulesOf(t);

  await rule(
    "a later choice finds its table, although another one has taken the name",
    async () => {
      await site.add([{ filter: "shed/old", table: "shed", columns: { payload: "TEXT" } }]);
      await site.publish(
        ["shed/a/door", "open"],
        ["shed/old", "4"],
        ["Shed/a", "1"],
        ["shed/c", {
          value: 1,
        }],
      );
      const first = await site.paste("shed/a/door");
      assert.deepEqual(
        [first.filter, first.route.table, first.table_in],
        ["shed/a/#", "shed2", null],
      );
      const later = await site.paste("shed/old", { filter: "shed/#" });
      assert.deepEqual(
        [later.route, later.table_in],
        [{ ...first.route, filter: "shed/#" }, "configuration"],
      );
      assert.doesNotMatch(later.yaml, /columns|rollups|retention/);
      assert.deepEqual((await site.open("shed/old")).tables, ["shed2", "shed"]);
      assert.equal((await site.open("shed/c")).has_history, false);
      assert.equal((await site.suggest("shed/c")).route.table, "shed_values");
      assert.equal((await site.suggest("Shed/a")).route.table, "shed3");
      assert.equal((await site.request("messages/suggestion?topic=shed/c&filter=%23")).status, 400);
    },
  );

  await rule("a name has whole levels, and any topic stays text", async () => {
    const names: [topic: string, payload: unknown, table: string][] = [
      ["/a/b", 1, "readings"],
      ["温度/a", 1, "readings2"],
      [`${"x".repeat(80)}/a`, 1, "readings3"],
      ["a${env:SAGUIN_X}/{a,b}/c", 1, "readings4"],
      ["esp32-bluetooth-proxy-a1b2c3/a", 1, "esp32_bluetooth_proxy_a1b2c3"],
      ["sqlite/a: 'b\"\n  table: a line that is long enough to be folded ", 1, "history_sqlite"],
      ["7", 1, "history_7"],
      ["yard/gate/bell", "ON", "yard_plain"],
      ["yard/pond", { celsius: 4 }, "yard"],
      ["M/c0619ab1f2e4/battery/512/Dc", { a: 1, b: 2 }, "m_c0619ab1f2e4_battery"],
    ];
    await site.publish(...names.map(([topic, payload]): Sent => [topic, payload]));
    for (const [topic, , table] of names) {
      const filter = (await site.suggest(topic)).choices[0]?.filter ?? "";
      const { yaml, route } = await site.paste(topic, { filter });
      assert.deepEqual(parse(yaml).ingest.routes, [route]);
      assert.match(yaml, /- filter: .*\n {6}table: \w+\n/);
      assert.deepEqual((await site.open(topic)).tables, [table]);
    }
  });

  await rule("a picture counts in the size of a choice, and a text not in its rollup", async () => {
    const picture = new Uint8Array(60_000).fill(0xff);
    await site.publish(["cam/door/state", "idle"], ["cam/door/jpeg", picture], ["cam/fps", "5"]);
    const [alone, door, all] =
      (await site.paste("cam/door/state", { filter: "cam/door/#" })).choices;
    assert.ok(door.table_bytes > 30 * alone.messages_per_day * 80_000);
    assert.deepEqual([door.rollup_bytes, all.rollup_bytes > 0], [0, true]);
    assert.deepEqual((await site.suggest("cam/door/jpeg")).choices, []);
    await site.publish(["cam/door/jpeg", picture], ["cam/door/event", '{"a":1,"a":2}']);
    assert.deepEqual(await site.misfits("cam"), []);
  });

  await rule("no choice is preselected whose size is mostly another form", async () => {
    const { filter, choices: [alone, door] } = await site.suggest("cam/door/state");
    assert.deepEqual([filter, alone.other_form_bytes], ["cam/door/state", 0]);
    assert.ok(door.other_form_bytes > 0.9 * door.table_bytes);
  });

  await rule("a bare value with its own table is no misfit in a table beside it", async () => {
    await site.publish(["wx/loop", { a: 1, b: 2 }]);
    assert.equal((await site.paste("wx/loop")).filter, "wx/+");
    await site.publish(["wx/a", 1]);
    await site.paste("wx/a", { filter: "wx/a" });
    await site.publish(["wx/a", 2]);
    assert.deepEqual((await site.answer("ingest/wx/misfits")).misfits.map((m) => m.count), [1]);
  });

  await rule("the main file's table takes a further route, also without a rollup", async () => {
    const [number, text] = ["REAL", "TEXT"].map((type) => ({ type, from: "payload" }));
    await site.add([{ filter: "evcc/site/#", table: "evcc", columns: { number, text } }]);
    await site.publish(["evcc/lp/power", 4]);
    const { route, table_in, rollup_bytes } = await site.paste("evcc/lp/power");
    assert.deepEqual([route.table, table_in, rollup_bytes], ["evcc", "configuration", 0]);
  });

  await rule("named items can have any type, whichever came first", async () => {
    const values = [4.1, "moored", { latitude: 54.3 }];
    for (const [i, first] of values.entries()) {
      const topic = `ship${i}`;
      const delta = (value): Sent => [topic, {
        updates: [{ values: [{ path: typeof value, value }] }],
      }];
      await site.publish(delta(first));
      const { route } = await site.paste(topic, { filter: topic });
      await site.publish(...values.map(delta));
      assert.deepEqual(await site.misfits(topic), []);
      assert.ok(route.rollups[0].values.includes("value"));
      assert.deepEqual(
        site.sql(`SELECT coalesce(value, value_text) FROM ${topic} ORDER BY _id LIMIT 2`),
        values.slice(0, 2),
      );
    }
  });

  await rule("each message with a new key is counted at once", async () => {
    const counts = [];
    for (const payload of [{ a: 1 }, { a: 2 }, { a: 3, b: 1 }, { a: 4 }]) {
      await site.publish(["mast", payload]);
      counts.push((await site.open("mast")).kinds);
    }
    assert.deepEqual(counts, [1, 1, 2, 2]);
  });

  await rule("a Shelly's values get choices for a caller that asks for them", async () => {
    await site.publish(["shellies/a/relay/0/power", "20"]);
    const { route } = await site.suggest("shellies/a/relay/0/power", { choices: true });
    assert.equal(route.table, "shellies");
  });

  await rule("only a value that no column takes is a misfit", async () => {
    const columns = {
      a: "REAL",
      said: { type: "TEXT", from: "a" },
      "b.c": "REAL",
      n: "REAL",
      whole: { type: "INTEGER", from: "n" },
    };
    await site.add([{ filter: "typed", table: "typed", columns }]);
    await site.publish(
      ...[{ a: "off" }, { a: null }, { b: null }, null].map((each): Sent => ["typed", each]),
    );
    assert.deepEqual(await site.misfits("typed"), []);
    await site.publish(["typed", { a: "off", n: "off" }], ["typed", { other: null }]);
    assert.deepEqual(await site.misfits("typed"), [
      "doc no_value",
      "n not_a_number",
      "whole not_a_number",
    ]);
  });

  await rule(
    "store_cleared makes one row of an empty retained message, however it comes",
    async () => {
      const route = { table: "places", qos0_commit_interval: "30s" };
      const rows = () =>
        site.sql("SELECT _topic || '=' || (doc ->> 'payload') FROM places ORDER BY _id");
      await site.add([{ ...route, filter: "car/#" }]);
      await site.publish(retained(["car/a", ""]));
      await site.add(["car/a", "+/a"].map((filter) => ({ ...route, filter, store_cleared: true })));
      {
        const will = { topic: "will/a", payload: "", retain: true };
        using car = await WireClient.connected(site.port, { clientId: "car", will });
        for (const payload of ["Home", ""]) {
          await car.publish({
            topic: "car/a",
            payload,
            retain: true,
          });
        }
        await car.publish({ topic: "car/b", payload: "", retain: true, qos: 1, packetId: 1 });
        await car.expectPuback(1);
      }
      await until("the Will", async () => (await site.answer("ingest/places")).returned === 3);
      await site.publish(
        retained(["now/a", ""]),
        retained(["page/a", "1"]),
        retained(["gone/a", "1"]),
      );
      assert.equal(await site.act("delete-retained", { topic: "page/a" }), 200);
      await site.answer("data?topic=gone/a", "DELETE");
      assert.deepEqual(rows(), [
        "car/a=Home",
        "car/a=",
        "will/a=",
        "now/a=",
        "page/a=1",
        "page/a=",
      ]);
      assert.equal((await site.open("car/a")).has_retained, false);
    },
  );

  await rule("a text beside a time does not decide the type of its neighbours", async () => {
    const sent = ["idle", 21.5].map((
      value,
      i,
    ): Sent => [`zwave/node/49/k${i}`, { time: site.now, value }]);
    await site.publish(...sent);
    const { route } = await site.suggest(sent[1][0]);
    assert.deepEqual((await site.paste(sent[0][0])).route, route);
    await site.publish(...sent);
    assert.deepEqual(
      site.sql(`SELECT coalesce(value, value_text) FROM ${route.table} ORDER BY _id`),
      ["idle", 21.5],
    );
    assert.deepEqual([route.rollups[0].values, await site.misfits(route.table)], [["value"], []]);
  });

  await rule("a bare number among documents and a bare text keeps its rollup", async () => {
    await site.publish(
      ...[{ a: 1 }, { a: 2 }, { a: 3 }, "ok", 4].map((each, i): Sent => [`ebusd/bai/k${i}`, each]),
    );
    const { filter, rollups } = (await site.suggest("ebusd/bai/k0")).route;
    assert.deepEqual([filter, rollups[0].values.sort()], ["ebusd/bai/+", ["a", "payload"]]);
  });

  await rule("a quoted fraction is rolled up, and the time of receipt is not", async () => {
    const dateTime = `${Math.floor(site.now / 1_000) - 80_000}.0`;
    const loop = {
      dateTime,
      sent: site.now,
      out: "3.5555555555555545",
      rain: "1.2e-05",
      sim: "894902000012",
    };
    await site.publish(["weather/loop", loop]);
    const { filter, columns, rollups } = (await site.suggest("weather/loop")).route;
    assert.equal(filter, "weather/loop");
    assert.deepEqual([rollups[0].values, columns.sim], [["out", "rain"], "TEXT"]);
    assert.equal((await site.open("weather/loop")).first_to_plot, "out");
  });

  await rule("one rare message on a busy topic that is open gets its column", async () => {
    const kinds = [
      ["boat", '{"wind":{"speed":1},"water":{}}', '{"water":{"speed":2}}', "water.speed"],
      ["log/boat", '{"wind":1,"depth":null}', '{"wind":1,"depth":4}', "depth"],
      ["lines", "air wind=1", "air wind=1,gust=2", "fields.gust"],
    ];
    for (const [topic, usual, rare, column] of kinds) {
      const many = Array<Sent>(70).fill([topic, usual]);
      await site.publish([topic, usual]);
      await site.open(topic);
      await site.publish(...many, [topic, rare], ...many);
      assert.equal((await site.suggest(topic)).route.columns[column], "REAL", topic);
    }
  });
});

Deno.test("a removed table is suggested again for its level and form, and loses no row", async () => {
  await using site = new SuggestingServer();
  await site.start();
  await site.publish(
    ...([["car/a", 1], ["Car/a", 1], ["car/b", { value: 1 }]] as Sent[]).map(retained),
  );
  await site.paste("car/a");
  await site.publish(["car/a", 2]);
  site.configure({ more: "" });
  site.routes.length = 0;
  await site.restart(99.5 * DAY);
  assert.equal((await site.suggest("Car/a")).route.table, "car2");
  assert.equal((await site.suggest("car/b")).route.table, "car_values");
  const { route } = await site.paste("car/a");
  assert.deepEqual([route.table, route.retention_period], ["car", "101d"]);
  assert.equal((await site.answer("ingest/car")).returned, 1);
});

Deno.test("an import reports no misfit for a text that another column takes", () => {
  const [table] = tablesOf(["a: REAL, said: {type: TEXT, from: a}, b: REAL"]);
  const documents = new Documents(table, false, assert.fail);
  assert.deepEqual(["a", "b"].map((field) => documents.isMisfit(field, '"off"')), [false, true]);
});
