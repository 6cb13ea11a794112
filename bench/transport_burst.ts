/**
 * The rate of bursts over TCP and over WebSocket, beside an older executable. The clients only count
 * bytes, so the figures show the broker's cost and not that of a client's library.
 *
 *     SAGUIN_BIN=dist/.../saguin deno run -A bench/transport_burst.ts --beside /usr/bin/saguin
 */
import { parseArgs } from "node:util";
import {
  request,
  sendAll,
  tcpConnection,
  upgradeRequest,
} from "../tests/mqtt/listeners/clients.ts";
import { configurationText } from "../tests/support/broker_process.ts";
import { freePort } from "../tests/support/ports.ts";
import { clientFrame } from "../tests/support/web_socket_bytes.ts";
import { APPEND, configured } from "./support/brokers.ts";
import { alternating, median, table, threadMicros, whole } from "./support/measure.ts";
import { connectPacket, PublishRing, subscribePacket } from "./support/packets.ts";

const { values: { beside, starts, smoke } } = parseArgs({
  options: {
    beside: { type: "string" },
    starts: { type: "string", default: "5" },
    smoke: { type: "boolean", default: false },
  },
});
const [WARM_UP_MS, RUN_MS, RUNS] = smoke ? [0, 20, 1] : [700, 250, 5];
const BURST = 500;
const [CONNACK_BYTES, PUBACK_BYTES, SUBACK_BYTES] = [4, 4, 5];

class CountingClient implements Disposable {
  readonly #buffer = new Uint8Array(256 * 1024);
  /** The bytes of an incomplete frame, at the start of the buffer. */
  #kept = 0;

  private constructor(readonly conn: Deno.Conn, private readonly framed: boolean) {}

  static async connect(port: number, framed: boolean): Promise<CountingClient> {
    const client = new CountingClient(await tcpConnection(port), framed);
    if (framed) await request(client.conn, upgradeRequest());
    await client.exchange(client.wire(connectPacket({ level: 4, clientId: "" })), CONNACK_BYTES);
    return client;
  }

  wire(payload: Uint8Array): Uint8Array {
    return this.framed ? clientFrame({ payload }) : payload;
  }

  async exchange(wire: Uint8Array, answerBytes: number): Promise<void> {
    await sendAll(this.conn, wire);
    await this.receive(answerBytes);
  }

  async receive(bytes: number): Promise<void> {
    while (bytes > 0) {
      const count = await this.conn.read(this.#buffer.subarray(this.#kept));
      if (count === null) throw new Error("the broker closed the connection");
      bytes -= this.framed ? this.#takeFrames(this.#kept + count) : count;
    }
  }

  /** Returns the payload bytes of the complete frames. None of them reaches 64 KiB. */
  #takeFrames(have: number): number {
    const buffer = this.#buffer;
    let [at, payload] = [0, 0];
    while (at + 4 <= have) {
      const long = buffer[at + 1] === 126;
      const length = long ? buffer[at + 2] << 8 | buffer[at + 3] : buffer[at + 1];
      const end = at + (long ? 4 : 2) + length;
      if (end > have) break;
      payload += length;
      at = end;
    }
    buffer.copyWithin(0, at, have);
    this.#kept = have - at;
    return payload;
  }

  [Symbol.dispose](): void {
    this.conn.close();
  }
}

async function start(executable?: string) {
  const ws = freePort();
  const running = await configured("saguin", (place) =>
    configurationText(place, {
      channels: APPEND,
      listen: `tcp: {address: "127.0.0.1:${place.port}"}\nws: {address: "127.0.0.1:${ws}"}`,
    }), executable).start();
  return Object.assign(running, { ws });
}

type Figures = Record<"rate" | "micros", number>;
const loads = [false, true].flatMap((framed) =>
  [0, 1, 8].map((subscribers) => ({
    framed,
    subscribers,
    ours: [] as Figures[],
    theirs: [] as Figures[],
  }))
);

/** Without subscribers the burst goes into a channel at QoS 1, and otherwise to them at QoS 0. */
async function run(
  { port, ws, pid }: Awaited<ReturnType<typeof start>>,
  { framed, subscribers }: typeof loads[number],
  ms: number,
): Promise<Figures> {
  using open = new DisposableStack();
  const connect = async (framed: boolean) =>
    open.use(await CountingClient.connect(framed ? ws : port, framed));
  // A publisher over TCP costs least, so the figures for subscribers show the cost of sending.
  const writer = await connect(framed && subscribers === 0);
  const readers = await Promise.all(Array.from({ length: subscribers }, () => connect(framed)));
  for (const each of readers) {
    await each.exchange(each.wire(subscribePacket(4, "live", 0)), SUBACK_BYTES);
  }
  const [topic, qos] = subscribers === 0 ? ["bench/a", 1] as const : ["live", 0] as const;
  const burst = new PublishRing(4, topic, BURST, new Uint8Array(128), qos).take(BURST);
  const wire = writer.wire(burst);
  const spent = () => threadMicros(pid).reduce((sum, each) => sum + each);
  const [before, began] = [spent(), performance.now()];
  let messages = 0;
  do {
    await writer.exchange(wire, qos * BURST * PUBACK_BYTES);
    await Promise.all(readers.map((each) => each.receive(burst.length)));
    messages += BURST;
  } while (performance.now() < began + ms);
  return {
    rate: 1_000 * messages / (performance.now() - began),
    micros: (spent() - before) / messages,
  };
}

for (let round = 0; round < (smoke ? 1 : Number(starts)); round++) {
  await using ours = await start();
  await using theirs = await start(beside);
  for (const load of loads) {
    await alternating(1, [ours, theirs], (broker) => run(broker, load, WARM_UP_MS));
    const runs = await alternating(RUNS, [ours, theirs], (broker) => run(broker, load, RUN_MS));
    load.ours.push(...runs[0]);
    load.theirs.push(...runs[1]);
  }
}

console.log(table(
  ["over", "to", "a second", "the other", "ratio of rates", "ratio of processor times"],
  loads.map(({ framed, subscribers, ours, theirs }) => [
    framed ? "WebSocket" : "TCP",
    subscribers === 0 ? "a channel" : `subscribers: ${subscribers}`,
    ...[ours, theirs].map((runs) => whole(median(runs.map(({ rate }) => rate)))),
    ...(["rate", "micros"] as const).map((figure) =>
      median(ours.map((each, i) => each[figure] / theirs[i][figure])).toFixed(2)
    ),
  ]),
));
