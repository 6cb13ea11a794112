// The database's copy of the page's file, on a broker in this process.
import assert from "node:assert/strict";
import { InProcessServer, MINUTE, rulesOf } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { PageRequests } from "./page_requests.ts";

const FILE = `# By hand
ingest:
  routes:
    - cellar/#:cellar
alerts:
  rules:
    leak: {table: cellar, value: wet, equals: true}
#    paused: {table: cellar, silent_for: 1h}
`;

Deno.test("the copy of the page's file", async (context) => {
  const step = rulesOf(context);
  await using site = new InProcessServer({ editsFile: "edits.yaml", alerts: "broker: true" });
  const page = new PageRequests(site.operationsPort);
  const file = `${site.place.directory}/edits.yaml`;
  const copy = () =>
    site.sql("SELECT CAST(payload AS TEXT) ->> 'text' FROM latest_values WHERE topic = 'file'")[0];
  const add = (table) => page.change("add-route", { route: { filter: table, table } });
  const eventually = (what, holds) =>
    until(what, async () => {
      await site.time.pass(MINUTE / 6);
      return await holds();
    });
  const waits = () =>
    eventually("the problem", async () => `${await page.problems()}` === "critical edits_file");
  const lose = async () => {
    Deno.writeTextFileSync(file, FILE);
    await site.restart();
    await until("the copy", () => copy() === FILE);
    Deno.removeSync(file);
    await site.restart();
    await waits();
  };

  await step("is an alert while the file is missing, and only Put back applies it", async () => {
    await lose();
    await eventually(
      "the alert",
      async () =>
        (await page.get("alerts")).alerts.some(({ text }) =>
          /1 saved table and 1 alert do not run/.test(text)
        ),
    );
    const { tables, waiting_copy } = await page.get("edits");
    assert.deepEqual([tables, waiting_copy], [[], { tables: ["cellar"], rules: ["leak"] }]);
    await assert.rejects(
      page.change("delete-table", { table: "cellar", delete_rows: true }),
      /409.*copy/,
    );
    await page.change("put-back");
    assert.deepEqual([Deno.readTextFileSync(file), await page.problems()], [FILE, []]);
    await site.publish(["cellar/a", { wet: true }]);
    await eventually(
      "the leak",
      async () => (await page.get("alerts")).alerts.some(({ rule }) => rule === "leak"),
    );
    for (const change of ["put-back", "discard-copy"]) {
      await assert.rejects(page.change(change), /404/);
    }
  });

  await step("outlasts saves, reloads and starts, and joins what was saved since", async () => {
    await lose();
    await add("shed");
    await page.change("add-rule", { name: "leak", rule: { table: "shed", silent_for: "1h" } });
    await site.restart();
    assert.ok(await site.reload({}));
    assert.deepEqual([copy(), await page.problems()], [FILE, ["critical edits_file"]]);
    await assert.rejects(page.change("put-back"), /409.*another rule leak/);
    await page.change("remove-rule", { name: "leak" });
    const { tables, rules } = await page.change("put-back");
    assert.deepEqual([...tables, ...rules].map((each) => each.table ?? each.name), [
      "shed",
      "cellar",
      "leak",
    ]);
    assert.equal(copy(), Deno.readTextFileSync(file));
    assert.match(copy(), /^(?![^]*missing)(?=[^]*# By hand)[^]*\n# {4}paused/);
  });

  await step("gets the checks of a save, and stops waiting when a file is back", async () => {
    await lose();
    site.configure({ more: "ingest: {routes: [a:cellar]}" });
    await assert.rejects(page.change("put-back"), /409.*has the table cellar/);
    Deno.writeTextFileSync(file, "ingest: {routes: [a:b]}");
    assert.ok(await site.reload({ more: "" }));
    assert.deepEqual([copy(), await page.problems()], ["ingest: {routes: [a:b]}", []]);
  });

  await step("is discarded for good, and then follows the new file", async () => {
    await lose();
    await add("shed");
    await page.change("discard-copy");
    await site.restart();
    assert.ok(await site.reload({}));
    assert.deepEqual([copy(), await page.problems()], [Deno.readTextFileSync(file), []]);
  });

  await step("also waits if the file goes while the broker runs", async () => {
    Deno.removeSync(file);
    await waits();
    await add("barn");
    assert.deepEqual((await page.change("put-back")).tables.map(({ table }) => table), [
      "barn",
      "shed",
    ]);
  });

  await step("fails no save if it cannot be written, and is written later", async () => {
    site.sql(
      "CREATE TRIGGER picky BEFORE INSERT ON latest_values WHEN new.topic LIKE 'table/%' BEGIN SELECT raise(ABORT, 'no'); END",
    );
    await add("loft");
    assert.ok(
      site.log.lines.some(({ msg }) => /copy of the page's file is not up to date/.test(msg)),
    );
    site.sql("DROP TRIGGER picky");
    await eventually("the copy", () => copy().includes("loft"));
  });
});
