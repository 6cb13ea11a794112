/** What the office of fleet.md gets. The brokers have the manual's files, without TLS and backups. */
import assert from "node:assert/strict";
import * as YAML from "yaml";
import type { AlertMessage } from "../../src/alerts/messages.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import { BadLink } from "../bridge/peers.ts";
import { examples } from "../manual/pages.ts";
import { published, subscribed } from "../support/clients.ts";
import { InProcessServer, MINUTE, rulesOf, SECOND } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const NAMES = Array.from({ length: 30 }, (_, i) => `gw-${i}`);
const SHARED = "$SYS/alerts/gateway";
const alertOf = (name: string) => `${SHARED}/sites/${name}/status`;

const block = (word: string) =>
  examples("rfcs/manual/fleet.md").find(({ text }) => text.includes(word))!.text;

function write({ place }: InProcessServer, name: string, text: string): void {
  Deno.writeTextFileSync(`${place.directory}/${name}`, text, { mode: 0o600 });
}

async function started(text: string, files: Record<string, string>): Promise<InProcessServer> {
  const server = new InProcessServer();
  const { operations, mqtt: { listen } } = YAML.parse(Deno.readTextFileSync(server.file)).broker;
  const document = YAML.parse(text);
  Object.assign(document.broker, { operations, mqtt: { ...document.broker.mqtt, listen } });
  const { disk } = document.broker.storage.providers;
  Object.assign(disk, { file_path: server.place.database, backup_dir: undefined });
  write(server, "saguin.yaml", YAML.stringify(document));
  for (const [name, content] of Object.entries(files)) write(server, name, content);
  await server.start();
  return server;
}

function startCentre(text = block("acl_file:"), acl = block("roles:")): Promise<InProcessServer> {
  const users = ["office", ...NAMES].map((name) => `${name}:${cheapHash("secret")}\n`).join("");
  return started(text, { "users.passwd": users, "acl.yaml": acl });
}

const loginOf = (name: string) => ({ clientId: name, userName: name, password: "secret" });

/** It reads every message in turn, so one too many fails the next expectation. */
class Office implements Disposable {
  #client: WireClient | undefined;
  /** The clock moves faster than storage answers, so a message may also come from memory. */
  readonly #seen = new Set<string>();

  async watch({ port }: InProcessServer): Promise<void> {
    this.#client?.close();
    this.#client = await WireClient.connected(port, loginOf("office"));
    for (const filter of ["sites/+/alerts/#", "$SYS/alerts/#"]) {
      await subscribed(this.#client, filter, 0, { retainHandling: 2 });
    }
  }

  async #next(): Promise<AlertMessage & { readonly on: string }> {
    const { topic, payload } = await this.#client!.expectPublish();
    // The disk of the machine that runs the test may be nearly full.
    if (topic.includes("/broker/disk/")) return this.#next();
    const text = new TextDecoder().decode(payload);
    if (this.#seen.has(text)) return this.#next();
    this.#seen.add(text);
    return { ...JSON.parse(text), on: topic };
  }

  /** Returns the values of the next messages, by topic. */
  async take(count: number): Promise<Record<string, unknown[]>> {
    const values: Record<string, unknown[]> = {};
    while (count-- > 0) {
      const { on, value } = await this.#next();
      (values[on] ??= []).push(value);
    }
    return values;
  }

  async gets(topic: string, state: string, text = /./): Promise<void> {
    const alert = await this.#next();
    assert.deepEqual([alert.on, alert.state], [topic, state], alert.text);
    assert.match(alert.text, text);
  }

  [Symbol.dispose](): void {
    this.#client?.close();
  }
}

/** Clients that keep a status topic as a bridge does. */
class StandIns implements Disposable {
  readonly #clients = new Map<string, WireClient>();

  constructor(private readonly centre: InProcessServer) {}

  async connect(names: readonly string[], status = "online"): Promise<void> {
    await Promise.all(names.map(async (name) => {
      const will = { topic: `sites/${name}/status`, payload: "offline", qos: 1, retain: true };
      this.#clients.get(name)?.close();
      const client = await WireClient.connected(this.centre.port, { ...loginOf(name), will });
      this.#clients.set(name, client);
      await published(client, will.topic, status, { retain: true });
    }));
  }

  /** Returns when the centre has stored so many Wills. */
  async wills(count: number, cause: () => void): Promise<void> {
    const rows = () => Number(this.centre.sql("SELECT count(*) FROM gateways")[0]);
    const expected = rows() + count;
    cause();
    await until("the Wills", () => rows() >= expected);
  }

