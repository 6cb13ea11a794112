/** Causes the broker's own problems for real, on a clock that libfaketime speeds up. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { CRITICAL_KINDS } from "../../src/platform/problem.ts";
import { AlertSite, FAKETIME, type SiteOptions } from "../alerts/site.ts";
import { ScriptedPeer } from "../bridge/peers.ts";
import { Receiver } from "../bridge/receiver.ts";
import { executable } from "../support/broker_process.ts";
import { Certified } from "../support/certificates.ts";
import { left, subscribed } from "../support/clients.ts";
import { freePort } from "../support/ports.ts";
import { SmallDisk } from "../support/small_disk.ts";
import { sleep, until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { PostgresServer } from "./postgresql/support/server.ts";

const SPEED = 20;
const FAST = ["env", `LD_PRELOAD=${FAKETIME}`, `FAKETIME=+0 x${SPEED}`, executable()];

/** Starts a broker that has no operations listener, and posts its alerts to `phone`. */
function start(phone: Receiver, edit?: SiteOptions["edit"], options: SiteOptions = {}) {
  return AlertSite.start(
    { broker: true },
    {
      command: FAST,
      ...options,
      edit(document, directory) {
        delete document.broker.operations;
        document.broker.limits = { connect_timeout: "10m" };
        document.ingest.routes.pop();
        const patient = { publish_timeout: "1h", retry_min: "1s", retry_max: "2s" };
        document.bridges = { phone: phone.webhook(["$SYS/alerts/#"], patient) };
        edit?.(document, directory);
      },
    },
  );
}

function told(phone: Receiver): string[] {
  return phone.accepted.map(({ topic, payload }) =>
    `${topic.replace("$SYS/alerts/broker/", "")} ${JSON.parse(payload).state}`
  );
}

/** Waits for alerts in this state, and calls `meanwhile` every ten seconds of the broker. */
type Arrival = (state: "firing" | "resolved", meanwhile?: () => unknown) => Promise<void>;

const caused = new Set<string>();

function cause(
  name: string,
  alerts: readonly string[],
  play: (phone: Receiver, arrive: Arrival) => Promise<void>,
): void {
  for (const alert of alerts) caused.add(alert.split("/")[0]);
  Deno.test(`a webhook hears of ${name}`, async () => {
    using phone = new Receiver();
    await play(phone, async (state, meanwhile) => {
      const missing = () => alerts.filter((alert) => !told(phone).includes(`${alert} ${state}`));
      const haveArrived = async () => {
        await meanwhile?.();
        return missing().length === 0;
      };
      await until(state, haveArrived, 60_000, 10_000 / SPEED).catch((cause) => {
        throw new Error(`not ${state}: ${missing()}`, { cause });
      });
    });
    for (const alert of alerts) assert.ok(told(phone).includes(`${alert} firing`), alert);
  });
}

cause("a full disk", ["disk/store", "storage/store", "alerts/process"], async (phone, arrive) => {
  await using disk = await SmallDisk.mount("12m");
  await using site = await start(phone, (document) => {
    document.alerts.rules = { leak: { table: "zigbee", value: "leak", equals: true } };
  }, { database: `${disk.path}/broker.db`, command: [...disk.command().slice(0, -1), ...FAST] });
  disk.fill();
  let flips = 0;
  const flip = () => site.offer(["zigbee/a", { leak: flips++ % 2 === 0, more: "x".repeat(9_000) }]);
  await until("a refusal", async () => (await flip())[0] >= 0x80);
  await arrive("firing", flip);
  disk.empty();
  await arrive("resolved");
});

cause(
  "a damaged page, between whose errors all is well",
  ["storage/store"],
  async (phone, arrive) => {
    await using site = await start(
      phone,
      (document) => document.channels = { log: { type: "append" } },
    );
    const readings = Array.from({ length: 20 }, (_, n) => ({ n, more: "x".repeat(500) }));
    for (const reading of readings) await site.publish(["log/a", reading]);
    await site.broker.stop();
    const path = site.document.broker.storage.providers.store.file_path;
    const file = Buffer.from(Deno.readFileSync(path));
    const [size, at] = [file.readUInt16BE(16), file.lastIndexOf('{"n":19,')];
    Deno.writeFileSync(path, file.fill(0, at - at % size, at - at % size + size));
    await site.broker.startAgain();
    await arrive("firing", () => site.offer(["log/a", readings[0]]));
  },
);

cause("a PostgreSQL server that is away", ["storage/store"], async (phone, arrive) => {
  await using server = await PostgresServer.start();
  const providerKeys = "lease: 1m\nstatement_timeout: 5m";
  await using _site = await start(phone, undefined, { url: server.url, providerKeys });
  await server.kill();
  await arrive("firing");
  await server.startAgain();
  await arrive("resolved");
});

cause("full memory", ["memory/process"], async (phone, arrive) => {
  await using _site = await start(phone, ({ broker }) => broker.limits.memory = "32MiB");
  await arrive("firing");
});

cause("logins that cannot work", [
  "certificate/broker.mqtt.listen.ws",
  "login_back_end/process",
  "tokens/process",
], async (phone, arrive) => {
  await using site = await start(phone, ({ broker }, directory) => {
    const validity = { notBefore: new Date("2020-01-01"), notAfter: new Date("2021-01-01") };
    const { cert, key } = Certified.selfSigned({ commonName: "here", ...validity });
    const [file, url] = [`${directory}/tls.pem`, `http://127.0.0.1:${freePort()}/`];
    Deno.writeTextFileSync(file, cert + key);
    broker.mqtt.listen.ws = { address: "127.0.0.1:0", tls: { cert_file: file, key_file: file } };
    broker.auth = {
      http: { dialect: "go-auth", url },
      jwt: { jwks_url: url, issuer: url, audience: "gateway" },
    };
  });
  using client = await WireClient.open(site.broker.port, 5);
  await client.connect({ userName: "north", password: "secret" });
  await arrive("firing");
});

