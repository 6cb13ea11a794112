/** What real bridges report, and when. Each broker has a clock of its own, which the test moves. */
import assert from "node:assert/strict";
import { connect, type Socket } from "node:net";
import { DuplicateSigns } from "../../src/broker/peers/gateways/duplicates.ts";
import { decodeHealth, encodeHealth } from "../../src/broker/peers/gateways/health_format.ts";
import { VERSION } from "../../src/version.ts";
import { HealthReporter } from "../../src/bridge/health.ts";
import { ManualTime } from "../broker/rig.ts";
import { DAY, InProcessServer, MINUTE, SECOND } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { LIST, TappedLink } from "./gateways.ts";
import { BadLink } from "./peers.ts";
import { Ear, rule, to } from "./sites.ts";

/** Without a disk, no problem depends on the machine's free space. */
const BROKER = {
  provider: "memory",
  channels: "log: {type: append}\njobs: {type: queue}",
} as const;

/** Only the gateway learns that a connection has ended. */
class HalfOpenLink extends BadLink {
  near!: Socket;

  constructor(private readonly centre: InProcessServer) {
    super(centre);
  }

  protected override serve(near: Socket): void {
    this.near = near;
    near.pipe(this.hold(connect(this.centre.port, "127.0.0.1")), { end: false }).pipe(near);
  }
}

function bridgeTo(peer: { port: number }, filter = "log/#") {
  const patient = { keep_alive: "65535s", publish_timeout: "10m" };
  return { more: `bridges: ${JSON.stringify({ up: to(peer, [rule("out", filter)], patient) })}` };
}

function bridgeIs(gateway: InProcessServer, field: string, value: unknown) {
  return until(
    `${field} to be ${value}`,
    async () => (await gateway.answer("bridges")).bridges[0][field] === value,
  );
}

async function startGateway(peer: { port: number }, filter?: string): Promise<InProcessServer> {
  if (peer instanceof BadLink) await until("the link", () => peer.isListening);
  const gateway = await InProcessServer.start({ ...BROKER, ...bridgeTo(peer, filter) });
  await bridgeIs(gateway, "state", "connected");
  // A leap of the clock would time out the comparison of values with which a link begins.
  await bridgeIs(gateway, "healing", false);
  return gateway;
}

async function reconnect(gateway: InProcessServer): Promise<void> {
  await bridgeIs(gateway, "state", "down");
  gateway.time.passAtOnce(SECOND);
  await bridgeIs(gateway, "state", "connected");
}

/** When this returns, all that the gateway had written before has crossed the link. */
async function deliverReading(gateway: InProcessServer): Promise<void> {
  await gateway.publish(["log/a", "1"]);
  await bridgeIs(gateway, "lag_records", 0);
}

Deno.test("D18.70 an idle link carries nothing, and a reading in flight causes no report", async () => {
  await using centre = await InProcessServer.start(BROKER);
  using link = new TappedLink(centre);
  await using gateway = await startGateway(link);
  const { bytes } = link;
  for (const { time } of [gateway, centre]) time.passAtOnce(10 * MINUTE);
  await bridgeIs(gateway, "state", "connected");
  assert.equal(link.bytes, bytes);
  const resume = link.stall("down");
  await gateway.publish(["log/a", "1"]);
  await bridgeIs(gateway, "in_flight", 1);
  gateway.time.passAtOnce(20 * SECOND);
  resume();
  await deliverReading(gateway);
  assert.deepEqual(link.reports, [{ version: VERSION }]);
});

Deno.test("D18.70 a backlog is reported once while it only ages, whatever the clocks say", async () => {
  await using centre = new InProcessServer(BROKER);
  await centre.restart(400 * DAY);
  using link = new TappedLink(centre);
  await using gateway = await startGateway(link);
  const resume = link.stall("down");
  await gateway.publish(["log/a", "1"], ["log/b", "2"]);
  await bridgeIs(gateway, "in_flight", 2);
  gateway.time.passAtOnce(4 * MINUTE);
  const row = async () => (await centre.answer(LIST)).rows[0];
  await until("the report", async () => (await row()).trouble === "behind");
  centre.time.passAtOnce(3 * MINUTE);
  assert.partialDeepStrictEqual(await row(), { lag_records: 2, lag_seconds: 240, problems: 1 });
  resume();
  await bridgeIs(gateway, "lag_records", 0);
  gateway.time.passAtOnce(MINUTE);
  await until("the recovery", async () => (await row()).trouble === null);
  assert.equal(link.reports.length, 3);
});

Deno.test("D18.70 neither new connections nor a reload bring a second report within a minute", async () => {
  await using centre = await InProcessServer.start(BROKER);
  using link = new TappedLink(centre);
  await using gateway = await startGateway(link);
  for (let n = 0; n < 3; n++) {
    link.cut();
    await reconnect(gateway);
    gateway.time.passAtOnce(10 * SECOND);
  }
  const reloading = gateway.reload({ more: bridgeTo(link).more.replace("10m", "9m") });
  await until("the new bridge", () => {
    gateway.time.passAtOnce(5);
    return JSON.stringify(gateway.log).includes("a reload changed a bridge");
  });
  await reloading;
  await deliverReading(gateway);
  assert.equal(link.reports.length, 1);
  assert.equal((await centre.answer(LIST)).rows[0].version, VERSION);
  gateway.time.passAtOnce(5 * MINUTE);
  await deliverReading(gateway);
  assert.equal(link.reports.length, 2);
});

