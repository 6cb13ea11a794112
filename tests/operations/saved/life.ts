/** Plays a site's life through the page's requests, beside a model of the readings that it has stored. */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import * as fc from "fast-check";
import { until } from "../../support/wait.ts";
import { SavingSite } from "./site.ts";

const FAMILIES = [
  { table: "zigbee2mqtt", filter: "zigbee2mqtt/+" },
  { table: "tasmota", filter: "tele/+/SENSOR" },
  { table: "barn", filter: "barn/+" },
];

/** The fields of each kind of device. Some need another name as a column. */
const KINDS = [
  ["temperature", "humidity"],
  ["power", "voltage"],
  ["Temperature", "xmin"],
  ["co2", "humidity", "Füllstand"],
  ["device", "lux"],
];

/** Each life has each of these events, in its own order. */
const EVENTS = ["restart", "kill", "restore", "restoreAndPutBack", "restoreAndDiscard"];

const device = fc.tuple(fc.nat(FAMILIES.length - 1), fc.nat(KINDS.length - 1));
const step = fc.tuple(
  fc.constantFrom("report", "report", "open", "open", "remove", "drop"),
  device,
);
const steps = fc.array(step, { minLength: 10, maxLength: 14 });

class Life {
  /** By family: whether its route is saved and runs, its readings, and the fields that were saved. */
  model = FAMILIES.map(() => ({
    isSaved: false,
    runs: false,
    exists: false,
    readings: [],
    fields: [],
  }));
  compared = 0;
  #next = 1;

  constructor(readonly site: SavingSite) {}

  async report(family, kind) {
    const topic = FAMILIES[family].filter.replace("+", `kind${kind}`);
    const payload = Object.fromEntries(KINDS[kind].map((field) => [field, this.#next++ + 0.5]));
    await this.site.publish(topic, payload);
    if (this.model[family].runs) this.model[family].readings.push({ topic, payload });
    return topic;
  }

  /** Opens a topic, and presses each Save that the page offers. */
  async open(family, kind) {
    const topic = await this.report(family, kind);
    const own = this.model[family];
    if (!own.isSaved) await this.site.save(topic);
    Object.assign(own, { isSaved: true, runs: true, exists: true });
    for (const field of KINDS[kind]) {
      if (await this.#column(family, field) === undefined) await this.site.saveField(topic, field);
      if (!own.fields.includes(field)) own.fields.push(field);
    }
  }

  async remove(family) {
    if (this.model[family].isSaved) await this.site.remove(FAMILIES[family]);
    this.model[family].isSaved = false;
  }

  async drop(family) {
    const own = this.model[family];
    const deletion = this.site.change("delete-table", {
      table: FAMILIES[family].table,
      delete_rows: true,
    });
    if (own.runs || !own.exists) return await assert.rejects(deletion, /404/);
    await deletion;
    Object.assign(own, { exists: false, readings: [], fields: [] });
  }

  async restart(meanwhile?) {
    await this.site.restart(meanwhile);
    for (const own of this.model) own.runs = own.isSaved;
  }

  async kill() {
    await this.site.broker.kill();
    await this.site.broker.startAgain();
    for (const own of this.model) own.runs = own.isSaved;
  }

  /** Goes back to a backup that is one Save old. */
  async restore(hasFile = true) {
    const { site } = this;
    await this.open(0, 0);
    await site.backUp();
    const [model, text] = [structuredClone(this.model), Deno.readTextFileSync(site.file)];
    await this.open(1, 1);
    this.model = model;
    await this.restart(async () => {
      await site.restore();
      if (hasFile) Deno.writeTextFileSync(site.file, text);
      else rmSync(site.file);
    });
  }

  /** Returns the families that the copy has. One of them is saved again while it waits. */
  async #loseFile() {
    await this.restore(false);
    const lost = this.model.filter(({ isSaved }) => isSaved);
    for (const own of lost) own.isSaved = own.runs = false;
    await until(
      "the problem",
      async () => `${await this.site.problems()}` === "critical edits_file",
    );
    await this.open(2, 3);
    assert.deepEqual(await this.site.problems(), ["critical edits_file"]);
    return lost;
  }

  async restoreAndPutBack() {
    for (const own of await this.#loseFile()) own.isSaved = own.runs = true;
    await this.site.change("put-back");
  }

  async restoreAndDiscard() {
    await this.#loseFile();
    await this.site.change("discard-copy");
  }

  async #column(family, field) {
    const { rows } = await this.site.get("ingest");
    return rows.find(({ table }) => table === FAMILIES[family].table)?.columns
      .find(({ path }) => `${path}` === field)?.name;
  }

  async check() {
    const { site, model } = this;
    const names = (rows) => rows.map(({ table }) => table).sort();
    const those = (test) => names(FAMILIES.filter((_, i) => test(model[i])));
    assert.deepEqual(names((await site.get("ingest")).rows), those(({ runs }) => runs));
    assert.deepEqual(names(await site.removed()), those(({ runs, exists }) => exists && !runs));
    assert.deepEqual(await site.problems(), []);
    for (const [family, { runs, readings, fields }] of model.entries()) {
      for (const field of runs ? fields : []) {
        const column = await this.#column(family, field);
        const stored = readings.filter(({ payload }) => field in payload);
        for (const [topic, own] of Map.groupBy(stored, ({ topic }) => topic)) {
          const expected = [own.length, own.reduce((sum, { payload }) => sum + payload[field], 0)];
          for (const every of ["1m", "1d"]) {
            const plotted = await site.plotted(FAMILIES[family].table, topic, column, every);
            assert.deepEqual(plotted, expected, `${field} of ${topic}, every ${every}`);
          }
          this.compared += own.length;
        }
      }
    }
  }
}

/** `SAGUIN_SEED` plays another life. */
export async function playLife(usualSeed: number, server?) {
  const seed = Number(Deno.env.get("SAGUIN_SEED") ?? usualSeed);
  const [events] = await fc.sample(fc.shuffledSubarray(EVENTS, { minLength: EVENTS.length }), {
    seed,
    numRuns: 1,
  });
  const days = await fc.sample(steps, { seed, numRuns: events.length, unbiased: true });
  await using site = await SavingSite.start({ server });
  const life = new Life(site);
  for (const [i, event] of events.entries()) {
    for (const [name, device] of days[i]) await life[name](...device);
    await life.check();
    await life[event]();
    await life.check();
  }
  for (const family of FAMILIES.keys()) {
    for (const kind of KINDS.keys()) await life.open(family, kind);
  }
  await life.check();
  assert.ok(life.compared > 50, `only ${life.compared} readings were compared`);
}
