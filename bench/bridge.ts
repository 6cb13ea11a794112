/**
 * A backlog leaves a gateway: to a local durable subscriber, over a bridge, and over mosquitto's
 * bridge. The same few lines take and acknowledge it in each case, but for the row to another saguin.
 */
import { parseArgs } from "node:util";
import { ConnLink } from "../src/doors/conn_link.ts";
import { rule, Site, to } from "../tests/bridge/sites.ts";
import { encodeConnect, encodePublish, encodeSubscribe } from "../tests/support/mqtt_bytes.ts";
import { freePort } from "../tests/support/ports.ts";
import { sleep, until } from "../tests/support/wait.ts";
import { WireClient } from "../tests/support/wire.ts";
import { load, mosquittoWith } from "./support/brokers.ts";
import type { LoadResult } from "./support/load.ts";
import { processorSeconds, residentBytes, table, whole } from "./support/measure.ts";

const { values } = parseArgs({
  options: { smoke: { type: "boolean" }, records: { type: "string" }, topics: { type: "string" } },
});
const RECORDS = Number(values.records ?? (values.smoke ? 10_000 : 1_000_000));
const TOPICS = Number(values.topics ?? 500);
const MEASURE_MS = values.smoke ? 100 : 1_500;
const BATCH = 1_000;

/** Acknowledges every PUBLISH of MQTT 5 at QoS 1, and accepts a CONNECT with `window` as Receive Maximum. */
class Taker implements Disposable {
  count = 0;
  readonly #link: ConnLink;

  constructor(conn: Deno.TcpConn, private readonly window: number) {
    conn.setNoDelay(true);
    this.#link = new ConnLink(conn);
    // A write fails when the measurement is over.
    this.#run().catch(() => {});
  }

  async #run(): Promise<void> {
    const bytes = new Uint8Array(256 * 1024);
    for (let end = 0, read; (read = await this.#link.read(bytes.subarray(end)));) {
      const answers: number[] = [];
      let at = 0;
      for (end += read; at + 2 <= end;) {
        const long = bytes[at + 1] >> 7;
        const body = at + 2 + long;
        const next = body + (bytes[at + 1] & 0x7f) + long * 128 * bytes[at + 2];
        if (next > end) break;
        if (bytes[at] === 0x10) {
          answers.push(0x20, 6, 0, 0, 3, 0x21, this.window >> 8, this.window & 0xff);
        } else if (bytes[at] >> 4 === 3) {
          const id = body + 2 + bytes[body + 1];
          answers.push(0x40, 2, bytes[id], bytes[id + 1]);
          this.count++;
        }
        at = next;
      }
      bytes.copyWithin(0, at, end);
      end -= at;
      if (answers.length > 0) await this.#link.write(Uint8Array.from(answers));
    }
  }

  [Symbol.dispose](): void {
    this.#link.close();
  }
}

async function fill(port: number, records: number): Promise<void> {
  using client = await WireClient.connected(port, { clientId: "filler", level: 4 });
  const payload = new Uint8Array(128);
  const packets = Array.from(
    { length: BATCH },
    (_, n) =>
      encodePublish({ level: 4, topic: `log/${n % TOPICS}`, payload, qos: 1, packetId: n + 1 }),
  );
  const batch = await new Blob(packets).bytes();
  for (let sent = 0; sent < records; sent += BATCH) {
    await client.send(batch);
    for (let answers = 0; answers < BATCH;) answers += (await client.some()).length;
  }
}

type Process = { readonly port: number; readonly pid: number };

async function p99({ port }: Process): Promise<string> {
  const options = { topic: "orders", warmup: MEASURE_MS / 5, measure: MEASURE_MS / 1.5 };
  return whole(
    (await load<LoadResult>({ name: "the gateway", port }, "load.ts", options)).p99 ?? NaN,
  );
}

const rows: string[][] = [];

function mebibytes({ pid }: Process): string {
  return whole(residentBytes(pid) / 2 ** 20);
}