Deno.test("D18.74 a lasting warning is sent once, and is neither a problem nor trouble", async () => {
  await using centre = await InProcessServer.start(BROKER);
  using link = new TappedLink(centre);
  await using gateway = await startGateway(link);
  await gateway.publish(["jobs/valve", "open"]);
  gateway.time.passAtOnce(10 * MINUTE);
  await deliverReading(gateway);
  assert.deepEqual(link.reports.slice(1), [{
    version: VERSION,
    findings: [["no_worker", "jobs"]],
  }]);
  const findings = [{
    kind: "no_worker",
    subject: "jobs",
    text: "Queue jobs has jobs and no worker",
  }];
  assert.partialDeepStrictEqual((await centre.answer(LIST)).rows, [{
    problems: 0,
    trouble: null,
    findings,
  }]);
});

Deno.test("D18.74 a report counts the findings that do not fit into 512 bytes, or the peer's limit", () => {
  const findings = Array.from({ length: 500 }, (_, n) => ["no_worker", "é".repeat(n * 20)]);
  const report = {
    version: VERSION,
    waiting: 1e11,
    age: 1e11,
    problems: 9,
    takeovers: 9,
    findings,
  };
  for (const limit of [Infinity, 200]) {
    const payload = encodeHealth(report, limit);
    assert.ok(payload.length <= Math.min(512, limit));
    const { findings: sent, omitted } = decodeHealth(payload)!;
    assert.deepEqual([sent[0], sent.length + omitted], [findings[0], 500]);
  }
});

Deno.test("D18.70 the first report after a catch-up has no backlog, even if a new record is unread", () => {
  const clock = new ManualTime();
  const sent = [];
  const publish = ({ message }) => sent.push(decodeHealth(message.payload)!.waiting);
  const reporter = new HealthReporter({
    context: { clock },
    examine: () => ({ problems: 0, findings: [] }),
  });
  const run = (seconds: number, lag: number, since?: bigint) => {
    Object.assign(source, { lag, since });
    for (; seconds > 0; seconds--, clock.passAtOnce(SECOND)) reporter.tick([{ sources: [source] }]);
  };
  const source = {};
  const began = clock.wall();
  run(100, 500, began);
  reporter.opened({ packets: { publish, maximumPacketSize: Infinity }, flush() {} });
  run(10, 500, began);
  run(60, 300);
  run(50, 0);
  run(10, 1);
  assert.deepEqual(sent, [500, 300, 0]);
});

for (const [sign, filter] of [["streams", "log/#"], ["reports", "plain/#"]]) {
  Deno.test(`D18.72 two cards with one name raise an alert by their ${sign}`, async () => {
    await using centre = await InProcessServer.start({ ...BROKER, alerts: "broker: true" });
    using office = await Ear.at(centre, "$SYS/alerts/broker/duplicate_gateway/process", 0);
    const nextAlert = async () =>
      JSON.parse(new TextDecoder().decode((await office.next()).payload));
    await using first = await startGateway(centre, filter);
    await using second = await startGateway(centre, filter);
    for (let n = 0; n < 8; n++) await reconnect(n % 2 ? second : first);
    if (sign === "reports") second.time.passAtOnce(MINUTE);
    await until("the row", async () => (await centre.answer(LIST)).troubles.duplicate === 1);
    await centre.time.pass(70 * SECOND);
    assert.match((await nextAlert()).text, /Several gateways use "gateway"/);
    await centre.time.pass(30 * SECOND);
    assert.equal((await nextAlert()).state, "resolved");
  });
}

Deno.test("D18.72 one gateway that replaces its half-open connections, or reboots, is no duplicate", async () => {
  await using centre = await InProcessServer.start(BROKER);
  using link = new HalfOpenLink(centre);
  await using gateway = await startGateway(link);
  for (let n = 0; n < 14; n++) {
    link.near.destroy();
    await (n < 7 ? reconnect(gateway) : gateway.restart());
    await bridgeIs(gateway, "state", "connected");
    gateway.time.passAtOnce(MINUTE);
    await deliverReading(gateway);
  }
  assert.equal((await centre.problems("client_id")).length, 1, "the centre has seen takeovers");
  assert.deepEqual(await centre.problems("duplicate_gateway"), []);
});

Deno.test("D18.72 copies of one stream are told from a gateway that loses its last writes", () => {
  const areProof = (...tops: number[]) => {
    const signs = new DuplicateSigns();
    for (const top of tops) {
      signs.claimed({ id: "copied", top, settled: [], versions: [], base: 0 });
      signs.disconnected(0);
    }
    return signs.areProof(0);
  };
  assert.ok(areProof(50, 10, 52, 11, 54, 12, 56, 13));
  assert.ok(!areProof(10, 9, 20, 19, 30, 29, 40, 39));
  assert.ok(!areProof(50, 51, 10, 11, 12, 12, 12, 12));
});
