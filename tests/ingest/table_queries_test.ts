/** The queries of queries.md, from a device's publish to the answer of the operations listener. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { DAY, HOUR, InProcessServer, MINUTE, rulesOf, type Sent } from "../support/server.ts";
import { WireClient } from "../support/wire.ts";

const MIDNIGHT = Date.UTC(2025, 11, 1);
const COLUMNS = "levels: {device: 2}, columns: {ts: TIMESTAMP, value: REAL, other: REAL}";
const INGEST = `routes:
- {filter: plain/+, table: plain, ${COLUMNS}}
- {filter: rolled/+, table: rolled, ${COLUMNS}, rollups: [{table: hours, every: 1h, by: [device], values: [value]}]}
- {filter: keys/+, table: keys}`;

const iso = (ms: number) => new Date(MIDNIGHT + ms).toISOString();

/** A reading each hour from one o'clock on. `undefined` is a message without the value. */
const hourly = (topic: string, values: readonly unknown[]): Sent[] =>
  values.map((value, n) => [topic, { ts: iso((n + 1) * HOUR), value }]);

Deno.test("the queries of a table", async (context) => {
  await using server = await InProcessServer.start({ ingest: INGEST });
  const rows = async (query: string) => (await server.answer(`ingest/${query}`)).rows;
  const column = async (name: string, query: string) => (await rows(query)).map((row) => row[name]);
  const rule = rulesOf(context);

  const FIGURES = ["increase", "increase_resetting", "increase_total"];
  let meters = 0;
  const usesOf = async (values: readonly unknown[]) => {
    const device = `meter${meters++}`;
    await server.publish(...hourly(`plain/${device}`, values));
    const [day] = await rows(
      `plain/series?device=${device}&values=value&every=1d&figures=${FIGURES}`,
    );
    return FIGURES.map((figure) => day[`value_${figure}`]);
  };

  await rule("a counter's use is what the manual's table says", async () => {
    assert.deepEqual(await usesOf([100, 97, 99]), [2, 2, 2]);
    assert.deepEqual(await usesOf([100, 2, 5]), [5, 5, 5]);
    assert.deepEqual(await usesOf([100, 900, 103]), [3, 3, 3]);
    assert.deepEqual(await usesOf([100, 0, 103]), [3, 103, 3]);
    assert.deepEqual(await usesOf([100, 0, 0, 103]), [3, 103, 3]);
    assert.deepEqual(await usesOf([100, 0, 0, 103, 0, 0, 80]), [183, 183, 83]);
  });

  await rule("a message without a number is no reading of a counter, and no zero", async () => {
    const reading = fc.oneof(
      fc.integer({ min: 1, max: 3 }),
      fc.constantFrom(undefined, null, "n/a"),
    );
    await fc.assert(
      fc.asyncProperty(fc.array(reading, { minLength: 3, maxLength: 12 }), async (steps) => {
        let total = 100;
        const values = steps.map((step) => typeof step === "number" ? total += step : step);
        const use = total + 1 - 100;
        assert.deepEqual(await usesOf([100, ...values, total + 1]), [use, use, use]);
      }),
      { seed: 1, numRuns: 12 },
    );
  });

  await rule(
    "each device's rises are summed, and a reading on a boundary closes the bucket before it",
    async () => {
      const at = (
        device: string,
        ms: number,
        value: number,
      ): Sent => [`plain/${device}`, { ts: iso(ms), value }];
      await server.publish(
        ...[[-DAY, 90], [HOUR, 100], [DAY, 104], [DAY + HOUR, 109]].map(([ms, n]) =>
          at("a", ms, n)
        ),
        ...[[HOUR, 5_000], [2 * HOUR, 5_020]].map(([ms, n]) => at("b", ms, n)),
      );
      const query = `plain/series?device=a&device=b&values=value&every=1d&figures=increase&from=${
        iso(0)
      }`;
      assert.deepEqual(await column("value_increase", query), [10 + 4 + 20, 5]);
      assert.deepEqual(await column("value_increase", `${query}&to=${iso(DAY)}`), [10 + 4 + 20]);
    },
  );

  await rule(
    "an answer that has skipped a dropout says so, unless the kind of counter is declared",
    async () => {
      await server.publish(...hourly("plain/dropout", [100, 0, 0, 103]));
      const notes = async (figure: string) =>
        (await server.answer(
          `ingest/plain/series?device=dropout&values=value&every=1d&figures=${figure}`,
        )).notes;
      assert.match(`${await notes("increase")}`, /dropout/);
      assert.equal(await notes("increase_total"), undefined);
    },
  );

  await rule("a rollup gives the figures of the rows, also with a late one", async () => {
    const readings = [[10, 4], [20, 9], [70, 3], [5, 2], [30, undefined]];
    for (const table of ["plain", "rolled"]) {
      for (const [minute, value] of readings) {
        await server.publish([`${table}/kiln`, { ts: iso(minute * MINUTE), value }]);
      }
      const figures = ["count", "sum", "avg", "min", "max", "first", "last"];
      const answer = await server.answer(
        `ingest/${table}/series?device=kiln&values=value&every=1h&figures=${figures}`,
      );
      assert.equal(answer.source, table === "plain" ? "plain" : "hours");
      assert.deepEqual(
        answer.rows.map((row) => figures.map((figure) => row[`value_${figure}`])),
        [[3, 15, 5, 2, 9, 2, 9], [1, 3, 3, 3, 3, 3, 3]],
      );
    }
  });

  await rule(
    "a range has its start and lacks its end, and a date begins at midnight of time_zone",
    async () => {
      await server.publish(
        ...[-2, -1, 0, 22, 23].map((
          hour,
        ): Sent => ["plain/zone", { ts: iso(hour * HOUR), value: hour }]),
      );
      const query = "plain/series?device=zone&values=value&from=2025-12-01&to=2025-12-02";
      assert.deepEqual(await column("value", query), [0, 22, 23]);
      assert.deepEqual(await column("value", `${query}&time_zone=Europe/Berlin`), [-1, 0, 22]);
    },
  );

  await rule(
    "last has the newest value of each column by the rows' times, even from different rows",
    async () => {
      await server.publish(
        ["plain/last", { ts: iso(2), value: 2, other: 20 }],
        ["plain/last", { ts: iso(3), value: 3 }],
        ["plain/last", { ts: iso(1), value: 1, other: 10 }],
      );
      const [{ value, other }] = await rows("plain/last?device=last&values=value,other");
      assert.deepEqual([value, other], [3, 20]);
    },
  );

  await rule(
    "a row from the far future is the last one only until a normally dated one arrives",
    async () => {
      const last = () => column("value", "plain/last?device=ahead&values=value");
      await server.publish(
        ["plain/ahead", { ts: iso(0), value: 1 }],
        ["plain/ahead", {
          ts: "2090-01-01T00:00:00Z",
          value: 2,
        }],
      );
      assert.deepEqual(await last(), [2]);
      await server.publish(["plain/ahead", { ts: iso(1), value: 3 }]);
      assert.deepEqual(await last(), [3]);
    },
  );

  await rule(
    "a Will outranks what arrived before it, and the next message outranks the Will",
    async () => {
      const last = () => column("value", "plain/last?device=dying&values=value");
      const will = {
        topic: "plain/dying",
        payload: JSON.stringify({ ts: iso(2), value: 0 }),
        qos: 1,
      };
      using watcher = await WireClient.connected(server.port, { clientId: "watcher" });
      await watcher.subscribe({ subscriptions: [{ filter: "plain/dying" }] });
      await watcher.expect("suback");
      const device = await WireClient.connected(server.port, { clientId: "dying", will });
      await server.publish(["plain/dying", { ts: iso(3), value: 5 }]);
      await watcher.expectPublish();
      device.close();
      await watcher.expectPublish();
      assert.deepEqual(await last(), [0]);
      await server.publish(["plain/dying", { ts: iso(1), value: 6 }]);
      assert.deepEqual(await last(), [6]);
    },
  );

  await rule(
    "an unset clock's number counts at the time of receipt, and its text stays in 1970",
    async () => {
      await server.publish(
        ["plain/unset", { ts: 12, value: 1 }],
        ["plain/unset", {
          ts: "1970-01-01T00:00:12Z",
          value: 2,
        }],
      );
      const query = "ingest/plain/series?device=unset&values=value&from=-1h";
      const { rows, notes } = await server.answer(query);
      assert.deepEqual(rows.map(({ time, value }) => [Date.parse(time), value]), [[server.now, 1]]);
      assert.match(`${notes}`, /197\d/);
      assert.equal((await server.answer(`${query}&time=received_at`)).returned, 2);
    },
  );

  await rule(
    "changes begins with the last row before the range, and leaves out repeats",
    async () => {
      await server.publish(...hourly("plain/door", [0, 1, 1, 1, undefined, 0, 0, 1]));
      const changes = await rows(`plain/changes?device=door&values=value&from=${iso(3.5 * HOUR)}`);
      assert.deepEqual(
        changes.map(({ time, value }) => [(Date.parse(time) - MIDNIGHT) / HOUR, value]),
        [[3, 1], [6, 0], [8, 1]],
      );
    },
  );

  await rule("a table without columns is queried by the keys of its payloads", async () => {
    await server.publish(
      ["keys/a", { pos: { lat: 1 }, battery: 5 }],
      ["keys/a", { pos: { lat: 2 }, battery: 20 }],
      ["keys/a", { pos: { lat: 3 }, battery: 19 }],
      ["keys/a", { pos: { lat: 4 } }],
    );
    const found = await rows("keys/series?values=pos.lat&battery.lt=20");
    assert.deepEqual(found.map((row) => Object.values(row).at(-1)), [1, 3]);
  });

  await rule(
    "a device is silent after five of its usual pauses, and at least ten minutes",
    async () => {
      const isSilentAfter = async (device: string, pauseMs: number, ...waits: number[]) => {
        for (let n = 0; n < 5; n++) {
          await server.time.leap(pauseMs);
          await server.publish([`plain/${device}`, { ts: server.now, value: n }]);
        }
        const answers = [];
        for (const waitMs of waits) {
          await server.time.leap(waitMs);
          answers.push(...await column("_silent", `plain/devices?topic=plain/${device}`));
        }
        return answers;
      };
      assert.deepEqual(await isSilentAfter("slow", HOUR, 4.5 * HOUR, HOUR), [0, 1]);
      assert.deepEqual(await isSilentAfter("quick", 10_000, 9 * MINUTE, 2 * MINUTE), [0, 1]);
    },
  );

  await rule(
    "deleting a device takes its rows and its figures, and leaves those of others",
    async () => {
      await server.publish(...hourly("rolled/gone", [1, 2]), ...hourly("rolled/stays", [10, 20]));
      const sums = () =>
        column(
          "value_sum",
          "rolled/series?device=gone&device=stays&values=value&every=1h&figures=sum",
        );
      assert.deepEqual(await sums(), [11, 22]);
      await server.answer("data?topic=rolled/gone", "DELETE");
      assert.deepEqual(await sums(), [10, 20]);
      assert.deepEqual(await rows("rolled?device=gone"), []);
    },
  );
});