cause(
  "a failed reload and a passed reader",
  ["reload/process", "reader_passed/log"],
  async (phone, arrive) => {
    await using site = await start(phone, (document) => {
      document.channels = { log: { type: "append", retention_period: "5s" } };
    });
    const session = { clientId: "reader", properties: { sessionExpiry: 86_400 } };
    const reader = await WireClient.connected(site.broker.port, session);
    await subscribed(reader, "log/#");
    await left(reader);
    await site.publish(["log/a", 1]);
    site.document.broker.mqtt.acl_file = `${site.broker.directory}/missing.yaml`;
    await assert.rejects(site.reload(), /nothing was reloaded/);
    await arrive("firing");
    delete site.document.broker.mqtt.acl_file;
    await site.reload();
    await left(await WireClient.connected(site.broker.port, session));
    await arrive("resolved");
  },
);

cause("a missing file of the page", ["edits_file/process"], async (phone, arrive) => {
  let file = "";
  const write = () => Deno.writeTextFileSync(file, "ingest: {routes: [cellar:cellar]}");
  await using _site = await start(phone, ({ broker }, directory) => {
    file = `${directory}/edits.yaml`;
    broker.operations = {
      edits_file: file,
      listen: { tcp: { address: `127.0.0.1:${freePort()}` } },
    };
    write();
  });
  Deno.removeSync(file);
  await arrive("firing");
  write();
  await arrive("resolved");
});

const PEERS = ["mute", "parked", "dropped", "hanging"].map((name) => `bridge/${name}`);

cause("peers that are connected and take nothing", PEERS, async (phone, arrive) => {
  using mute = new ScriptedPeer();
  using refusing = new ScriptedPeer();
  using sound = new ScriptedPeer();
  using hanging = new Receiver();
  const answers: (() => void)[] = [];
  mute.onPublish = () => undefined;
  refusing.onPublish = () => 0x87;
  hanging.answer = (_post, response) => void answers.push(() => response.end());
  const to = ({ port }: ScriptedPeer, client_id: string, keep = "1MiB") => ({
    peer: `tcp://127.0.0.1:${port}`,
    client_id,
    retry_max: "2s",
    topics: [{ direction: "out", filter: "a/#", topic: "a/$#", keep }],
  });
  await using site = await start(phone, ({ bridges }) => {
    bridges.mute = to(mute, "mute");
    bridges.parked = to(refusing, "parked");
    bridges.dropped = to(refusing, "dropped", "none");
    bridges.sound = to(sound, "sound");
    bridges.hanging = hanging.webhook(["a/#"], { publish_timeout: "1h" });
  });
  const publish = () => site.publish(["a/b", 1]);
  await arrive("firing", publish);
  mute.onPublish = refusing.onPublish = () => 0;
  hanging.answer = () => 204;
  for (const answer of answers) answer();
  await arrive("resolved", publish);
  assert.ok(!told(phone).includes("bridge/sound firing"));
});

Deno.test("every critical kind of problem is caused above", () => {
  assert.deepEqual(CRITICAL_KINDS.filter((kind) => !caused.has(kind)), []);
});

Deno.test("H3.18 a webhook that falls behind is a problem but no alert, until it has caught up", async () => {
  using phone = new Receiver(), slow = new Receiver();
  const answers: (() => void)[] = [];
  slow.answer = (_post, response) => void answers.push(() => response.end());
  await using site = await AlertSite.start(
    { broker: true },
    {
      command: FAST,
      edit(document) {
        document.broker.limits = { connect_timeout: "10m" };
        document.bridges = {
          phone: phone.webhook(["a/#"], { publish_timeout: "1h" }),
          slow: slow.webhook(["a/#"], { format: "raw", publish_timeout: "1h" }),
        };
      },
    },
  );
  const behind = async () => {
    const { problems } = await site.get("overview/status");
    return problems.filter(({ kind }) => kind === "falling_behind");
  };
  const feed = async () => {
    await site.publish(["a/b", 1], ["a/b", 2]);
    answers.shift()?.();
    return await behind();
  };
  await until("the problem", async () => (await feed()).length > 0, 60_000, 2_000 / SPEED);
  const [problem, ...others] = await behind();
  assert.deepEqual([problem.subject, problem.severity, others], ["slow", "warning", []]);
  assert.match(problem.text, /^Bridge slow has fallen behind, with \d+ records to send/);
  slow.answer = () => 204;
  for (const answer of answers) answer();
  await until("its end", async () => (await behind()).length === 0);
  assert.deepEqual((await site.told()).filter(({ text }) => text.includes("behind")), []);
});

Deno.test("the alert about a rate-limited webhook does not keep itself alive", async () => {
  using phone = new Receiver();
  let allowed = 0;
  phone.answer = () => phone.accepted.length < allowed ? 204 : 429;
  await using site = await start(phone, ({ alerts }) => {
    alerts.rules = { leak: { table: "zigbee", value: "leak", equals: true } };
  });
  const state = async () => (await site.retained())["broker/bridge/phone"];
  const becomes = (next: string) => until(next, async () => await state() === next, 60_000, 200);
  await site.publish(["zigbee/a", { leak: true }]);
  await becomes("firing");
  allowed = 2;
  await becomes("resolved");
  await sleep(80_000 / SPEED);
  assert.equal(await state(), "resolved");
  // Any other message that waits makes it fire again.
  await site.publish(["zigbee/a", { leak: false }]);
  await becomes("firing");
});
