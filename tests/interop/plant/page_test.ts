/** The page on the tables of plant.md, in Chromium. */
import assert from "node:assert/strict";
import { AlertSite } from "../../alerts/site.ts";
import { cheapHash } from "../../auth/cheap_hash.ts";
import { INT32, sparkplug } from "../../ingest/sparkplug.ts";
import { Browser } from "../browser.ts";
import { manualDocument } from "./manual.ts";

const DAY_MS = 86_400_000;

const topic = (kind: string, rest = "line/oven") => `spBv1.0/dairy/${kind}/${rest}`;
const declared = (temperature: number, pressure: number) => [
  { name: "Oven/Temperature", alias: 1, type: INT32, int: temperature },
  { name: "Press", template: { members: [{ name: "Bar", type: INT32, int: pressure }] } },
];
const bdSeq = (int: number) => ({ name: "bdSeq", type: INT32, int });

function startPlant(clock = false): Promise<AlertSite> {
  const { ingest, alerts } = manualDocument();
  return AlertSite.start(alerts, {
    clock,
    edit(document, directory) {
      document.ingest = ingest;
      Deno.writeTextFileSync(
        `${directory}/operators`,
        `operator:${cheapHash("secret")}:everything\n`,
      );
    },
  });
}

Deno.test("the page shows a plant's tags and senders as what they are", async (t) => {
  await using site = await startPlant();
  await using browser = Browser.start();
  const page = `http://127.0.0.1:${site.operations}/`;
  await browser.open({ url: page, user: "operator", password: "secret" });
  const show = (query: Record<string, string>) =>
    browser.go(`${page}#tables?${new URLSearchParams(query)}`);
  const lastValues = async (awaited: string) => {
    await browser.until("#last-list tbody", awaited);
    return await browser.evaluate<string[]>(
      `[...document.querySelectorAll("#last-list tbody tr")].map((row) => [...row.cells]
        .map((cell, i) => (i === 1 ? cell.querySelector(".badge") : cell)?.textContent).join("|"))`,
    );
  };
  const ruleDialog = async () => {
    await browser.click("#add-alert");
    const text = await browser.until("dialog", "value: ");
    await browser.press("Escape");
    return text;
  };
  const now = Date.now() - 60_000;

  await t.step("a boolean tag leaves the numbers beside it numbers", async () => {
    const values = [["Oven", 260], ["Run", true]].map(([id, v]) => ({ id, v, q: true, t: now }));
    await site.publish(["iotgateway/a", { values }]);
    await show({ table: "kepware", field: "v" });
    assert.deepEqual(await lastValues("Run"), [
      "iotgateway/a · Oven||260|true",
      "iotgateway/a · Run||true|true",
    ]);
    await browser.until("#plot .legend", "Oven260");
    assert.match(await ruleDialog(), /above: 260/);
  });

  await t.step("the rule for one tag says that it covers all", async () => {
    await show({ table: "kepware", topic: "iotgateway/a", by: "id", is: "Run", field: "v" });
    await browser.until("#plot [data-kind=state]", "true");
    assert.match(await ruleDialog(), /applies to every id on the topic, not only to Run/);
  });

  await t.step("two OPC UA writers' tags of one name stay apart", async () => {
    const SourceTimestamp = new Date(now).toISOString();
    const Messages = [[1, 260], [2, 20]].map(([DataSetWriterId, Value]) => (
      { DataSetWriterId, Payload: { Temp: { Value, SourceTimestamp } } }
    ));
    await site.publish(["opcua/json/data/a", { Messages }]);
    await show({ table: "opcua", by: "_key", is: "Temp" });
    assert.deepEqual(await lastValues("Temp"), [
      "opcua/json/data/a · Temp · 1||260",
      "opcua/json/data/a · Temp · 2||20",
    ]);
    await browser.until("#plot .legend", "^1260220$");
    assert.match(await ruleDialog(), /differ only in DataSetWriterId share an alert/);
  });

  await site.publish(
    [topic("NBIRTH", "line"), sparkplug(now, bdSeq(0))],
    [topic("NBIRTH", "line"), sparkplug(now, bdSeq(1))],
    [topic("DBIRTH"), sparkplug(now, ...declared(200, 5))],
    [topic("DDATA"), sparkplug(now + 1, { alias: 1, int: 221 })],
    [topic("DBIRTH"), sparkplug(now + 2, ...declared(275, 6))],
    [topic("NCMD", "line"), sparkplug(now + 3, bdSeq(9))],
    [topic("NDEATH", "line"), sparkplug(now + 4, bdSeq(0))],
    [topic("NBIRTH", "old"), sparkplug(now, bdSeq(1))],
    [topic("DBIRTH", "old/vat"), sparkplug(now, ...declared(30, 1))],
    [topic("DDATA", "old/vat"), sparkplug(now + 1, { alias: 1, int: 31 })],
    [topic("NDEATH", "old"), sparkplug(now - DAY_MS, bdSeq(1))],
  );

  await t.step("a Sparkplug sender has one row, which says if it is dead", async () => {
    await show({ table: "sparkplug" });
    assert.deepEqual(await lastValues("vat"), [
      `${topic("DDATA")}||275|6`,
      `${topic("DDATA", "old/vat")}|dead|31|1`,
      `${topic("NDATA", "line")}||–|–`,
      `${topic("NDATA", "old")}|dead|–|–`,
    ]);
    await browser.until("#plot .legend", "^line/oven275old/vat31$");
  });

  await t.step("the plot behind an alert has the births, and so has its rule", async () => {
    await browser.go(page);
    await browser.until("#alerts", "is 275");
    await browser.click("#alerts a[href*=oven]");
    await browser.until("#plot .figures", "^275.*min 200.*max 275");
    assert.match(await ruleDialog(), /topic: "spBv1.0\/dairy\/\+\/line\/oven"/);
    await browser.go(`${page}#topics?topic=${topic("DBIRTH", "old/vat")}`);
    await browser.until("#plot .figures", "^31.*min 30");
    assert.match(await ruleDialog(), /topic: "spBv1.0\/dairy\/\+\/old\/vat"/);
  });
  assert.deepEqual((await browser.heard()).complaints, []);
});

