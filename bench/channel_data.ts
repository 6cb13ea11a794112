/**
 * The time and peak memory of `--import` and `--export` for a year of records with payloads of 100
 * bytes, and of the export of one of its days.
 *
 *     deno run -A bench/channel_data.ts --records 100000,1000000 --only sqlite,memory,postgresql
 */
import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { HOUR, jsonLines, NOW, type ProviderChoice, siteOn } from "../tests/cli/channels/site.ts";
import { PostgresServer } from "../tests/interop/postgresql/support/server.ts";
import { executable } from "../tests/support/broker_process.ts";
import { peakMemoryOf, processorSecondsWithChildren, table, whole } from "./support/measure.ts";

const { values } = parseArgs({
  options: {
    records: { type: "string" },
    only: { type: "string", default: "sqlite,memory,postgresql" },
    smoke: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
if (values.help) {
  console.log(
    "bench/channel_data.ts [--records 100000,1000000] [--only sqlite,memory,postgresql] [--smoke]",
  );
  Deno.exit(0);
}
const sizes = (values.records ?? (values.smoke ? "1000" : "100000,1000000")).split(",").map(Number);

const DAY = 24 * HOUR;
const START = NOW - 365 * DAY;

function writeYear(path: string, records: number): void {
  for (let from = 0; from < records; from += 1_000) {
    const lines = Array.from({ length: Math.min(1_000, records - from) }, (_, i) => ({
      offset: from + i + 1,
      id: crypto.randomUUID(),
      topic: `log/device-${i}/state`,
      time: START + Math.floor((from + i) * 365 * DAY / records),
      qos: 1,
      retain: false,
      properties: {},
      payload_encoding: "plain",
      payload: JSON.stringify({ n: from + i, text: "x".repeat(100) }).slice(0, 100),
    }));
    Deno.writeTextFileSync(path, jsonLines(lines), { append: true });
  }
}

async function measured(args: string[]): Promise<{ cell: string; lines: number }> {
  const [began, busy] = [performance.now(), processorSecondsWithChildren()];
  const child = new Deno.Command(executable(), { args, stdout: "piped" }).spawn();
  const counter = new Deno.Command("wc", { args: ["-l"], stdin: "piped", stdout: "piped" }).spawn();
  const [peak] = await Promise.all([peakMemoryOf(child), child.stdout.pipeTo(counter.stdin)]);
  assert.ok((await child.status).success, `${args[0]} failed`);
  const lines = Number(new TextDecoder().decode((await counter.output()).stdout));
  const seconds = [(performance.now() - began) / 1_000, processorSecondsWithChildren() - busy];
  return { cell: [...seconds.map((s) => s.toFixed(1)), whole(peak / 2 ** 20)].join(" / "), lines };
}

const rows: string[][] = [];
for (const provider of values.only.split(",")) {
  await using server = provider === "postgresql" ? await PostgresServer.start() : undefined;
  for (const records of sizes) {
    const name = `year${records}`;
    const choice = (server?.url ?? provider) as ProviderChoice;
    using site = siteOn(choice, `${name}: {type: append, filter: log/#}`);
    const importing = site.importing(name, "");
    writeYear(importing[1], records);
    const exporting = ["--export", site.source, "--channel", name];
    const [from, to] = [200, 201].map((days) => new Date(START + days * DAY).toISOString());
    const runs = [];
    for (const args of [importing, exporting, [...exporting, "--from", from, "--to", to]]) {
      runs.push(await measured(args));
    }
    assert.equal(runs[1].lines, records);
    assert.ok(Math.abs(runs[2].lines - records / 365) <= 1);
    rows.push([provider, whole(records), ...runs.map(({ cell }) => cell)]);
  }
}
console.log("Each cell has wall time in s / processor time in s / peak memory in MiB.");
console.log(table(["Provider", "Records", "Import", "Export", "Export of a day"], rows));
