/**
 * A backlog leaves a gateway: to a local durable subscriber, over a bridge, and over mosquitto's
 * bridge. The same few lines take and acknowledge it in each case, but for the row to another saguin.
 * A first table compares both bridges on slow and broken links; `--links` prints only that table.
 */
import { parseArgs } from "node:util";
import { ConnLink } from "../src/listeners/conn_link.ts";
import { BridgeSite, rule, to } from "../tests/bridge/sites.ts";
import { encodeConnect, encodePublish, encodeSubscribe } from "../tests/support/mqtt_bytes.ts";
import { freePort } from "../tests/support/ports.ts";
import { sleep, within } from "../tests/support/wait.ts";
import { WireClient } from "../tests/support/wire.ts";
import { badLinkTable } from "./support/bad_links.ts";
import { mosquittoWith } from "./support/brokers.ts";
import { percentile } from "./support/amqp_load.ts";
import { BenchClient } from "./support/client.ts";
import { publishPacket } from "./support/packets.ts";
import {
  alternating,
  median,
  processorSeconds,
  residentBytes,
  table,
  whole,
} from "./support/measure.ts";

const { values } = parseArgs({
  options: {
    links: { type: "boolean" },
    smoke: { type: "boolean" },
    records: { type: "string" },
    topics: { type: "string" },
  },
});
const RECORDS = Number(values.records ?? (values.smoke ? 10_000 : 1_000_000));
const TOPICS = Number(values.topics ?? 500);
const ROUNDS = values.smoke ? 1 : 5;
/** Three stretches a round, and a quarter of the backlog to warm up. */
const STRETCH = Math.floor(RECORDS / ROUNDS / 4);
const PAUSES_MS = [0, 1];
const BATCH = 1_000;

/** Acknowledges every PUBLISH of MQTT 5 at QoS 1, and accepts a CONNECT with `window` as Receive Maximum. */
class Receiver implements Disposable {
  #count = 0;
  #wanted = 0;
  #taken = () => {};
  #goOn = () => {};
  readonly #link: ConnLink;

  constructor(conn: Deno.TcpConn, private readonly window: number) {
    conn.setNoDelay(true);
    this.#link = new ConnLink(conn);
    // A write fails when the measurement is over.
    this.#run().catch(() => {});
  }

