/** `tls.watch` on a clock that the test moves. `tests/cli/standby_test.ts` has every kind of listener. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:tls";
import { READ_EVERY_MS } from "../../src/listeners/tls/pair_watch.ts";
import { START } from "../broker/rig.ts";
import type { Certified } from "../support/certificates.ts";
import { ask, basic } from "../support/http.ts";
import { encodeConnect } from "../support/mqtt_bytes.ts";
import { freePort } from "../support/ports.ts";
import { DAY, InProcessServer } from "../support/server.ts";
import { devices, others, servedName, servers, write } from "../support/tls_listeners.ts";

const PATH = "broker.mqtt.listen.tcp[watched]";
const issue = (commonName: string, by = servers, more = {}) =>
  by.issue({ commonName, dns: ["localhost"], ...more });

class Watching extends InProcessServer {
  readonly unwatched = freePort();
  readonly #readings: unknown[] = [];

  constructor(keys = "") {
    super();
    const files = "cert_file: tls.crt, key_file: tls.key";
    this.configure({
      listen: `tcp:
  - {name: watched, address: 127.0.0.1:${this.port}, tls: {${files}, watch: true, ${keys}}}
  - {name: other, address: 127.0.0.1:${this.unwatched}, tls: {${files}}}`,
    });
    this.put(issue("old"));
    // Files are read in real time, so the test must know when a timer's work has ended.
    const after = this.time.after.bind(this.time);
    this.time.after = (ms, fire) =>
      after(ms, ms === READ_EVERY_MS ? () => this.#readings.push(fire()) : fire);
  }

  at(name: string): string {
    return `${this.place.directory}/${name}`;
  }

  /** All versions of a file have one size and one time. */
  put({ cert, key }: { cert?: string; key?: string }, folder = "."): void {
    Deno.mkdirSync(this.at(folder), { recursive: true });
    for (const [name, text] of [["tls.crt", cert], ["tls.key", key]]) {
      if (text === undefined) continue;
      Deno.utimeSync(write(this.place, `${folder}/${name}`, text.padEnd(4096, "\n")), 1, 1);
    }
  }

  link(name: string, target: string): void {
    Deno.symlinkSync(target, this.at("new link"));
    Deno.renameSync(this.at("new link"), this.at(name));
  }

  async pass(seconds: number): Promise<void> {
    for (let ms = READ_EVERY_MS; ms <= seconds * 1_000; ms += READ_EVERY_MS) {
      await this.time.leap(READ_EVERY_MS);
      await Promise.all(this.#readings.splice(0));
    }
  }

  async servedAfter(seconds: number): Promise<string> {
    await this.pass(seconds);
    return await servedName(this.port);
  }

  logged(text: string) {
    return this.log.lines.filter(({ msg }) => msg.includes(text)).map(({ fields }) => fields);
  }
}

/** Returns the socket of an MQTT client, or undefined if it was refused. */
async function connected(port: number, { cert, key }: Partial<Certified> = {}) {
  const to = { host: "127.0.0.1", servername: "localhost", port, ca: servers.cert };
  const socket = connect({ ...to, cert, key });
  socket.on("error", () => {}).write(encodeConnect({ clientId: "device", keepAlive: 0 }));
  const closed = new Promise((resolve) => socket.on("close", () => resolve([])));
  const [answer] = await Promise.race([once(socket, "data").catch(() => []), closed]);
  return answer?.[0] === 0x20 ? socket : void socket.destroy();
}

Deno.test("a watched pair is renewed in place, by Kubernetes' link and by certbot's, and clients stay", async () => {
  await using site = new Watching();
  await site.start();
  const client = (await connected(site.port))!;
  assert.equal(await site.servedAfter(60), "old");
  site.put(issue("in place"));
  assert.equal(await site.servedAfter(60), "in place");

  for (const name of ["tls.crt", "tls.key"]) site.link(name, `..data/${name}`);
  for (const version of ["..1", "..2"]) {
    site.put(issue(version), version);
    site.link("..data", version);
    assert.equal(await site.servedAfter(60), version);
  }
  site.put(issue("certbot"), "archive");
  for (const name of ["tls.crt", "tls.key"]) site.link(name, `archive/${name}`);
  assert.equal(await site.servedAfter(60), "certbot");

  assert.equal(site.logged("a changed certificate").length, 4);
  assert.equal(await servedName(site.unwatched), "old");
  client.write(Uint8Array.of(0xc0, 0));
  assert.deepEqual([...(await once(client, "data"))[0]], [0xd0, 0]);
  client.destroy();
});