Deno.test("a sender's values outlast much data, and only its data can be overdue", async () => {
  await using site = await startPlant(true);
  const now = Date.now() - 60_000;
  const data = (rest: string, count: number) =>
    Array.from({ length: count }, (_, i) => (
      [topic("DDATA", rest), sparkplug(now + 9 + i, { alias: 1, int: 21 })] as const
    ));
  await site.publish(
    [topic("NBIRTH", "line"), sparkplug(now, bdSeq(1))],
    [topic("DBIRTH"), sparkplug(now, ...declared(20, 5))],
    [topic("DBIRTH", "line/vat"), sparkplug(now, ...declared(20, 5))],
    [topic("DDATA", "line/vat"), sparkplug(now + 1, declared(0, 6)[1])],
    ...data("line/oven", 510),
    ...data("line/vat", 510),
    [topic("DBIRTH"), "x"],
    [topic("DDATA"), sparkplug(now + 999, { alias: 9, int: 1 })],
  );
  const { misfits } = await site.get("ingest/sparkplug/misfits");
  assert.match(JSON.stringify(misfits), /cannot be read as Sparkplug B: index out of range/);
  assert.match(JSON.stringify(misfits), /for a rebirth\. Your Sparkplug host.*request_rebirth/);

  // A running broker would move its rows along with the clock.
  await site.broker.stop();
  Deno.writeTextFileSync(`${site.broker.directory}/clock`, "+2d\n");
  await site.broker.startAgain();
  const listed = async (query: string) =>
    (await site.get(`ingest/sparkplug/${query}`)).rows as Record<string, unknown>[];
  assert.deepEqual(
    (await listed("devices?by=_sender")).map((row) => [row._topic, row.temperature, row._silent]),
    [
      [topic("DDATA"), 21, 1],
      [topic("DDATA", "line/vat"), 21, 1],
      [topic("NDATA", "line"), null, 0],
    ],
  );
  const pressure = async (rest: string) =>
    (await listed(`devices?by=_sender&topic=${topic("DDATA", rest)}`))[0].pressure;
  assert.deepEqual([await pressure("line/oven"), await pressure("line/vat")], [5, 6]);
  // With a further column in `by`, the older data is not searched.
  const { row_marks: [marks] } = await site.get("ingest/sparkplug/devices?by=_sender,node");
  assert.deepEqual(marks.of_birth, ["pressure"]);
  const silent = (await listed("devices")).filter(({ _silent }) => _silent);
  assert.deepEqual(silent.map(({ _topic }) => _topic), [
    topic("DDATA"),
    topic("DDATA", "line/vat"),
  ]);
});

Deno.test("a state that returns after a birth is a change of its sender", async () => {
  await using site = await startPlant();
  const now = Date.now() - 60_000;
  await site.publish(
    ...[0, 1, 2, 3].map((i) =>
      [topic(i % 2 ? "DDATA" : "DBIRTH"), sparkplug(now + i, ...declared(i % 2, 0))] as const
    ),
    [topic("DCMD"), sparkplug(now + 4, ...declared(9, 0))],
  );
  const query = `by=_sender&values=temperature&_topic.eq=${topic("DDATA")}`;
  const { rows } = await site.get(`ingest/sparkplug/changes?${query}`);
  assert.deepEqual(rows.map(({ temperature }: never) => temperature), [0, 1, 0, 1]);
  const refused = await site.request(`ingest/sparkplug/series?${query}&every=1h&figures=increase`);
  assert.match(refused.body, /write by=_topic/);
});
