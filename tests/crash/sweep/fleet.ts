/** A gateway and its centre, configured as in the manual, with some data of every kind. */
import assert from "node:assert/strict";
import * as YAML from "yaml";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import {
  BrokerProcess,
  type Place,
  runToEnd,
  temporaryPlace,
} from "../../support/broker_process.ts";
import { left, published, subscribed, taken } from "../../support/clients.ts";
import { openDatabase } from "../../support/database.ts";
import { encodeDisconnect } from "../../support/mqtt_bytes.ts";
import { freePort } from "../../support/ports.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { resumed } from "../household.ts";
import { contentOf, type Entry, type Outlet, type Publication } from "./ledger.ts";

const MANUAL = new URL("../../../rfcs/manual/fleet.md", import.meta.url);

export const SITE = "sites/north/";
/** The local reader's filter takes only the first of these topics. */
export const SENSORS = ["readings/boiler", "readings/pump"];
/** Both are bound to one exchange. */
export const QUEUES = ["orders", "copies"];
const EXCHANGE = "shop";
/** The durable sessions that are away while messages arrive for them. */
export const FILTERS = { reader: SENSORS[0], session: "news/#", group: "$share/crew/tasks/#" };
export const HELD_PACKET = 9;

const DAY_SECONDS = 86_400;
/** The reason code of a DISCONNECT that keeps the Will. */
const WITH_WILL = 4;

/** The centre is away after the first round, so the others are the bridge's backlog. */
const ROUNDS = 4;
/** With so many, the index of the records has an inner page. */
const READINGS_PER_ROUND = 16;
/** Smaller pages would only add trials of the same kinds. */
const PAGE_BYTES = 1024;

export interface Fleet extends AsyncDisposable {
  readonly gateway: BrokerProcess;
  readonly centre: BrokerProcess;
  readonly ports: { readonly amqp: number; readonly operations: number };
  readonly ledger: readonly Entry[];
  /** The gateway's file after its first start, and before each round. */
  readonly earlier: readonly Uint8Array[];
  /** What a kill would have left. The log has the last round, and behind it frames of older ones. */
  readonly killed: { readonly file: Uint8Array; readonly log: Uint8Array };
  /** Gives the stopped gateway this file and no other, and the stopped centre its file of before. */
  reset(file?: Uint8Array): void;
}

