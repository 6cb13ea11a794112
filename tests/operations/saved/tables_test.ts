// How saved tables grow, come back and are deleted, on a broker in this process.
import assert from "node:assert/strict";
import { DAY, InProcessServer, rulesOf } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { PageRequests } from "./page_requests.ts";

const fields = (start, length) =>
  Object.fromEntries(Array.from({ length }, (_, i) => [`${start}${i}`, i + 0.5]));

Deno.test("a saved table grows", async (context) => {
  const step = rulesOf(context);
  await using site = await InProcessServer.start({
    editsFile: "edits.yaml",
    ingest: "routes: [{filter: own/+, table: own, columns: {t: REAL}}]",
  });
  const page = new PageRequests(site.operationsPort);
  const family = async (name, first, second) => {
    await site.publish([`${name}/a`, first]);
    const route = await page.save(`${name}/a`);
    await site.publish([`${name}/a`, first], [`${name}/b`, second]);
    return route;
  };

  await step("other fields raise no warning in it, and a wrong type does", async () => {
    await family("home", { t: 1 }, { power: 5, inner: { t: 1 } });
    await site.publish(["own/a", { power: 5 }], ["home/c", { state: "ON" }]);
    const kinds = async (table) =>
      (await page.get(`ingest/${table}/misfits`)).misfits.map(({ kind }) => kind);
    assert.deepEqual([await kinds("home"), await kinds("own")], [[], ["no_value"]]);
    await site.publish(["home/c", { t: "warm" }]);
    assert.deepEqual(await kinds("home"), ["not_a_number"]);
  });

  await step("its rows fill the new value, and figures without rows stay", async () => {
    await site.rolledUp("home");
    site.sql("DELETE FROM home WHERE device = 'a'");
    const stale = await page.suggest("home/b", { filter: "home/b" });
    await site.publish(["home/d", { lux: 3 }]);
    await page.saveField("home/d", "lux");
    await page.change("add-route", { route: stale.route });
    await until("the figures", async () => {
      await site.time.pass(2_000);
      return `${site.sql("SELECT max(t_avg) + max(power_avg) + max(lux_avg) FROM home_hourly")}` ===
        "9";
    });
    assert.deepEqual(site.sql("SELECT power_count FROM home_hourly WHERE device = 'a'"), [0]);
  });

  await step("the chosen field is exempt from the limit of columns", async () => {
    await family("wide", fields("a", 31), fields("b", 40));
    for (const [field, count] of [["b39", 32], ["b9", 33]]) {
      const { table, columns, rollups } = await page.saveField("wide/b", field);
      assert.deepEqual(
        [table, Object.keys(columns).length, rollups[0].values.at(-1)],
        ["wide", count, field],
      );
    }
  });

  await step(
    "it gets no TIMESTAMP and no other type, and its first number brings a rollup",
    async () => {
      const route = await family(
        "door",
        { state: "shut", side: "left" },
        { time: site.now, angle: 5 },
      );
      const { columns, rollups } = await page.saveField("door/b", "angle");
      assert.deepEqual(columns, { ...route.columns, angle: "REAL" });
      assert.deepEqual(site.sql("SELECT name FROM saguin_rollups WHERE name LIKE 'door%'"), [
        rollups[0].table,
      ]);
      const add = (more) =>
        page.change("add-route", { route: { ...route, columns: { ...columns, ...more } } });
      await assert.rejects(add({ time: "TIMESTAMP" }), /409.*would hide/);
      await assert.rejects(add({ angle: "TEXT" }), /409.*other columns/);
    },
  );

  await step("a further table is offered only where the first cannot take the field", async () => {
    await family("timed", { time: site.now, t: 1 }, { power: 5 });
    await site.publish(["timed/c", { time: site.now, power: 5 }], ["home/e", "air power=5"]);
    const offered = async (topic) => (await page.suggest(topic, { filter: topic })).route.table;
    assert.deepEqual(
      await Promise.all(["own/a", "timed/b", "timed/c", "home/e"].map(offered)),
      ["own_a", "timed_b", "timed", "home_e"],
    );
  });

  await step("its rollup is not given devices that it would mix", async () => {
    await family(
      "pi",
      "mem,host=pi used=9i",
      "disk,host=pi,path=/ free=1i\ndisk,host=pi,path=/boot free=2i",
    );
    assert.equal((await page.suggest("pi/b", { filter: "pi/b" })).route.table, "pi_b");
  });

  await step("the filter of a new table leaves out the devices that have one", async () => {
    await family("farm/north", { t: 1 }, { t: 2 });
    await site.publish(["farm/south/c", { t: 3 }]);
    assert.equal((await page.suggest("farm/south/c")).filter, "farm/south/+");
  });
});

