/**
 * Ten thousand clients connect as fast as they can, and then all leave. Prints what that costs the
 * broker with presence off and on, while one subscriber reads every event.
 *
 *     deno run -A bench/presence.ts --clients 10000 --providers sqlite
 */
import { parseArgs } from "node:util";
import { until } from "../tests/support/wait.ts";
import { saguin } from "./support/brokers.ts";
import { BenchClient } from "./support/client.ts";
import { processorSeconds, residentBytes, table, whole, writtenBytes } from "./support/measure.ts";
import { subscribePacket } from "./support/packets.ts";

const MIB = 1024 * 1024;
/** The connections that are being opened at a time. */
const ABREAST = 200;
const PUBLISH = 3;
const SUBACK = 9;

const { values } = parseArgs({
  options: {
    clients: { type: "string" },
    providers: { type: "string", default: "sqlite,memory" },
    smoke: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
if (values.help) {
  console.log("bench/presence.ts [--clients 10000] [--providers sqlite,memory] [--smoke]");
  Deno.exit(0);
}
const count = Number(values.clients ?? (values.smoke ? 200 : 10_000));

async function storm(provider: "sqlite" | "memory", presence: boolean): Promise<string[]> {
  await using broker = await saguin(provider, {
    provider,
    limits: "max_connect_rate: none\nmax_connections: 20000\nconnect_timeout: 60s",
    broker: `presence: ${presence}`,
    logLevel: "error",
  }).start();
  const { port, pid } = broker;
  const heard: Record<number, number> = { [PUBLISH]: 0, [SUBACK]: 0 };
  const watcher = await BenchClient.open(port, { clientId: "watcher", level: 5 });
  const reading = watcher.run((first) => void heard[first >> 4]++);
  await watcher.write(subscribePacket(5, "$SYS/brokers/+/clients/#", 0));
  await until("the SUBACK", () => heard[SUBACK] > 0);
  const [processor, written, began] = [processorSeconds(pid), writtenBytes(pid), performance.now()];

  const clients: BenchClient[] = [];
  let next = 0;
  await Promise.all(Array.from({ length: ABREAST }, async () => {
    while (next < count) {
      clients.push(await BenchClient.open(port, { clientId: `device-${next++}`, level: 5 }));
    }
  }));
  const connectedMs = performance.now() - began;
  await until("the connected events", () => !presence || heard[PUBLISH] >= count, 120_000);
  const resident = residentBytes(pid);
  for (const client of clients) client.close();
  await until("the disconnected events", () => !presence || heard[PUBLISH] >= 2 * count, 120_000);
  let used = -1;
  await until("the broker to rest", () => used === (used = processorSeconds(pid)), 120_000, 500);
  watcher.close();
  await reading;
  return [
    `${provider}, presence ${presence ? "on" : "off"}`,
    whole(connectedMs),
    (used - processor).toFixed(1),
    whole((writtenBytes(pid) - written) / MIB),
    whole(resident / MIB),
  ];
}

const rows: string[][] = [];
for (const provider of values.providers.split(",")) {
  for (const presence of [false, true]) {
    rows.push(await storm(provider === "memory" ? "memory" : "sqlite", presence));
  }
}
const heads = ["last CONNACK, ms", "processor, s", "written, MiB", "resident, MiB"];
console.log(table([`${whole(count)} clients come and go`, ...heads], rows));