/** First the rate alone, then a publisher beside what is left of the backlog. */
async function measure(name: string, gateway: Process, count: () => number | Promise<number>) {
  await until(`the first record of ${name}`, async () => await count() > 0, 60_000);
  await sleep(MEASURE_MS / 1.5);
  const [before, began, used] = [await count(), performance.now(), processorSeconds(gateway.pid)];
  while (performance.now() < began + MEASURE_MS && await count() < RECORDS) await sleep(100);
  const taken = await count() - before;
  const rate = taken / (performance.now() - began) * 1_000;
  const cost = (processorSeconds(gateway.pid) - used) / taken * 1e6;
  const latency = await p99(gateway);
  const beside = await count() < RECORDS ? latency : "drained";
  rows.push([name, whole(rate), cost.toFixed(1), beside, mebibytes(gateway)]);
}

async function farSide(port: number, window = 20): Promise<Taker> {
  using listener = Deno.listen({ hostname: "127.0.0.1", port });
  return new Taker(await listener.accept(), window);
}

async function subscriber(site: Site, receiveMaximum: number): Promise<void> {
  const conn = await Deno.connect({ hostname: "127.0.0.1", port: site.port });
  using taker = new Taker(conn, receiveMaximum);
  const properties = { sessionExpiry: 60, receiveMaximum };
  await conn.write(encodeConnect({ level: 5, clientId: `local-${receiveMaximum}`, properties }));
  await conn.write(encodeSubscribe({ level: 5, subscriptions: [{ filter: "log/#", qos: 1 }] }));
  await measure(`local subscriber, window ${receiveMaximum}`, site.broker, () => taker.count);
}

/** With its defaults. A bridge of another name begins at the oldest record again. */
function begin(site: Site, port: number): Promise<void> {
  return site.crash({ bridges: { [`to${port}`]: to({ port }, [rule("out", "log/#")]) } });
}

async function bridge(site: Site, window: number): Promise<void> {
  const port = freePort();
  await begin(site, port);
  // The subscribers met a process that had published before, and a cold one would show in the p99.
  await p99(site.broker);
  using taker = await farSide(port, window);
  await measure(`bridge, peer's window ${window}`, site.broker, () => taker.count);
}

async function intoSaguin(site: Site): Promise<void> {
  await using central = await Site.start();
  await begin(site, central.port);
  const sent = async () => (await site.bridge(undefined, `to${central.port}`)).sent;
  await measure("bridge into saguin", site.broker, sent);
}

async function mosquittoBridge(): Promise<void> {
  const [port, far] = [freePort(), freePort()];
  const first = farSide(far);
  await using gateway = await mosquittoWith(
    `listener ${port} 127.0.0.1\nallow_anonymous true\nconnection up\naddress 127.0.0.1:${far}\n` +
      "topic log/# out 1\nbridge_protocol_version mqttv50\nnotifications false\nrestart_timeout 1\n",
    port,
    20,
  );
  (await first)[Symbol.dispose]();
  await fill(port, RECORDS);
  using taker = await farSide(far);
  await measure("mosquitto's bridge, window 20", gateway, () => taker.count);
}

{
  await using site = await Site.start({
    bridges: { up: to({ port: freePort() }, [rule("out", "log/#")]) },
  });
  for (const share of [0.2, 0.8]) {
    await fill(site.port, RECORDS * share);
    const { lag_records } = await site.bridge(() => true);
    const figures = [await p99(site.broker), mebibytes(site.broker)];
    rows.push([`link down, ${whole(lag_records)} waiting`, "", "", ...figures]);
  }
  const windows = values.smoke ? [20] : [20, 256];
  for (const window of windows) await subscriber(site, window);
  for (const window of windows) await bridge(site, window);
  if (!values.smoke) await intoSaguin(site);
}
await mosquittoBridge();
console.log(`${whole(RECORDS)} records of 128 bytes on ${TOPICS} topics`);
console.log(table(["", "records/s", "processor us each", "PUBACK p99 us", "resident MiB"], rows));
