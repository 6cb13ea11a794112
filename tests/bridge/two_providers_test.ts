/** A busy topic whose channel and table are in different providers, of which one refuses. */
import assert from "node:assert/strict";
import type { Place } from "../support/broker_process.ts";
import { until } from "../support/wait.ts";
import { BadLink } from "./peers.ts";
import { BridgeSite, Ear, numbered, publish, rule, to } from "./sites.ts";

const TOPIC = "orders/a";
const COUNT = 100;
const LINES = numbered(COUNT, (n) => `${TOPIC}={"n":${n},"rest":"${".".repeat(900)}"}`);

/** Returns the numbers in the table, oldest first, after the channel has filled up and grown. */
async function rowsAfterRefusal(direction: "in" | "out", more: object = {}): Promise<number[]> {
  const target = { port: 0 };
  using link = new BadLink(target);
  const bridges = { up: to(link, [rule(direction, "orders/#")], more) };
  const plan = (bound: string) => ({
    ...direction === "in" && { bridges },
    limits: "max_message_size: 4KiB",
    channels: `orders: {type: append, max_bytes: ${bound}}`,
    otherProviders: ({ directory }: Place) => `rows: {type: sqlite, file_path: ${directory}/r.db}`,
    ingest: `storage: rows\nroutes: [{filter: ${TOPIC}, table: t}]`,
  });
  link.open = false;
  await using centre = await BridgeSite.start(plan("64KiB"));
  await using gateway = await BridgeSite.start(direction === "out" ? { bridges } : {});
  await publish(gateway, ...LINES);
  target.port = (direction === "in" ? gateway : centre).port;
  link.open = true;
  if (direction === "out") await gateway.bridge(({ held }) => held);
  else await centre.said(/a bridge cannot store what comes in/);
  await centre.crash(plan("1MiB"));
  using ear = await Ear.at(centre, TOPIC, 1);
  await ear.upTo(LINES);
  return await until("the last row", async () => {
    const { rows } = JSON.parse(await centre.get("/v1/operations/ingest/t?limit=1000"));
    const numbers = rows.reverse().map(({ doc }) => doc.n);
    return numbers.includes(COUNT - 1) && numbers;
  });
}

const ALL = Array.from({ length: COUNT }, (_, n) => n);

Deno.test("D18.25 a record of a saguin gets one row, although its channel refused it", async () => {
  assert.deepEqual(await rowsAfterRefusal("out"), ALL);
});

Deno.test("D18.25 records without an id get their rows in order, although a channel refused one", async () => {
  const numbers = await rowsAfterRefusal("in", { protocol_version: "3.1.1" });
  // Each try of the refused record adds a row, and so does one that the kill left unacknowledged.
  assert.equal(numbers.indexOf(COUNT - 1), numbers.length - 1, `${numbers}`);
  assert.deepEqual([...new Set(numbers)], ALL);
});