  /** Takes so many records, and then stops reading. */
  take(records: number): Promise<void> {
    this.#wanted += records;
    this.#goOn();
    return within("a stretch of the backlog", new Promise((taken) => this.#taken = taken), 120_000);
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
          this.#count++;
        }
        at = next;
      }
      bytes.copyWithin(0, at, end);
      end -= at;
      if (answers.length > 0) await this.#link.write(Uint8Array.from(answers));
      while (this.#count >= this.#wanted) {
        this.#taken();
        await new Promise<void>((go) => this.#goOn = go);
      }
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

/** The p99 in microseconds of a publisher that waits for each PUBACK and then `pauseMs`, during `work`. */
async function p99({ port }: Process, pauseMs: number, work: () => Promise<void>): Promise<number> {
  const client = await BenchClient.open(port, { level: 4, clientId: "press" });
  const packet = publishPacket(4, "orders/1", 1, new Uint8Array(128));
  const took: number[] = [];
  let sent = 0;
  const publishing = client.run(() => took.push(performance.now() - sent), async () => {
    if (pauseMs > 0) await sleep(pauseMs);
    sent = performance.now();
    await client.write(packet);
  });
  await Promise.all([publishing, work().finally(() => client.close())]);
  return percentile(took, 0.99) * 1_000;
}

const down: string[][] = [];
const alone: string[][] = [];
const beside: string[][] = [];

function mebibytes({ pid }: Process): string {
  return whole(residentBytes(pid) / 2 ** 20);
}

/** Records a second, and the gateway's microseconds of processor for each. `drain` says how many it took. */
async function timed({ pid }: Process, drain: () => Promise<number>): Promise<number[]> {
  const [began, used] = [performance.now(), processorSeconds(pid)];
  const taken = await drain();
  return [
    taken / (performance.now() - began) * 1_000,
    (processorSeconds(pid) - used) / taken * 1e6,
  ];
}

/** The backlog leaves in stretches, so that times in which it waits alternate with those in which it drains. */
async function measure(name: string, gateway: Process, receiver: Receiver): Promise<void> {
  const stretch = () => timed(gateway, () => receiver.take(STRETCH).then(() => STRETCH));
  const withPublisher = (pauseMs: number) => async () => {
    let rate = 0;
    const draining = await p99(gateway, pauseMs, async () => void ([rate] = await stretch()));
    return [rate, await p99(gateway, pauseMs, () => sleep(STRETCH / rate * 1_000)), draining];
  };
  await p99(gateway, 0, () => receiver.take(ROUNDS * STRETCH));
  const runs = await alternating(
    ROUNDS,
    [stretch, ...PAUSES_MS.map(withPublisher)],
    (run) => run(),
  );
  const [[rate, cost], ...others] = runs.map((all) =>
    all[0].map((_, i) => median(all.map((run) => run[i])))
  );
  alone.push([name, whole(rate), cost.toFixed(1), mebibytes(gateway)]);
  for (const [i, figures] of others.entries()) {
    beside.push([
      name,
      `${PAUSES_MS[i]}`,
      ...figures.map(whole),
      (figures[2] / figures[1]).toFixed(1),
    ]);
  }
}

async function farSide(port: number, window = 20): Promise<Receiver> {
  using listener = Deno.listen({ hostname: "127.0.0.1", port });
  return new Receiver(await listener.accept(), window);
}

async function subscriber(site: BridgeSite, receiveMaximum: number): Promise<void> {
  const conn = await Deno.connect({ hostname: "127.0.0.1", port: site.port });
  using receiver = new Receiver(conn, receiveMaximum);
  const properties = { sessionExpiry: 60, receiveMaximum };
  await conn.write(encodeConnect({ level: 5, clientId: `local-${receiveMaximum}`, properties }));
  await conn.write(encodeSubscribe({ level: 5, subscriptions: [{ filter: "log/#", qos: 1 }] }));
  await measure(`local subscriber, window ${receiveMaximum}`, site.broker, receiver);
}

/** With its defaults. A bridge of another name begins at the oldest record again. */
function begin(site: BridgeSite, port: number): Promise<void> {
  return site.crash({ bridges: { [`to${port}`]: to({ port }, [rule("out", "log/#")]) } });
}

async function bridge(site: BridgeSite, window: number): Promise<void> {
  const port = freePort();
  await begin(site, port);
  using receiver = await farSide(port, window);
  await measure(`bridge, peer's window ${window}`, site.broker, receiver);
}

async function intoSaguin(site: BridgeSite): Promise<void> {
  await using central = await BridgeSite.start();
  await begin(site, central.port);
  const sent = async () => (await site.bridge(undefined, `to${central.port}`)).sent;
  await sleep(3_000);
  const before = await sent();
  const [rate, cost] = await timed(
    site.broker,
    () => sleep(3_000).then(async () => await sent() - before),
  );
  alone.push(["bridge into saguin", whole(rate), cost.toFixed(1), mebibytes(site.broker)]);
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
  using receiver = await farSide(far);
  // It fills the system's buffers while nobody reads, so it is timed in one stretch.
  await receiver.take(STRETCH);
  const half = Math.floor(RECORDS / 2);
  const [rate, cost] = await timed(gateway, () => receiver.take(half).then(() => half));
  alone.push(["mosquitto's bridge", whole(rate), cost.toFixed(1), mebibytes(gateway)]);
}

console.log(await badLinkTable(values.smoke === true));
if (values.links) Deno.exit();
{
  await using site = await BridgeSite.start({
    bridges: { up: to({ port: freePort() }, [rule("out", "log/#")]) },
  });
  const quiet = (pauseMs: number) =>
    p99(site.broker, pauseMs, () => sleep(values.smoke ? 30 : 1_000));
  await alternating(ROUNDS, [0], quiet);
  for (const share of [0, 0.2, 0.8]) {
    await fill(site.port, RECORDS * share);
    const { lag_records } = await site.bridge(() => true);
    const [runs] = await alternating(ROUNDS, [1], quiet);
    down.push([whole(lag_records), whole(median(runs)), mebibytes(site.broker)]);
  }
  const windows = values.smoke ? [20] : [20, 256];
  for (const window of windows) await subscriber(site, window);
  for (const window of windows) await bridge(site, window);
  if (!values.smoke) await intoSaguin(site);
}
await mosquittoBridge();
console.log(`${whole(RECORDS)} records of 128 bytes on ${TOPICS} topics`);
console.log(table(["waiting, link down", "p99 us", "resident MiB"], down));
console.log(table(["alone", "records/s", "processor us each", "resident MiB"], alone));
console.log(
  table([
    "beside a publisher",
    "its pause, ms",
    "records/s",
    "p99 us, waiting",
    "draining",
    "times",
  ], beside),
);
