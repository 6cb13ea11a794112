/** saguin's bridge beside mosquitto's bridge, with their defaults, on links that are slow or fail. */
import { BadLink } from "../../tests/bridge/peers.ts";
import { BridgeSite, Ear, lineOf, numbered, rule } from "../../tests/bridge/sites.ts";
import { freePort } from "../../tests/support/ports.ts";
import { Random } from "../../tests/support/random.ts";
import { sleep } from "../../tests/support/wait.ts";
import { WireClient } from "../../tests/support/wire.ts";
import { mosquittoWith, NEWER_MOSQUITTO } from "./brokers.ts";
import { table } from "./measure.ts";

type Broker = { readonly port: number } & AsyncDisposable;

/** A way to start a gateway whose bridge has the rules `out log/#`, `out plain/#` and `in set/#`. */
interface Gateway {
  readonly name: string;
  start(link: BadLink, id: string): Promise<Broker>;
  /** Starts a centre of the same make. */
  centre(): Promise<Broker>;
}

/** How long a count must stand still before it is taken as final. */
const QUIET_MS = 8_000;
/** The default Receive Maximum of mosquitto. */
const WINDOW = 20;

/** Starts the newer mosquitto, because the bridge of 2.0.11 exceeds its in-flight window. */
function mosquitto(lines = ""): Promise<Broker> {
  const port = freePort();
  const listener = `listener ${port} 127.0.0.1\nallow_anonymous true\n`;
  return mosquittoWith(listener + lines, port, WINDOW, NEWER_MOSQUITTO);
}

function saguinWith(name: string, keys: object): Gateway {
  const topics = [rule("out", "log/#"), rule("out", "plain/#"), rule("in", "set/#")];
  return {
    name,
    centre: () => BridgeSite.start(),
    start: ({ port }, id) =>
      BridgeSite.start({
        bridges: {
          up: { peer: `tcp://127.0.0.1:${port}`, client_id: id, retry_max: "1s", topics, ...keys },
        },
      }),
  };
}

function mosquittoOver(name: string, version: string): Gateway {
  return {
    name,
    centre: () => mosquitto(),
    start: ({ port }, id) =>
      mosquitto(
        `connection up\naddress 127.0.0.1:${port}\nremote_clientid ${id}\nrestart_timeout 1\n` +
          `bridge_protocol_version ${version}\nnotifications false\n` +
          "topic log/# out 1\ntopic plain/# out 1\ntopic set/# in 1\n",
      ),
  };
}

const GATEWAYS: readonly Gateway[] = [
  saguinWith("saguin", {}),
  saguinWith("saguin, inflight_per_topic: 20", { inflight_per_topic: 20 }),
  saguinWith("saguin, MQTT 3.1.1", { protocol_version: "3.1.1" }),
  mosquittoOver("mosquitto, MQTT 3.1.1", "mqttv311"),
  mosquittoOver("mosquitto, MQTT 5", "mqttv50"),
];

/** Returns JSON readings of about 50 bytes with random values, as `topic=payload`. */
function readings(count: number, topic: (n: number) => string): string[] {
  // Each call has its own sequence, so every gateway gets the same readings in any order of calls.
  const random = new Random(count);
  return numbered(count, (n) => {
    const [temp, hum] = [random.between(1_000, 3_500) / 100, random.between(200, 900) / 10];
    const [mv, rssi] = [random.between(2_800, 3_300), -random.between(40, 99)];
    return `${topic(n)}=${JSON.stringify({ temp, hum, batt_mv: mv, rssi })}`;
  });
}

/** Publishes each `topic=payload` at QoS 1, and waits for all PUBACKs. */
async function publish({ port }: Broker, lines: readonly string[], retain = false): Promise<void> {
  using client = await WireClient.connected(port, { clientId: crypto.randomUUID() });
  for (let at = 0; at < lines.length; at += WINDOW) {
    const some = lines.slice(at, at + WINDOW);
    for (const [n, line] of some.entries()) {
      const [topic, payload] = line.split("=");
      await client.publish({ topic, payload, retain, qos: 1, packetId: n + 1 });
    }
    for (const _ of some) await client.expect("puback");
  }
  await client.disconnect();
}

