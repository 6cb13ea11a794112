// The page's saves, through their route, on a broker in this process.
import assert from "node:assert/strict";
import { cheapHash } from "../auth/cheap_hash.ts";
import { basic } from "../support/http.ts";
import { DAY, HOUR, InProcessServer, rulesOf } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const route = (table, filter = `${table}/#`, more = {}) => ({
  change: "add-route",
  route: {
    filter,
    table,
    columns: { t: "REAL" },
    retention_period: "30d",
    rollups: [{ table: `${table}_hourly`, by: ["_topic"], values: ["t"] }],
    ...more,
  },
});
const rule = (name, table, more = {}) => (
  { change: "add-rule", name, rule: { table, value: "t", above: "-8.5", ...more } }
);
const retention = (table, retention_period) => ({
  change: "set-retention",
  table,
  retention_period,
});

class EditedServer extends InProcessServer {
  readonly edits = `${this.place.directory}/edits.yaml`;

  static override async start(options = {}) {
    const site = new EditedServer({ editsFile: "edits.yaml", ...options });
    await site.start();
    return site;
  }

  async post(change, headers = {}) {
    const answer = await fetch(`http://127.0.0.1:${this.operationsPort}/v1/operations/edits`, {
      method: "POST",
      headers: { "content-type": "application/json", ...basic("operator", "secret"), ...headers },
      body: JSON.stringify(change),
    });
    return { status: answer.status, text: await answer.text() };
  }

  async save(change) {
    const { status, text } = await this.post(change);
    assert.equal(status, 200, text);
    return JSON.parse(text);
  }

  /** A refusal leaves the file, the settings in force and the tables of the database. */
  async refuses(change, status, reason, headers = {}) {
    const state = async () => [
      Deno.readTextFileSync(this.edits),
      await this.answer("config"),
      await this.answer("edits"),
      this.sql("SELECT name FROM sqlite_schema WHERE type = 'table'"),
    ];
    const before = await state();
    const answer = await this.post(change, headers);
    assert.match(answer.text, reason);
    assert.equal(answer.status, status);
    assert.deepEqual(await state(), before);
  }
}

