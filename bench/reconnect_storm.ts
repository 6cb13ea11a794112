/**
 * Ten thousand new durable sessions with a Will connect and subscribe at once, while ten publishers
 * send. Then they lose their connections at one moment and connect again. Prints what the PUBACKs took
 * before and during that storm, how long CONNACKs took, and what it cost in memory; ends with code 1
 * when an acknowledged publish is lost, or a CONNACK came later than promised. Each flush takes
 * `--flush-ms` longer, as on a slow card. That needs strace, unless it is 0.
 *
 *     deno run -A bench/reconnect_storm.ts --sessions 10000 --providers sqlite
 *
 * It then compares storms through a login back end that takes 50 ms. `--back-end MS` runs only this
 * comparison, and `--back-end none` leaves it out.
 *
 *     deno run -A bench/reconnect_storm.ts --back-end 50
 */
import { parseArgs } from "node:util";
import { executable } from "../tests/support/broker_process.ts";
import { compareBackEnds } from "./support/back_end_storm.ts";
import { saguin } from "./support/brokers.ts";
import { FlushTrace } from "./support/flushes.ts";
import { table, whole } from "./support/measure.ts";
import { runStorm, type Spread, STORM_CHANNELS, type StormResult } from "./support/storm.ts";

const MIB = 1024 * 1024;
/** The slowest CONNACK of a storm. */
const CONNACK_MS = 10_000;
const BACK_END_MS = 50;

const { values } = parseArgs({
  options: {
    sessions: { type: "string" },
    publishers: { type: "string", default: "10" },
    rate: { type: "string", default: "2000" },
    before: { type: "string" },
    providers: { type: "string", default: "sqlite,memory" },
    "flush-ms": { type: "string", default: "20" },
    "back-end": { type: "string" },
    smoke: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
if (values.help) {
  console.log(
    "bench/reconnect_storm.ts [--sessions 10000] [--publishers 10] [--rate 2000 publishes a second] " +
      "[--before 5 seconds] [--providers sqlite,memory] [--flush-ms 20] " +
      "[--back-end 50 ms|none] [--smoke]",
  );
  Deno.exit(0);
}
const backEnd = values["back-end"];
const devices = Number(values.sessions ?? (values.smoke ? 100 : 10_000));
if (backEnd !== undefined && backEnd !== "none") {
  Deno.exit(await compareBackEnds(devices, Number(backEnd)) ? 0 : 1);
}
const sessions = Number(values.sessions ?? (values.smoke ? 500 : 10_000));
const beforeMs = Number(values.before ?? (values.smoke ? 0.5 : 5)) * 1_000;
const flushMs = Number(values["flush-ms"]);

async function storm(provider: string): Promise<StormResult> {
  using card = flushMs > 0 ? new FlushTrace(flushMs) : undefined;
  const broker = saguin(provider, {
    provider: provider === "memory" ? "memory" : "sqlite",
    channels: STORM_CHANNELS,
    // Everybody at once, and a slow CONNACK shall be seen as slow, not as a connection that was cut.
    limits: "max_connect_rate: none\nmax_connections: 20000\nconnect_timeout: 60s",
  }, [...card?.prefix ?? [], executable()]);
  await using running = await broker.start();
  return await runStorm({
    port: running.port,
    pid: running.pid,
    sessions,
    publishers: Number(values.publishers),
    rate: Number(values.rate),
    beforeMs,
  });
}

const ms = (value: number) => value < 10 ? value.toFixed(2) : whole(value);
const mib = (value: number) => whole(value / MIB);

function row(name: string, { count, p50, p99, worst }: Spread): string[] {
  return [name, whole(count), ms(p50), ms(p99), ms(worst)];
}

let broken = false;
for (const provider of values.providers.split(",")) {
  console.error(`${provider}: ${whole(sessions)} sessions ...`);
  const result = await storm(provider);
  const { before, during, firstConnack, connack, rss } = result;
  console.log(
    `\n${
      whole(sessions)
    } durable sessions reconnect on ${provider}, ${values.publishers} publishers at ` +
      `${whole(Number(values.rate))} a second in all, ${flushMs} ms added to each flush\n`,
  );
  console.log(table(
    ["milliseconds", "count", "p50", "p99", "worst"],
    [
      row("CONNACK of a new session", firstConnack),
      row("CONNACK of a returning session", connack),
      row("PUBACK before the return", before),
      row("PUBACK during the return", during),
    ],
  ));
  const slowest = Math.max(firstConnack.worst, connack.worst);
  console.log(
    `\nThe slowest CONNACK took ${ms(slowest)} ms, and ${whole(CONNACK_MS)} are allowed.\n` +
      `The last one of the return came after ${ms(result.lengthMs)} ms; ${
        whole(result.resumed)
      } sessions resumed, ` +
      `the last had what it was owed after ${ms(result.caughtUpMs)} ms.\n` +
      `${whole(result.acknowledged)} publishes acknowledged, ${
        whole(result.lost)
      } lost. Resident MiB: ` +
      `${mib(rss.before)} before, ${mib(rss.peak)} at most, ${mib(rss.after)} after.`,
  );
  if (result.lost > 0 || result.resumed < sessions || slowest > CONNACK_MS) broken = true;
}
if (backEnd === undefined && !await compareBackEnds(devices, BACK_END_MS)) broken = true;
if (broken) {
  console.error("\nA session was not resumed, a publish was lost, or a CONNACK took over 10 s.");
  Deno.exit(1);
}