/** Waits until `lines` have arrived or nothing comes any more. Returns how many have arrived. */
async function arrived(ear: Ear, lines: readonly string[]): Promise<number> {
  const missing = new Set(lines);
  const all = missing.size;
  while (missing.size > 0) {
    const quiet = Promise.withResolvers<undefined>();
    const timer = setTimeout(quiet.resolve, QUIET_MS);
    // The client gives up with an error when nothing arrives.
    const packet = await Promise.race([ear.next().catch(() => undefined), quiet.promise]);
    clearTimeout(timer);
    if (packet === undefined) break;
    missing.delete(lineOf(packet));
  }
  return all - missing.size;
}

/** A gateway that is connected to `centre` through a link, and a subscriber at the centre. */
async function connected(gateway: Gateway, centre: Broker) {
  const stack = new AsyncDisposableStack();
  const link = stack.use(new BadLink(centre));
  const ear = stack.use(await Ear.at(centre, "#", 0));
  const site = stack.use(await gateway.start(link, `gateway-${link.port}`));
  const crosses = async (lines: string[]) => {
    await publish(site, lines);
    return await arrived(ear, lines);
  };
  const duringOutage = async (lines: string[]) => {
    link.open = false;
    link.cut();
    await sleep(200);
    await publish(site, lines);
    link.bytes = 0;
    link.open = true;
  };
  await crosses([`log/first=${link.port}`]);
  return {
    link,
    ear,
    site,
    crosses,
    duringOutage,
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  };
}

/** Returns the bytes for each reading, sent one by one and as a backlog, in both directions. */
async function bytes(gateway: Gateway, count: number): Promise<string[]> {
  await using centre = await gateway.centre();
  await using pair = await connected(gateway, centre);
  const topic = (n: number) => `log/site12/boiler${n % 8}/temp`;
  await pair.crosses(readings(8, topic));
  pair.link.bytes = 0;
  for (const line of readings(count / 10, topic)) await pair.crosses([line]);
  const single = pair.link.bytes / (count / 10);
  const backlog = readings(count, topic);
  await pair.duringOutage(backlog);
  await arrived(pair.ear, backlog);
  return [single.toFixed(0), (pair.link.bytes / count).toFixed(0)];
}

async function towardsMosquitto(gateway: Gateway): Promise<string[]> {
  await using centre = await mosquitto("max_packet_size 100000\n");
  const settings = numbered(5, (n) => `set/${n}=on`);
  await publish(centre, settings, true);
  const figures: string[] = [];
  {
    await using pair = await connected(gateway, centre);
    const plain = readings(20, (n) => `plain/${n}`);
    await pair.duringOutage(plain);
    figures.push(`${await arrived(pair.ear, plain)} of 20`);
    await pair.duringOutage(readings(1_281, () => "log/telemetry"));
    pair.link.roundTripMs = 600;
    while ((await pair.ear.next()).topic !== "log/telemetry");
    const began = performance.now();
    let count = 0;
    for (; count < 1_280 && performance.now() - began < 5_900; count++) await pair.ear.next();
    figures.push((count / (performance.now() - began) * 1_000).toFixed(1));
  }
  {
    // The gateway loses its data, but the centre still has its session.
    using link = new BadLink(centre);
    for (const life of ["first", "second"]) {
      await using site = await gateway.start(link, "imaged");
      using ear = await Ear.at(site, "set/#", 0);
      const count = await arrived(ear, settings);
      if (life === "second") figures.push(`${count} of 5`);
    }
  }
  await using pair = await connected(gateway, centre);
  await publish(pair.site, [`log/camera=${"x".repeat(200_000)}`]);
  return [...figures, `${await pair.crosses(readings(600, (n) => `log/ok/${n}`))} of 600`];
}

/** Measures all gateways, and returns the table. The smoke form measures only saguin's bytes. */
export async function badLinkTable(smoke: boolean): Promise<string> {
  // The gateways run at the same time, because each one mostly waits for its link.
  const rows = await Promise.all((smoke ? GATEWAYS.slice(0, 1) : GATEWAYS).map(async (gateway) => {
    const others = smoke ? ["", "", "", ""] : await towardsMosquitto(gateway);
    return [gateway.name, ...await bytes(gateway, smoke ? 100 : 1_000), ...others];
  }));
  return table([
    "gateway",
    "bytes a reading, to its own make",
    "in a backlog",
    "to mosquitto: ordinary topics through an outage",
    "one topic a second, 600 ms",
    "settings after a new image",
    "other topics after a refusal",
  ], rows);
}
