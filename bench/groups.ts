/**
 * How fast a stored log is read and acknowledged at QoS 1: by one plain subscriber, and by groups.
 *
 *     deno run -A bench/groups.ts [--smoke]
 */
import { filled } from "../tests/support/eager_client.ts";
import { encodeSubscribe } from "../tests/support/mqtt_bytes.ts";
import { type Running, saguin } from "./support/brokers.ts";
import { BenchClient } from "./support/client.ts";
import { median, processorSeconds, table, whole } from "./support/measure.ts";

const SMOKE = Deno.args.includes("--smoke");
const RECORDS = SMOKE ? 3_000 : 100_000;
const ROUNDS = SMOKE ? 1 : 7;
const PAYLOAD = "x".repeat(128);
const PUBLISH = 3;

const READERS = [
  { name: "one plain subscriber", members: 1, share: () => "" },
  { name: "group of 1", members: 1, share: (run: number) => `$share/${run}/` },
  { name: "group of 4", members: 4, share: (run: number) => `$share/${run}/` },
  { name: "ordered group of 4", members: 4, share: (run: number) => `$share/${run}:ordered/` },
];

/** Acknowledges what one read brings in one write. */
function acknowledging(client: BenchClient, counted: (records: number) => void): Promise<void> {
  const pubacks: number[] = [];
  return client.run((first, bytes, at) => {
    if (first >> 4 !== PUBLISH) return;
    const id = at + 2 + (bytes[at] << 8 | bytes[at + 1]);
    pubacks.push(0x40, 2, bytes[id], bytes[id + 1]);
  }, async () => {
    const bytes = Uint8Array.from(pubacks.splice(0));
    await client.write(bytes);
    counted(bytes.length / 4);
  });
}

async function read({ port, pid }: Running, run: number, members: number, filter: string) {
  const clients = await Promise.all(
    Array.from(
      { length: members },
      (_, i) => BenchClient.open(port, { level: 5, clientId: `${run}-${i}`, expiry: 60 }),
    ),
  );
  const [began, spent] = [performance.now(), processorSeconds(pid)];
  let left = RECORDS;
  await Promise.all(clients.map(async (client) => {
    await client.write(encodeSubscribe({ subscriptions: [{ filter, qos: 1 }] }));
    await acknowledging(client, (records) => {
      if ((left -= records) <= 0) clients.forEach((each) => each.close());
    });
  }));
  return {
    rate: 1_000 * RECORDS / (performance.now() - began),
    microseconds: 1e6 * (processorSeconds(pid) - spent) / RECORDS,
  };
}

await using broker = await saguin("sqlite", { channels: "log:\n  type: append" }).start();
await filled(broker.port, RECORDS, (i) => [`log/${i % 200}`, PAYLOAD]);
const results = READERS.map((): Awaited<ReturnType<typeof read>>[] => []);
for (let run = 0; run < ROUNDS * READERS.length; run++) {
  const { members, share } = READERS[run % READERS.length];
  results[run % READERS.length].push(await read(broker, run, members, `${share(run)}log/#`));
}
const rates = results.map((runs) => median(runs.map(({ rate }) => rate)));
console.log(`${whole(RECORDS)} records of 128 bytes on 200 topics, SQLite, medians of ${ROUNDS}\n`);
console.log(table(
  ["reader", "records a second", "against plain", "broker's processor, us a record"],
  READERS.map(({ name }, i) => [
    name,
    whole(rates[i]),
    (rates[i] / rates[0]).toFixed(2),
    median(results[i].map(({ microseconds }) => microseconds)).toFixed(1),
  ]),
));