Deno.test("saved routes and rules", async (context) => {
  const step = rulesOf(context);
  await using site = await EditedServer.start();
  const topics = () => site.sql("SELECT _topic FROM cold ORDER BY _id");

  await step("work at once, for a subscriber that came before the first rule", async () => {
    using client = await WireClient.connected(site.port, { clientId: "phone" });
    await client.subscribe({ packetId: 1, subscriptions: [{ filter: "$SYS/alerts/#" }] });
    await client.expect("suback");
    await site.save(route("cold", "cold/a"));
    await site.save(rule("warm", "cold", { topic: "cold/a" }));
    await site.publish(["cold/a", { t: 3 }]);
    assert.deepEqual(topics(), ["cold/a"]);
    await until("the alert", async () => {
      await site.time.pass(1_000);
      return (await site.answer("alerts")).alerts.length === 1;
    });
    assert.equal((await client.expect("publish")).topic, "$SYS/alerts/warm/cold/a");
  });

  await step("a subscription to statistics that are off is still refused", async () => {
    using client = await WireClient.connected(site.port);
    const subscriptions = [{ filter: "$SYS/#" }, { filter: "$SYS/broker/#" }];
    await client.subscribe({ packetId: 1, subscriptions });
    assert.deepEqual([...(await client.expect("suback")).reasonCodes], [0, 0x87]);
  });

  await step("a later route joins the table, and a repeated request changes nothing", async () => {
    await site.save(retention("cold", "60d"));
    const saved = await site.save(route("cold", "cold/b"));
    assert.deepEqual(saved.tables, [{
      table: "cold",
      filters: ["cold/a", "cold/b"],
      retention_period: "60d",
      rollups: [{ table: "cold_hourly", retention_period: "none" }],
    }]);
    await site.save(route("cold", "cold/b"));
    await site.save(rule("warm", "cold", { topic: "cold/a" }));
    await site.restart();
    assert.deepEqual(await site.answer("edits"), saved);
  });

  await step("removing the first route leaves the columns, rollups and retention", async () => {
    const removal = { change: "remove-route", table: "cold", filter: "cold/a" };
    await site.refuses(removal, 400, /remove these alerts: warm"/);
    const { tables: [before] } = await site.save({ change: "remove-rule", name: "warm" });
    assert.deepEqual((await site.save(removal)).tables, [{ ...before, filters: ["cold/b"] }]);
    await site.publish(["cold/a", { t: 4 }]);
    await site.restart(10 * DAY);
    await site.publish(["cold/b", { t: 5 }]);
    assert.deepEqual(site.sql("SELECT t FROM cold ORDER BY _id"), [3, 5]);
  });

  await step("a shorter retention needs consent", async () => {
    await site.refuses(retention("cold_hourly", "400d"), 409, /deletes_rows.*cold_hourly/);
    await site.refuses(retention("cold", "5d"), 409, /deletes_rows.*older than 5d/);
    await site.refuses(retention("cold", "6m"), 409, /older than 6 minutes/);
    await site.save({ ...retention("cold", "5d"), delete_rows: true });
    await until("the retention", async () => {
      await site.time.pass(HOUR / 60);
      return topics().join() === "cold/b";
    });
  });

  await step("removing the last route waits for a restart, and leaves the rows", async () => {
    const saved = await site.save({ change: "remove-route", table: "cold", filter: "cold/b" });
    assert.deepEqual([saved.tables, saved.removed_at_restart], [[], ["cold"]]);
    await site.refuses(route("cold", "cold/b", { columns: { t: "INTEGER" } }), 409, /restart/);
    await site.restart();
    assert.deepEqual((await site.answer("edits")).removed_at_restart, []);
    await site.publish(["cold/b", { t: 6 }]);
    assert.deepEqual(topics(), ["cold/b"]);
  });

  await step("a new route to those rows needs consent if it would delete them", async () => {
    await site.stop();
    site.sql("UPDATE cold SET _received_at = 1600000000000");
    await site.start();
    await site.refuses(route("cold"), 409, /deletes_rows.*2020-09-13/);
    await site.save(route("cold", "cold/#", { retention_period: "none" }));
  });
});

Deno.test("saves beside a main file and other operators", async (context) => {
  const step = rulesOf(context);
  const main = (routes = "", rules = "") => ({
    more: `ingest: {routes: ['own/#:own', ${routes}]}\n` +
      `alerts: {rules: {mine: {table: own, silent_for: 1h}, ${rules}}}\n`,
  });
  await using site = await EditedServer.start(main());
  const tables = async () => (await site.answer("config")).ingest.routes.map(({ table }) => table);

  await step("saves and a reload at the same time lose no change", async () => {
    const names = ["a", "b", "c"];
    await Promise.all([
      ...names.flatMap((name) => [site.save(route(name)), site.save(rule(name, "own"))]),
      site.save(route("a", "more/#")),
      site.reload({}),
    ]);
    for (let run = 0; run < 2; run++) {
      assert.deepEqual((await tables()).sort(), ["a", "a", "b", "c", "own"]);
      assert.deepEqual((await site.answer("edits")).rules.map(({ name }) => name).sort(), names);
      if (run === 0) await site.restart();
    }
    assert.deepEqual((await site.answer("me")).alert_rules.names, ["mine"]);
  });

  await step("the second of two changes of one rule is refused", async () => {
    const was = rule("a", "own").rule;
    const change = (above) => ({ change: "replace-rule", name: "a", was, rule: { ...was, above } });
    await site.save(change(1));
    await site.refuses(change(2), 409, /somebody has changed/);
  });

  await step("a refusal says why", async () => {
    site.sql("CREATE TABLE theirs (x)");
    for (
      const [change, status, reason] of [
        [route("OWN"), 409, /saguin.yaml has the table/],
        [rule("mine", "own"), 409, /saguin.yaml has the rule/],
        [rule("b", "a"), 409, /saved already/],
        [route("a", "x", { columns: { t: "TEXT" } }), 409, /other columns/],
        [retention("own", "1d"), 404, /no table own is saved/],
        [{ change: "remove-rule", name: "mine" }, 404, /no rule/],
        [{ change: "remove-route", table: "own", filter: "own/#" }, 404, /no route/],
        [retention("a", "soon"), 400, /"retention_period.*soon/],
        [route("a_hourly"), 400, /needs the name a_hourly/],
        [route("never", "$share/g/x"), 400, /can never match/],
        [route("deep", "x", { index: [[[[[["t"]]]]]] }), 400, /too deeply/],
        [rule("x\nbroker: {}", "a"), 400, /is no rule name/],
        [rule("x", "a", { above: null }), 400, /texts or numbers/],
        [{ change: "add-route", route: {} }, 400, /filter and table/],
        [{ change: "remove-rule" }, 400, /name as a text/],
        [{ change: "constructor" }, 400, /add-route/],
        [route("theirs"), 503, /database refused.*theirs/],
      ]
    ) await site.refuses(change, status, reason);
    assert.throws(() => Deno.statSync(`${site.edits}.tmp`), Deno.errors.NotFound);
  });

  await step("a file that cannot be written makes no table", async () => {
    Deno.mkdirSync(`${site.edits}.tmp/in_the_way`, { recursive: true });
    await site.refuses(route("d"), 503, /edits.yaml cannot be written/);
    Deno.removeSync(`${site.edits}.tmp`, { recursive: true });
  });

  await step("begun edits of the main file are neither applied nor made invalid", async () => {
    site.configure({ more: "ingest: [half" });
    await site.save(route("d"));
    site.configure(main("'begun/#:begun'", "on_d: {table: d, silent_for: 1h}"));
    const text = Deno.readTextFileSync(site.file);
    await site.save(route("e"));
    assert.deepEqual((await tables()).sort(), ["a", "a", "b", "c", "d", "e", "own"]);
    await site.refuses(route("begun"), 409, /has the table begun/);
    await site.refuses({ change: "remove-route", table: "d", filter: "d/#" }, 409, /on_d/);
    assert.equal(Deno.readTextFileSync(site.file), text);
  });

  await step("a route of the main file does not lose the definition of its table", async () => {
    assert.ok(await site.reload(main("'copied/#:e'")));
    await site.refuses({ change: "remove-route", table: "e", filter: "e/#" }, 409, /would lose/);
  });

  await step("edits by hand are kept, and an invalid file is not overwritten", async () => {
    const text = Deno.readTextFileSync(site.edits);
    Deno.writeTextFileSync(site.edits, `${text}channels: {}\n`);
    await site.refuses(route("f"), 409, /changed by hand/);
    assert.ok(!await site.reload({}));
    assert.ok(site.log.lines.some(({ fields }) => fields?.in === site.edits));
    Deno.writeTextFileSync(
      site.edits,
      text.replace("routes:\n", "$&    # Why\n    - hand/#:hand\n"),
    );
    Deno.chmodSync(site.edits, 0o600);
    await site.save(retention("hand", "none"));
    assert.ok((await tables()).includes("hand"));
    assert.match(Deno.readTextFileSync(site.edits), /# Why/);
    assert.equal(Deno.statSync(site.edits).mode & 0o777, 0o600);
  });

  await step("saving needs the rights of deleting data, and is logged", async () => {
    const line = `actor:${cheapHash("secret")}:/v1,/v1/actions,/v1/operations/messages\n`;
    Deno.writeTextFileSync(`${site.place.directory}/operators`, line, { append: true });
    await site.save(route("f"));
    const { fields } = site.log.lines.findLast(({ msg }) => msg === "an operator acted");
    assert.deepEqual([fields.user, fields.change, fields.filter], ["operator", "add-route", "f/#"]);
    await site.refuses(route("g"), 401, /wrong/, basic("actor", "secret"));
    assert.ok(await site.reload({}));
    await site.refuses(route("g"), 403, /everything/, basic("actor", "secret"));
    await site.refuses(route("g"), 403, /another site/, { "sec-fetch-site": "cross-site" });
  });

  await step("the file has a limit", async () => {
    const room = 256 * 1024 - Deno.statSync(site.edits).size;
    Deno.writeTextFileSync(site.edits, `${"#".repeat(room - 20)}\n`, { append: true });
    await site.refuses(route("g"), 400, /larger than 256KiB/);
  });
});

Deno.test("nothing is saved without the key, which a reload can add", async () => {
  await using site = await EditedServer.start({ editsFile: undefined });
  assert.equal((await site.answer("me")).edits_file, false);
  assert.equal((await site.request("edits")).status, 404);
  assert.equal((await site.post(route("a"))).status, 404);
  assert.ok(await site.reload({ editsFile: "edits.yaml" }));
  assert.equal((await site.save(route("a"))).file, site.edits);
});

Deno.test("the first table and its alerts go to a provider that nothing else uses", async () => {
  for (const [byDefault, more] of [["store", "ingest: {storage: big}"], ["big", ""]]) {
    const broker = "session: {storage: store}\nretained: {storage: store}";
    await using site = new EditedServer({ editsFile: "edits.yaml", broker, more });
    const text = Deno.readTextFileSync(site.file).replace(/default: store/, `default: ${byDefault}`)
      .replace("providers:", "$&\n      big: {type: sqlite, file_path: big.db}");
    Deno.writeTextFileSync(site.file, text);
    await site.start();
    await site.save(route("cold"));
    await site.save(rule("warm", "cold"));
    await site.publish(["cold/a", { t: 3 }]);
    const firingSince = () =>
      until("the alert", async () => {
        await site.time.pass(1_000);
        return (await site.answer("alerts")).alerts[0]?.since;
      });
    const since = await firingSince();
    await site.restart(HOUR);
    assert.equal(await firingSince(), since);
  }
});