/** Returns the two brokers, filled and stopped. */
export async function filledFleet(): Promise<Fleet> {
  await using parts = new AsyncDisposableStack();
  const ports = { amqp: freePort(), operations: freePort() };
  const centre = parts.use(await BrokerProcess.start(centreText));
  const place = temporaryPlace();
  const text = await accepted(gatewayText(place, centre.port, ports), place);
  const gateway = parts.use(await BrokerProcess.start(() => text, place));

  const ledger: Entry[] = [];
  const earlier = [checkpointed(gateway.database)];
  for (const [clientId, filter] of Object.entries(FILTERS)) {
    const { client } = await resumed(gateway.port, clientId);
    await subscribed(client, filter);
    await left(client);
  }
  let beforeLog = 0;
  for (let round = 0; round < ROUNDS; round++) {
    earlier.push(checkpointed(gateway.database));
    beforeLog = ledger.length;
    await publishRound(gateway.port, round, ledger);
    await enqueueRound(ports.amqp, round, ledger);
    if (round > 0) continue;
    await readFirstRound(gateway.port, ledger);
    await leaveUnfinished(gateway.port, ledger);
    await until("the bridge to store its position", () => hasBridged(gateway.database));
    assert.equal((await centre.stop()).code, 0);
  }
  for (const entry of ledger.slice(beforeLog)) entry.isInLog = true;
  const [file, log] = ["", "-wal"].map((suffix) => Deno.readFileSync(gateway.database + suffix));
  assert.equal((await gateway.stop()).code, 0);

  const [ofGateway, ofCentre] = [gateway, centre].map(({ database }) => checkpointed(database));
  const owned = parts.move();
  return {
    gateway,
    centre,
    ports,
    ledger,
    earlier,
    killed: { file, log },
    reset(file = ofGateway) {
      replaceFiles(gateway, file);
      replaceFiles(centre, ofCentre);
    },
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}

/** Returns the manual's configuration that has `word`, on loopback and without logins. */
function fromManual(word: string, place: Place) {
  const blocks = Deno.readTextFileSync(MANUAL).matchAll(/```yaml\n([^]*?)```/g);
  const [, block] = blocks.find(([, text]) => text.includes(word))!;
  const config = YAML.parse(block.replaceAll("SITE", "north"));
  config.broker.mqtt = listening(place.port);
  config.broker.storage.providers.disk.file_path = place.database;
  return config;
}

function listening(port: number) {
  return { listen: { tcp: { address: `127.0.0.1:${port}` } } };
}

function centreText(place: Place): string {
  const config = fromManual("backup_dir", place);
  delete config.broker.storage.providers.disk.backup_dir;
  return YAML.stringify(config);
}

function gatewayText(place: Place, centrePort: number, ports: Fleet["ports"]): string {
  const config = fromManual("on_damage", place);
  const bridge = config.bridges.centre;
  for (const key of ["ca_file", "user", "password_file"]) delete bridge[key];
  bridge.peer = `tcp://127.0.0.1:${centrePort}`;
  config.broker.storage.providers.disk.page_size = PAGE_BYTES;
  config.broker.amqp = listening(ports.amqp);
  config.broker.operations = listening(ports.operations);
  config.channels.state = { type: "latest" };
  const rollups = [{ table: "meters_hourly", every: "1h", values: ["temp"] }];
  const route = { filter: "meters/#", table: "meters", columns: { temp: "REAL" }, rollups };
  config.ingest = { routes: [route] };
  return YAML.stringify(config);
}

/** A release that does not know `salvage_or_reset` is swept with `salvage`. */
async function accepted(text: string, { directory }: Place): Promise<string> {
  const path = `${directory}/saguin.yaml`;
  Deno.writeTextFileSync(path, text);
  const { code, stderr } = await runToEnd(["--check-config", path]);
  if (code === 0 || !stderr.includes("on_damage")) return text;
  console.log("This executable refuses salvage_or_reset, so the gateway has on_damage: salvage");
  return text.replace("salvage_or_reset", "salvage");
}

async function publishRound(port: number, round: number, ledger: Entry[]): Promise<void> {
  const device = await WireClient.connected(port, { clientId: "device" });
  async function publish(outlets: Outlet[], message: Publication, offset?: number) {
    await published(device, message.topic, message.payload, message);
    const content = contentOf(message);
    for (const outlet of outlets) ledger.push({ outlet, content, isOwed: true, offset });
  }
  const properties = { contentType: "text/json", userProperties: [["unit", "C"] as const] };
  const message = (topic: string, n: number, more = {}) => ({
    topic,
    payload: JSON.stringify({ n, temp: 21.5, ...more }),
    properties,
  });
  for (let i = 1; i <= READINGS_PER_ROUND; i++) {
    const offset = round * READINGS_PER_ROUND + i;
    const topic = SENSORS[i % SENSORS.length];
    // One reading in each round continues on an overflow page.
    const reading = message(topic, offset, i === 2 ? { curve: "0123456789".repeat(120) } : {});
    await publish(topic === SENSORS[0] ? ["centre", "reader"] : ["centre"], reading, offset);
  }
  for (const name of ["again", `once${round}`]) {
    for (const [outlet, root] of [["values", "state"], ["retained", "lights"]] as const) {
      const topic = `${root}/${name}`;
      for (const entry of ledger) if (entry.content.startsWith(`${topic} `)) entry.isOwed = false;
      await publish([outlet], { ...message(topic, round), retain: outlet === "retained" });
    }
    await publish(["session"], message(`news/${name}`, round));
    await publish(["jobs"], message(`jobs/${name}`, round));
    await publish(["rows"], { ...message(`meters/${name}`, round), properties: {} });
  }
  await publish(["group"], message("tasks/sweep", round));
  await left(device);
}

const AMQP_PROPERTIES = {
  ...amqp.PERSISTENT,
  contentType: "text/json",
  headers: { a: "b" },
};

export function amqpContent(
  queue: string,
  route: string,
  body: string,
  properties: Uint8Array,
): string {
  return `${queue} ${route} ${body} ${properties.toHex()}`;
}

/** Returns a client that has declared the queues, and whose publishes are confirmed. */
export async function amqpClient(port: number): Promise<AmqpClient> {
  using owned = new DisposableStack();
  const client = owned.use(await AmqpClient.connected(port));
  await client.call(amqp.confirmSelect(1), "select-ok");
  for (const queue of QUEUES) await client.declare(queue, { durable: true });
  owned.move();
  return client;
}

/** Publishes to one queue or to all, and enters the message as owed once it is confirmed. */
export async function enqueue(client: AmqpClient, ledger: Entry[], body: string, queue?: string) {
  const [exchange, key] = queue === undefined ? [EXCHANGE, "all"] : ["", queue];
  const entries = (queue === undefined ? QUEUES : [queue]).map((queue): Entry => ({
    outlet: "amqp",
    content: amqpContent(queue, `${exchange}/${key}`, body, amqp.properties(AMQP_PROPERTIES)),
    isOwed: false,
  }));
  ledger.push(...entries);
  await client.call(amqp.publish(1, exchange, key, body, { properties: AMQP_PROPERTIES }), "ack");
  for (const entry of entries) entry.isOwed = true;
}

async function enqueueRound(port: number, round: number, ledger: Entry[]): Promise<void> {
  using client = await amqpClient(port);
  await client.call(
    amqp.exchangeDeclare(1, EXCHANGE, "fanout", { durable: true }),
    "exchange.declare-ok",
  );
  for (const queue of QUEUES) {
    await client.call(amqp.queueBind(1, queue, EXCHANGE), "bind-ok");
  }
  await enqueue(client, ledger, JSON.stringify({ round }), QUEUES[0]);
  // This body is so long that the queues share it.
  await enqueue(client, ledger, JSON.stringify({ round, items: "0123456789".repeat(6) }));
  await client.close();
}

/** Gives the local reader a position inside the channel. */
async function readFirstRound(port: number, ledger: Entry[]): Promise<void> {
  const { client } = await resumed(port, "reader");
  for (const entry of ledger.filter(({ outlet }) => outlet === "reader")) {
    await taken(client, SENSORS[0]);
    entry.isOwed = false;
  }
  await left(client);
}

/** Leaves deliveries in flight, a QoS 2 publish that is not released, and a Will that waits. */
async function leaveUnfinished(port: number, ledger: Entry[]): Promise<void> {
  const { client: session } = await resumed(port, "session");
  await session.expectPublish();
  await left(session);

  const held = { topic: "state/held", payload: '{"released":"later"}' };
  const { client: holder } = await resumed(port, "holder");
  await holder.publish({ ...held, qos: 2, packetId: HELD_PACKET });
  await holder.expectPubrec(HELD_PACKET);
  await left(holder);
  ledger.push({ outlet: "values", content: contentOf(held), isOwed: true, heldBy: "holder" });

  const will = { topic: "news/will", payload: '{"online":false}' };
  using dying = await WireClient.connected(port, {
    clientId: "dying",
    properties: { sessionExpiry: DAY_SECONDS },
    will: { ...will, qos: 1, properties: { willDelay: DAY_SECONDS } },
  });
  await dying.send(encodeDisconnect({ reasonCode: WITH_WILL }));
  await dying.expectClose();
  ledger.push({ outlet: "session", content: contentOf(will), isOwed: true, heldBy: "dying" });
}

function hasBridged(path: string): boolean {
  using database = openDatabase(path, { readOnly: true });
  const passed =
    "SELECT 1 FROM positions WHERE reader GLOB '*centre*' AND channel = ? AND offset > ?";
  return database.prepare(passed).get("readings", READINGS_PER_ROUND) !== undefined;
}

/** Moves all commits into the file, as the broker does from time to time, and returns its bytes. */
function checkpointed(path: string): Uint8Array {
  {
    using database = openDatabase(path);
    while (database.prepare("PRAGMA wal_checkpoint(FULL)").get()!.busy !== 0);
  }
  return Deno.readFileSync(path);
}

function replaceFiles(broker: BrokerProcess, file: Uint8Array): void {
  for (const { name } of [...Deno.readDirSync(broker.directory)]) {
    const path = `${broker.directory}/${name}`;
    if (path !== broker.configurationPath) Deno.removeSync(path, { recursive: true });
  }
  Deno.writeFileSync(broker.database, file, { mode: 0o600 });
  broker.lines.length = 0;
}