  die(names: readonly string[]): Promise<void> {
    return this.wills(
      names.length,
      () => names.forEach((name) => this.#clients.get(name)!.close()),
    );
  }

  [Symbol.dispose](): void {
    for (const client of this.#clients.values()) client.close();
  }
}

Deno.test("K21 the centre tells of an outage once, and names the gateways that died", async (t) => {
  const rule = rulesOf(t);
  await using centre = await startCentre();
  using office = new Office();
  using fleet = new StandIns(centre);
  await office.watch(centre);
  await fleet.connect(NAMES);
  const [first, ...rest] = NAMES;

  await rule(
    "after a stop of ten minutes, only a gateway that stays away is reported",
    async () => {
      await centre.restart(10 * MINUTE);
      await office.watch(centre);
      await fleet.wills(NAMES.length, () => centre.time.passAtOnce(MINUTE + SECOND));
      centre.time.passAtOnce(2 * MINUTE);
      await fleet.connect(rest);
      centre.time.passAtOnce(3 * MINUTE + SECOND);
      await office.gets(alertOf(first), "firing");
      await fleet.connect([first]);
      await office.gets(alertOf(first), "resolved");
    },
  );

  await rule("ten minutes without a network cause two messages", async () => {
    for (const part of [[first], rest.slice(0, 9), rest.slice(9)]) {
      await fleet.die(part);
      centre.time.passAtOnce(30 * SECOND);
    }
    centre.time.passAtOnce(4 * MINUTE);
    await office.gets(SHARED, "firing", /together: sites\/gw-\d+\/status, .* and 27 more/);
    centre.time.passAtOnce(4.5 * MINUTE);
    for (const part of [rest.slice(0, 9), rest.slice(9), [first]]) {
      centre.time.passAtOnce(MINUTE);
      await fleet.connect(part);
    }
    centre.time.passAtOnce(SECOND);
    await office.gets(SHARED, "resolved");
    const ended =
      "SELECT CAST(payload AS TEXT) ->> 'text' FROM latest_values WHERE topic LIKE 'ended/%'";
    await until("an entry without names", () => /together: 30 in all/.test(`${centre.sql(ended)}`));
  });

  await rule("an outage hides no death, and a restart does not end its wait", async () => {
    await fleet.die(rest);
    centre.time.passAtOnce(3 * MINUTE);
    await fleet.die([first]);
    centre.time.passAtOnce(2 * MINUTE + SECOND);
    await office.gets(SHARED, "firing", /26 more/);
    centre.time.passAtOnce(3 * MINUTE);
    await office.gets(alertOf(first), "firing");
    await centre.restart();
    await office.watch(centre);
    centre.time.passAtOnce(MINUTE);
    await fleet.connect(rest.slice(1));
    centre.time.passAtOnce(6 * MINUTE + SECOND);
    assert.deepEqual(await office.take(2), { [alertOf(rest[0])]: ["offline"], [SHARED]: [0] });
  });
});

Deno.test("K21 a growing outage is told again, and ordinary readings do not wait", async () => {
  const text = block("acl_file:").replace("for: 5m", "for: 5m, keep_firing_for: 20m");
  await using centre = await startCentre(text);
  using office = new Office();
  using fleet = new StandIns(centre);
  await office.watch(centre);
  const [stopped, dying] = [NAMES.slice(0, 4), NAMES.slice(4)];
  await fleet.connect(dying);
  await fleet.die(dying.slice(0, 4));
  await fleet.connect(stopped, "offline");
  centre.time.passAtOnce(3 * MINUTE);
  await fleet.die(dying.slice(4));
  centre.time.passAtOnce(8 * MINUTE);
  await fleet.connect(dying);
  centre.time.passAtOnce(21 * MINUTE);
  assert.deepEqual(await office.take(stopped.length + 3), {
    ...Object.fromEntries(stopped.map((name) => [alertOf(name), ["offline"]])),
    [SHARED]: [4, 26, 0],
  });
});

Deno.test("K21 a gateway reports no short outage, but a long one and a refused topic", async () => {
  const acl = block("roles:").replace("sites/%u/readings/#", "sites/%u/readings/boiler");
  await using centre = await startCentre(undefined, acl);
  using office = new Office();
  await office.watch(centre);
  using link = new BadLink(centre);
  const text = block("status_topic:").replaceAll("SITE", "gw-0").replace(/ *ca_file:.*\n/, "")
    .replace("tls://centre.example:8883", `tcp://127.0.0.1:${link.port}`);
  await using gateway = await started(text, { "centre.secret": "secret" });
  const creep = (what: string, condition: () => boolean | Promise<boolean>) =>
    until(what, () => {
      gateway.time.passAtOnce(link.sockets.size === 0 ? SECOND : 20);
      centre.time.passAtOnce(20);
      return condition();
    });
  const bridge = async () => (await gateway.answer("bridges")).bridges[0];
  const caughtUp = () =>
    creep("the backlog", async () => {
      const { state, lag_records } = await bridge();
      return state === "connected" && lag_records === 0;
    });
  const outage = async (ms: number, topic = "readings/boiler") => {
    const release = link.stall("up");
    link.open = false;
    await gateway.publish([topic, "1"]);
    gateway.time.passAtOnce(2 * MINUTE);
    link.cut();
    release();
    await creep("the loss of the link", async () => !(await bridge()).connected);
    gateway.time.passAtOnce(ms - 2 * MINUTE);
    assert.match(`${await gateway.problems("bridge")}`, /critical: Bridge centre is down/);
    link.open = true;
  };
  const topic = "sites/gw-0/alerts/broker/bridge/centre";

  await caughtUp();
  await outage(13 * MINUTE);
  await caughtUp();
  gateway.time.passAtOnce(3 * SECOND);
  assert.deepEqual(gateway.log.lines.filter(({ fields }) => fields.topic === "bridge/centre"), []);

  await outage(60.5 * MINUTE);
  await caughtUp();
  await office.gets(topic, "firing", /is down/);
  await caughtUp();
  gateway.time.passAtOnce(3 * SECOND);
  await office.gets(topic, "resolved");
  await caughtUp();

  await outage(10 * MINUTE, "readings/forbidden");
  await creep("the refusal", async () => (await bridge()).held);
  for (let seconds = 0; seconds < 65; seconds++) {
    await creep("the answers", async () => (await bridge()).in_flight === 0);
    gateway.time.passAtOnce(SECOND);
  }
  await office.gets(topic, "firing", /readings\/forbidden/);
});
