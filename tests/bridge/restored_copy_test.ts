/** A gateway's backup is started beside the gateway, or in its place. Each broker has its own clock. */
import assert from "node:assert/strict";
import { connect, type Socket } from "node:net";
import { backUp } from "../../src/storage/backup/copy.ts";
import { restore } from "../../src/storage/backup/restore.ts";
import { HOUR, InProcessServer, MINUTE, SECOND } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { BadLink, ScriptedPeer } from "./peers.ts";
import { rule, to } from "./sites.ts";

const QUIET = { copied() {}, checking() {} };
const LONG_KEEP_ALIVE = { keep_alive: "65535s" };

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

function siteOf(peer: { port: number }, keys: object = LONG_KEEP_ALIVE) {
  const up = to(peer, [rule("in", "labels/#")], keys);
  return { channels: "labels: {type: queue}", more: `bridges: ${JSON.stringify({ up })}` };
}

const bridgeOf = async (site: InProcessServer) => (await site.answer("bridges")).bridges[0];
const said = ({ log }: InProcessServer, text: RegExp) =>
  log.lines.filter(({ msg }) => text.test(msg));

function isConnected(site: InProcessServer) {
  return until("the link", async () => (await bridgeOf(site)).connected);
}

async function sendJob(centre: InProcessServer): Promise<void> {
  await until("the subscription", () => centre.broker.sessions.get("gateway").subscriptions.size);
  await centre.publish(["labels/a", "1"]);
}

function isDown(site: InProcessServer, reason: RegExp) {
  return until(`${reason}`, async () => reason.test((await bridgeOf(site)).reason));
}

/** Lets the bridge's pauses pass until `condition` holds. */
function retryUntil(site: InProcessServer, what: string, condition: () => unknown) {
  return until(what, async () => {
    if (await condition()) return true;
    if (!(await bridgeOf(site)).connected) site.time.passAtOnce(SECOND);
  });
}

/** Returns a broker that has not been started. */
async function copyOf(gateway: InProcessServer, site: object, way = "--restore") {
  await gateway.stop();
  const copy = new InProcessServer(site);
  const file = `${copy.place.directory}/backup.db`;
  await backUp(gateway.place.database, file, QUIET);
  if (way === "cp") Deno.copyFileSync(file, copy.place.database);
  else await restore(file, copy.place.database, QUIET);
  return copy;
}

for (const way of ["--restore", "cp"]) {
  Deno.test(`D18.120 a centre refuses a copy from ${way} while the gateway lives`, async () => {
    await using centre = await InProcessServer.start();
    const site = siteOf(centre, { ...LONG_KEEP_ALIVE, status_topic: "status" });
    await using gateway = await InProcessServer.start(site);
    await isConnected(gateway);
    await using copy = await copyOf(gateway, { ...site, more: "" }, way);
    await gateway.start();
    await isConnected(gateway);
    // The mark outlasts a cautious first start without the bridge.
    await copy.start();
    copy.configure(site);
    await copy.restart();
    await isDown(copy, /restored copy of a gateway that is still connected/);
    assert.match(said(centre, /refused a connection/)[0].fields.reason, /restored copy/);
    await sendJob(centre);
    await until("the job", () => gateway.broker.routes.channel("labels").store.depth() === 1);
    assert.deepEqual(said(gateway, /link down|restored copy/), []);
    assert.equal(copy.broker.routes.channel("labels").store.depth(), 0);

    await gateway.stop();
    await retryUntil(copy, "the recovery", async () => (await bridgeOf(copy)).connected);
    await gateway.start();
    await isConnected(gateway);
    await isDown(copy, /taken over/i);
  });
}

Deno.test("D18.120 a recovery waits only for the dead connection's Keep Alive", async () => {
  await using centre = await InProcessServer.start();
  using link = new HalfOpenLink(centre);
  await until("the link", () => link.isListening);
  const site = siteOf(link, { keep_alive: "60s" });
  await using gateway = await InProcessServer.start(site);
  await isConnected(gateway);
  link.near.destroy();
  await isDown(gateway, /./);
  await using copy = await copyOf(gateway, site);
  await centre.time.pass(89 * SECOND);
  await copy.start();
  await isDown(copy, /restored copy/);
  await centre.time.pass(SECOND);
  await retryUntil(copy, "the recovery", async () => (await bridgeOf(copy)).connected);
  // It replaces its own half-open connections, and never backs off from a saguin.
  for (let round = 0; round < 4; round++) {
    link.near.destroy();
    await isDown(copy, /./);
    await retryUntil(copy, "the link", async () => (await bridgeOf(copy)).connected);
  }
  assert.deepEqual(said(copy, /backs off/), []);
  assert.deepEqual(await centre.problems("duplicate_gateway"), []);
});

Deno.test("D18.120 a centre tells of a copy that goes on running beside its original", async () => {
  await using centre = await InProcessServer.start();
  const site = siteOf(centre, { keep_alive: "60s" });
  await using gateway = await InProcessServer.start(site);
  await using copy = await copyOf(gateway, site);
  await gateway.start();
  await isConnected(gateway);
  await copy.start();
  const refusals = () => said(centre, /refused a connection/).length;
  for (let round = 0; round < 4; round++) {
    assert.deepEqual(await centre.problems("duplicate_gateway"), []);
    // A job and its acknowledgement keep the gateway's connection alive.
    await sendJob(centre);
    const { window } = centre.broker.sessions.get("gateway").outbox;
    await until("the job", () => gateway.broker.routes.channel("labels").store.depth() > round);
    await until("its acknowledgement", () => window.size === 0);
    if (round > 0) await centre.time.pass(50 * SECOND);
    const before = refusals();
    await retryUntil(copy, "a refusal", () => refusals() > before);
  }
  assert.equal((await centre.problems("duplicate_gateway")).length, 1);
});

Deno.test("D18.121 a copy backs off from another peer, until it has been connected for an hour", async () => {
  using peer = new ScriptedPeer();
  await until("the peer", () => peer.isListening);
  await using gateway = await InProcessServer.start(siteOf(peer));
  const dropThrice = async (site: InProcessServer) => {
    for (let round = 0; round < 3; round++) {
      await retryUntil(site, "the link", async () => (await bridgeOf(site)).connected);
      peer.cut();
      await isDown(site, /./);
    }
  };
  await dropThrice(gateway);
  assert.deepEqual(said(gateway, /restored copy/), []);
  await using copy = await copyOf(gateway, siteOf(peer));
  await copy.start();
  await dropThrice(copy);
  for (const seconds of [30, 60, 120, 240, 480, 900, 900]) {
    await isDown(copy, new RegExp(`restored copy.* waits ${seconds} s`));
    const { retries } = await bridgeOf(copy);
    copy.time.passAtOnce(seconds * SECOND - 1);
    assert.equal((await bridgeOf(copy)).retries, retries);
    copy.time.passAtOnce(1);
    await isConnected(copy);
    peer.cut();
  }
  await isDown(copy, /restored copy/);
  await copy.restart();
  await isConnected(copy);
  await copy.time.leap(HOUR - MINUTE);
  assert.deepEqual(said(copy, /no longer counts/), []);
  await copy.time.leap(MINUTE);
  await copy.restart();
  copy.log.lines.length = 0;
  await dropThrice(copy);
  assert.deepEqual(said(copy, /restored copy/), []);
});
