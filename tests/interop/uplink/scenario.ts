/** `uplink_test.ts` runs this file, with a network and mounts of its own. */
import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { stat } from "node:fs/promises";
import { errorText } from "../../../src/platform/log/log.ts";
import { connectConn, connectTcp } from "../../../src/platform/net/connect.ts";
import { addressesOf } from "../../../src/platform/net/lookup.ts";
import { cheapHash } from "../../auth/cheap_hash.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { published, subscribed, taken } from "../../support/clients.ts";
import { write } from "../../support/tls_listeners.ts";
import { until, within } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { Uplink } from "./uplink.ts";

const uplink = await Uplink.start();
Deno.test.afterAll(() => uplink.close());
Deno.test.beforeEach(() => uplink.restore());

const LOCAL_USER = { userName: "plc", password: "secret" };
const { signal } = new AbortController();

function site(place): string {
  const users = write(place, "users", `plc:${cheapHash("secret")}\n`);
  Deno.mkdirSync(`${place.directory}/snapshots`);
  return configurationText(place, {
    acknowledge: "synced",
    mqtt: `password_file: ${users}`,
    otherProviders: () => `ram: {type: memory, snapshot_dir: ${place.directory}/snapshots}`,
    channels: "events: {type: append}\nstates: {type: latest, storage: ram}",
    broker: `auth:
  http: {dialect: go-auth, url: "http://logins.example/user", response: status, timeout: 2s}
  jwt: {jwks_url: "http://keys.example/keys", jwks_refresh: 1s, issuer: "*", audience: "*"}`,
  }) + `bridges:
  cloud: {peer: "tcp://broker.example:1883", client_id: site, topics: [{direction: out, filter: "up/#", topic: "up/$#"}]}
  hook: {peer: "http://hooks.example/hook", topics: [{direction: out, filter: "events/#"}]}
`;
}

async function codeOfDevice(port: number, name: string): Promise<number> {
  using client = await WireClient.open(port);
  await client.connect({ clientId: name, userName: name, password: "pw" });
  return (await client.expect("connack")).reasonCode;
}

const OUTAGES = {
  "no route": () => uplink.loseRoute(),
  "dropped packets": () => uplink.dropPackets(),
  "a silent name server": () => uplink.silenceNameServer(),
};

for (const [name, begin] of Object.entries(OUTAGES)) {
  Deno.test(`M30 local logins, publishes, flushes and the stop go on with ${name}`, async () => {
    await using broker = await BrokerProcess.start(site);
    using plc = await WireClient.connected(broker.port, { clientId: "plc", ...LOCAL_USER });
    await published(plc, "events/1", "before");
    await until("a login", async () => await codeOfDevice(broker.port, "first") === 0);
    await until("the bridge, the webhook and the key set", () => uplink.heard.size === 4);

    begin();
    await published(plc, "events/1", "for the webhook");
    // The back end is asked for more logins at once than the runtime has threads.
    const devices = Array.from({ length: 60 }, (_, n) => codeOfDevice(broker.port, `device-${n}`));
    assert.ok((await Promise.all(devices)).every((code) => code >= 0x80));

    using panel = await WireClient.connected(broker.port, { clientId: "panel", ...LOCAL_USER });
    await subscribed(panel, "local/#");
    await published(plc, "local/door", "open");
    await taken(panel, "local/door", "open");
    // With `acknowledge: synced`, this PUBACK follows a flush.
    await published(plc, "events/1", "during");
    await published(plc, "states/door", "kept in memory");
    assert.deepEqual(await broker.stop(), { code: 0, signal: null });
    const snapshot = Deno.readTextFileSync(`${broker.directory}/snapshots/states.snapshot`);
    assert.match(snapshot, /kept in memory/);
    assert.deepEqual(broker.lines.filter((line) => /(reason|error)=""/.test(line)), []);
  });
}

Deno.test("an address that answers late wins, while the name's other one fails", async () => {
  uplink.dropPackets();
  const tcp = connectTcp("slow.example", 1883, signal);
  const conn = connectConn("slow.example", 1883, signal);
  // The kernel repeats a SYN after a second, which is twice what the runtime would wait.
  const isRepeated = () => execSync("ss -Htni state syn-sent").toString().includes("backoff");
  await until("a repeated SYN", isRepeated, undefined, 100);
  uplink.restore();
  (await within("the socket", tcp)).destroy();
  (await within("the connection", conn)).close();
});

Deno.test("the error of a name gives the reason of each address", async () => {
  const reason = await connectTcp("closed.example", 9, signal).catch(errorText);
  assert.match(reason, /ECONNREFUSED 192\.0\.2\.2/);
  assert.match(reason, /2001:db8::2/);
});

Deno.test("silent names hold up neither files nor a name of the hosts file", async () => {
  const names = Array.from({ length: 40 }, (_, n) => `name${n}`);
  // Some of the names have answered before.
  for (const name of names.slice(4, 20)) await addressesOf(`${name}.example`);
  uplink.silenceNameServer();
  const lookups = names.flatMap((name) => [1, 2].map(() => addressesOf(`${name}.example`)));
  await until("the first lookups", () => uplink.unanswered.length >= 7);
  await within("a file operation", stat("/"));
  assert.deepEqual(await within("a local name", addressesOf("localhost")), ["127.0.0.1"]);
  assert.deepEqual(uplink.unanswered.toSorted(), names.slice(0, 7));
  uplink.restore();
  await within("the answers", Promise.all(lookups));
});