Deno.test("a removed table", async (context) => {
  const step = rulesOf(context);
  await using site = await InProcessServer.start({
    editsFile: "edits.yaml",
    channels: "log: {type: append, filter: home/#}\nother: {type: append}",
  });
  const page = new PageRequests(site.operationsPort);
  const route = {
    filter: "home/+",
    table: "rooms",
    valid_if: { ok: "true" },
    columns: { t: { type: "REAL", decimal: "comma" }, room: "TEXT" },
    index: [["room", "t"]],
    retention_period: "30d",
    rollups: [{
      table: "days",
      every: "1d",
      by: ["_topic"],
      values: ["t"],
      retention_period: "none",
    }],
  };
  const drop = (keys = { delete_rows: true }) =>
    page.change("delete-table", { table: "rooms", ...keys });

  await step("comes back as it was, with a retention that deletes nothing", async () => {
    // Save compares the retention with the machine's clock.
    await site.restart(Date.now() - site.now - 99.5 * DAY);
    await page.change("add-route", { route });
    await site.publish(["home/a", { t: 1, room: "hall" }]);
    await page.remove(route);
    await site.restart(99.5 * DAY);
    assert.equal((await page.suggest("home/a", { by: "room" })).route.table, "home");
    assert.deepEqual(await page.save("home/a"), { ...route, retention_period: "101d" });
    assert.deepEqual(await page.plotted("rooms", "home/a", "t", "1m"), [1, 1]);
  });

  await step("Delete history is told of a table whose route to the topic is gone", async () => {
    for (const filter of ["home/a", "shed"]) {
      await page.change("add-route", { route: { filter, table: "spare" } });
    }
    await site.publish(["home/a", { t: 2 }], ["other/a", 1]);
    await page.remove({ filter: "home/a", table: "spare" });
    const { tables, channels, unsearched } = await page.get("messages/stored", { topic: "home/a" });
    assert.deepEqual(
      [...tables, ...channels, ...unsearched].map((each) => each.table ?? each.channel),
      ["rooms", "spare", "log"],
    );
  });

  await step("stays while a running route or an edited file names it", async () => {
    await page.remove(route);
    await assert.rejects(drop(), /404/);
    await site.restart();
    for (
      const [more, reason] of [
        ["ingest: {routes: [a:ROOMS]}", /409.*has a route/],
        ["ingest: [", /409.*invalid/],
      ]
    ) {
      site.configure({ more });
      await assert.rejects(drop(), reason);
    }
    site.configure({ more: "" });
    await assert.rejects(drop({}), /409.*deletes_rows/);
  });

  await step(
    "is listed with its size, and is deleted with its rollup and notes alone",
    async () => {
      site.sql(
        `INSERT INTO rooms (_topic, _received_at, doc) WITH n(i) AS (VALUES (1) UNION SELECT i + 1 FROM n LIMIT 2500)
      SELECT 'home/a', ${site.now} + i, '{"t": 21.5, "room": "hall"}' FROM n`,
      );
      const [{ rows, bytes }] = await page.removed();
      const [real] = site.sql("SELECT sum(pgsize) FROM dbstat WHERE name LIKE 'rooms%'");
      assert.equal(rows, 2_502);
      assert.ok(bytes > real / 2 && bytes < real * 2, `${bytes} for ${real}`);
      await drop();
      assert.deepEqual(
        site.sql(`SELECT name FROM sqlite_schema WHERE name LIKE 'rooms%' OR name LIKE 'days%'
      UNION SELECT name FROM saguin_rollups UNION SELECT topic FROM latest_values WHERE topic LIKE '%rooms%'`),
        [],
      );
      assert.deepEqual(
        [site.sql("SELECT count(*) FROM spare"), site.payloads("log").length],
        [[1], 2],
      );
    },
  );
});

Deno.test("a removed table takes neither a stranger's topic nor a user's table", async () => {
  await using site = await InProcessServer.start({
    editsFile: "edits.yaml",
    ingest:
      "routes: [{filter: old/+, table: old, levels: {site: 1, device: 2}, columns: {v: REAL}}]",
  });
  const page = new PageRequests(site.operationsPort);
  const report = () => site.publish(["old/a", { v: 1 }], ["timed/a", { time: site.now, t: 1 }]);
  await report();
  await page.remove(await page.save("timed/a"));
  site.configure({ ingest: undefined });
  await site.restart();
  site.sql("DROP TABLE timed_hourly");
  site.sql("CREATE TABLE timed_hourly AS SELECT 1 AS _id");
  await report();
  await site.publish(["garden/pump", { flow: 2 }], ["timed/b", { t: 2 }]);
  const offered = await Promise.all(
    ["old/a", "garden/pump", "timed/b"].map((topic) => page.suggest(topic)),
  );
  assert.deepEqual(offered.map(({ route }) => `${route.filter} ${route.table}`), [
    "old/+ old",
    "garden/+ garden",
    "timed/+ timed2",
  ]);
  await page.change("delete-table", { table: "timed", delete_rows: true });
  assert.deepEqual(site.sql("SELECT _id FROM timed_hourly"), [1]);
});
