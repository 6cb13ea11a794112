/**
 * What a lone reading costs on the link between two saguins and on both disks, beside older
 * executables.
 *
 *     deno run -A bench/lone_readings.ts --beside /usr/bin/saguin --readings 200
 */
import { parseArgs } from "node:util";
import { BadLink } from "../tests/bridge/peers.ts";
import { published } from "../tests/support/clients.ts";
import { sleep } from "../tests/support/wait.ts";
import { WireClient } from "../tests/support/wire.ts";
import { plainSaguin } from "./support/brokers.ts";
import { table, whole, writtenBytes } from "./support/measure.ts";

const { values: { acknowledge, beside, readings, smoke } } = parseArgs({
  options: {
    acknowledge: { type: "string", default: "synced" },
    beside: { type: "string", multiple: true, default: [] },
    readings: { type: "string", default: "200" },
    smoke: { type: "boolean", default: false },
  },
});
/** Long enough for the gateway to store its position after each reading. */
const PAUSE_MS = 300;
const [WARM_UP, COUNT] = smoke ? [1, 1] : [10, Number(readings)];
const providerKeys = `acknowledge: ${acknowledge}`;

async function costs(executable: string | undefined): Promise<string[]> {
  const channels = 'readings: {type: append, filter: "sites/+/readings/#"}';
  await using centre = await plainSaguin("centre", { channels, providerKeys }, executable).start();
  using link = new BadLink(centre);
  const rule = { direction: "out", filter: "readings/#", topic: "sites/north/readings/$#" };
  const bridge = { peer: `tcp://127.0.0.1:${link.port}`, client_id: "north", topics: [rule] };
  await using gateway = await plainSaguin("gateway", {
    channels: "readings: {type: append}",
    bridges: `centre: ${JSON.stringify(bridge)}`,
    providerKeys,
  }, executable).start();
  using device = await WireClient.connected(gateway.port, { clientId: "device" });
  const send = async (count: number) => {
    for (let n = 0; n < count; n++) {
      await published(device, `readings/press${n % 5}`, `{"n":${n},"temp":21.5}`);
      await sleep(PAUSE_MS);
    }
    return [link.bytes, link.segments, writtenBytes(gateway.pid), writtenBytes(centre.pid)];
  };
  const before = await send(WARM_UP);
  const [bytes, segments, ...disks] = (await send(COUNT)).map((n, i) => (n - before[i]) / COUNT);
  return [executable ?? "this version", bytes.toFixed(1), segments.toFixed(2), ...disks.map(whole)];
}

console.log(table(
  ["a reading costs", "link bytes", "segments", "gateway's disk", "centre's disk"],
  await Promise.all([undefined, ...beside].map(costs)),
));
