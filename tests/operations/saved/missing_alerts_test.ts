/** The alerts of the page's file, while that file is missing. */
import assert from "node:assert/strict";
import { loadConfiguration } from "../../../src/config/load.ts";
import { DEFAULT_LOAD_OPTIONS } from "../../../src/config/walk.ts";
import { lossesIn } from "../../../src/server/dry_run/stored.ts";
import { InProcessServer, SECOND } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { PageRequests } from "./page_requests.ts";

const WET = { value: "wet", equals: "true" };

class Site extends InProcessServer {
  readonly page = new PageRequests(this.operationsPort);
  readonly edits = `${this.place.directory}/edits.yaml`;

  static async open(rule) {
    const channels = "phone: {type: append, filter: $SYS/alerts/r/c/#}";
    const site = new Site({ editsFile: "edits.yaml", channels });
    await site.start();
    await site.page.change("add-route", { route: { filter: "c/#", table: "c" } });
    await site.page.change("add-rule", { name: "r", rule: { table: "c", ...rule } });
    return site;
  }

  say(device: string, wet = true) {
    return this.publish([`c/${device}`, { wet }, { retain: true }]);
  }

  async run(seconds: number) {
    for (let i = 0; i < seconds; i++) await this.time.pass(SECOND);
  }

  async expectTold(...wanted: string[]) {
    const told = () =>
      this.payloads("phone").map((text) => JSON.parse(text)).map((it) => `${it.topic} ${it.state}`);
    await this.run(2);
    await until("the messages", () => told().length >= wanted.length);
    assert.deepEqual(told().sort(), wanted.sort());
  }

  async listed() {
    return (await this.answer("alerts")).alerts.filter(({ table }) => table === "c")
      .map(({ topic }) => topic).sort();
  }

  async advice() {
    const options = { ...DEFAULT_LOAD_OPTIONS, readFile: Deno.readFileSync };
    const { configuration } = loadConfiguration(this.file, options);
    return (await lossesIn([...configuration.storage.providers.values()][0], configuration))[0]
      .says;
  }
}

const LOSSES = {
  "a reload": (site) => site.reload({}),
  "two starts": (site) => site.restart().then(() => site.run(2)).then(() => site.restart()),
};

for (const [name, apply] of Object.entries(LOSSES)) {
  Deno.test(`K30 after ${name} without the file, Put back tells only what has changed`, async () => {
    await using site = await Site.open(WET);
    for (const device of ["stays", "dries"]) await site.say(device);
    const first = ["c/stays firing", "c/dries firing"];
    await site.expectTold(...first);
    Deno.removeSync(site.edits);
    await apply(site);
    await site.say("dries", false);
    await site.say("new");
    await site.page.change("add-route", { route: { filter: "other", table: "other" } });
    await site.expectTold(...first);
    assert.deepEqual(await site.listed(), ["c/dries", "c/stays"]);
    assert.match(await site.advice(), /the page's file is missing.*Put back/);

    await site.page.change("put-back", { retained: true });
    await site.expectTold(...first, "c/dries resolved", "c/new firing");
    assert.deepEqual(site.sql("SELECT count(*) FROM c"), [4]);
    await site.restart();
    assert.deepEqual(await site.listed(), ["c/new", "c/stays"]);
  });

  Deno.test(`K30 after ${name} without the file, a silence counts only what the broker could hear`, async () => {
    await using site = await Site.open({ silent_for: "20s" });
    for (const device of ["dead", "back"]) await site.say(device);
    await until(
      "the silence",
      () => site.run(1).then(async () => (await site.listed()).length === 2),
      undefined,
      1,
    );
    await site.say("well");
    Deno.removeSync(site.edits);
    await apply(site);
    await site.run(30);
    await site.say("back");
    await site.publish(["c/well", {}]);
    await site.page.change("put-back", { retained: true });
    await site.expectTold("c/dead firing", "c/back firing", "c/back resolved");
    await site.run(2);
    assert.deepEqual(await site.listed(), ["c/dead"]);
  });
}

Deno.test("K30 Dismiss and Discard resolve the alerts of a missing file", async () => {
  await using site = await Site.open(WET);
  for (const device of ["a", "b"]) await site.say(device);
  Deno.removeSync(site.edits);
  await site.restart();
  assert.equal(await site.act("dismiss-device", { topic: "c/a" }), 200);
  await site.expectTold("c/a firing", "c/b firing", "c/a resolved");
  await site.page.change("discard-copy");
  await site.expectTold("c/a firing", "c/b firing", "c/a resolved", "c/b resolved");
  assert.match(await site.advice(), /drop it/);
});

Deno.test("K30 a site that removes the key edits_file has its saved alerts resolved", async () => {
  await using site = await Site.open(WET);
  await site.say("a");
  Deno.removeSync(site.edits);
  await site.restart();
  await site.expectTold("c/a firing");
  site.configure({ editsFile: undefined, alerts: "broker: true" });
  await site.restart();
  await site.expectTold("c/a firing", "c/a resolved");
});

for (const [name, apply] of Object.entries(LOSSES)) {
  Deno.test(`K32 after ${name} without the file, a deleted device leaves no alert and no history`, async () => {
    await using site = await Site.open(WET);
    for (const device of ["gone", "stays"]) await site.say(device);
    Deno.removeSync(site.edits);
    await apply(site);
    await site.answer(`${name === "a reload" ? "ingest/c" : "data"}?topic=c/gone`, "DELETE");
    await site.expectTold("c/gone firing", "c/stays firing", "c/gone resolved");
    await site.page.change("discard-copy", {});
    await site.run(2);
    const { rows } = await site.answer("alerts/history?rule=r");
    assert.deepEqual(rows.map(({ topic }) => topic), ["c/stays"]);
  });
}