Deno.test("a late key and a chain that is still being written leave the old pair, without a warning", async () => {
  await using site = new Watching();
  await site.start();
  const { cert, key } = issue("new");
  site.put({ cert });
  assert.equal(await site.servedAfter(40), "old");
  site.put({ key });
  assert.equal(await site.servedAfter(20), "new");

  const between = servers.issue({ commonName: "between", authority: true });
  const own = issue("chained", between);
  site.put(own);
  assert.equal(await site.servedAfter(10), "new");
  site.put({ cert: own.cert + between.cert.slice(0, 200) });
  assert.equal(await site.servedAfter(40), "new");
  site.put(own.withChain(between));
  assert.equal(await site.servedAfter(20), "chained");
  assert.deepEqual(site.logged("keeps its old"), []);
});

Deno.test("each lasting fault of watched files is logged once, and is a problem until it is mended", async () => {
  await using site = new Watching();
  await site.start();
  const { cert, key } = issue("new");
  site.put({ cert });
  assert.equal(await site.servedAfter(180), "old");
  assert.match((await site.problems("certificate")).join(), /^warning: .*watched.* is unusable/);
  assert.equal(await site.reload({}), false);
  Deno.removeSync(site.at("tls.key"));
  assert.equal(await site.servedAfter(180), "old");
  const [mismatch, missing, ...more] = site.logged("keeps its old");
  assert.match(`${mismatch.error}`, /key_file: .* is not the key of/);
  assert.match(`${missing.error}`, /key_file: .* cannot be read/);
  assert.deepEqual(more, []);

  site.put({ key });
  assert.equal(await site.servedAfter(60), "new");
  assert.deepEqual(await site.problems("certificate"), []);
});

Deno.test("a watch goes on from the pair that a reload has applied", async () => {
  await using site = new Watching();
  const first = issue("first");
  site.put(first);
  await site.start();
  site.put(issue("reloaded"));
  await site.pass(10);
  assert.ok(await site.reload({}));
  assert.equal(await site.servedAfter(60), "reloaded");
  assert.deepEqual(site.logged("a changed certificate"), []);
  site.put(first);
  assert.equal(await site.servedAfter(60), "first");
});

Deno.test("the warning, the problem and the metric of the expiry follow a watched certificate", async () => {
  await using site = new Watching();
  await site.start();
  for (const [days, problems] of [[2, 1], [90, 0]]) {
    const seconds = Math.floor((START + days * DAY) / 1_000);
    const life = { notBefore: new Date(START - 80 * DAY), notAfter: new Date(seconds * 1_000) };
    site.put(issue("new", servers, life));
    await site.pass(70);
    assert.equal((await site.problems("certificate")).length, problems);
    assert.deepEqual(site.logged("expires soon").map(({ listener }) => listener), [PATH]);
    const where = { hostname: "127.0.0.1", port: site.operationsPort };
    const { body } = await ask(where, "/metrics", basic("operator", "secret"));
    assert.ok(body.includes(`expiry_timestamp_seconds{listener="${PATH}"} ${seconds}\n`));
  }
});

Deno.test("a renewal takes the chain, and neither authorities, revocations nor configuration", async () => {
  await using site = new Watching("chain_file: ca.crt, client_ca_file: ca.crt, crl_file: crl");
  const clients = [devices, devices, others].map((by) => by.issue({ commonName: "device" }));
  const admitted = () =>
    Array.fromAsync(clients, async (each) => !!(await connected(site.port, each))?.destroy());
  write(site.place, "ca.crt", devices.cert);
  write(site.place, "crl", devices.revoke(clients[1]));
  await site.start();

  const between = servers.issue({ commonName: "between", authority: true });
  site.put(issue("new", between));
  write(site.place, "ca.crt", others.cert + between.cert);
  write(site.place, "crl", "damaged");
  write(site.place, "operators", "");
  write(site.place, "saguin.yaml", "invalid");
  await site.pass(60);
  assert.equal(site.logged("a changed certificate").length, 1);
  assert.deepEqual(await admitted(), [true, false, false]);
  assert.deepEqual(await site.problems("reload"), []);
  assert.deepEqual(site.logged("reloaded"), []);
});
