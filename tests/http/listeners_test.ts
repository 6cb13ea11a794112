/** The listeners of `broker.http`: their configuration, TLS, proxies, and what lies behind them. */
import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { once } from "node:events";
import { request as httpsRequest } from "node:https";
import { connect as connectTls } from "node:tls";
import { boundQueue } from "../amqp/support/site.ts";
import { AmqpClient } from "../amqp/support/client.ts";
import { Receiver } from "../bridge/receiver.ts";
import { accepted, findings, load } from "../config/support.ts";
import { mergedText } from "../manual/merging.ts";
import { example } from "../manual/pages.ts";
import { FirstHour } from "../support/first_hour.ts";
import { BrokerProcess } from "../support/broker_process.ts";
import type { Certified } from "../support/certificates.ts";
import { configuration, SECRET, write } from "../support/guarded.ts";
import { ask, basic, RawHttp } from "../support/http.ts";
import { freePort } from "../support/ports.ts";
import { devices, others, servers, tls } from "../support/tls_listeners.ts";
import { until } from "../support/wait.ts";
import { askAt, headOf } from "./gateway.ts";

const PAGE = "rfcs/manual/http.md";
const LOCAL = "mqtt: {listen: {tcp: {}}}";

Deno.test("the listener is off by default, and then on loopback", () => {
  const where = (text: string) =>
    accepted(load(text)).http?.listeners.map((it) =>
      it.kind === "tcp" && [it.name, it.address.text]
    );
  assert.equal(where("broker: {id: a}"), undefined);
  assert.deepEqual(where(example(PAGE, "HTTP for applications", "yaml")), [[
    "http",
    "127.0.0.1:9884",
  ]]);
  assert.deepEqual(where("broker:\n  http:\n"), [["http", "127.0.0.1:9884"]]);
});

Deno.test("a listener that is open by accident, or admits nobody, is an error", () => {
  const tcp = (keys: string) => `${LOCAL}, http: {listen: {tcp: {${keys}}}}`;
  for (
    const [keys, finding] of [
      [tcp("allow_anonymous: false"), /admits nobody/],
      [tcp("name: tcp"), /also the name of an MQTT listener/],
      [tcp('address: "127.0.0.1:1883"'), /wants the port of/],
      ["mqtt: {listen: {tcp: {password_file: /p}}}, http: {}", /every MQTT listener does/],
      ['http: {allowed_origins: ["*"]}', /not one page's origin/],
      ['http: {allowed_hosts: ["a:80"]}', /no host name/],
    ] as const
  ) assert.match(findings(load(`broker: {${keys}}`)).join("\n"), finding);
  accepted(load(`broker: {${tcp('address: ":9884", allow_anonymous: true')}}`));
});

Deno.test("the manual's commands print what it says", async () => {
  await using site = new FirstHour();
  const env = { PASSWORD: (await site.init()).device.password };
  site.edit((text) => mergedText(text, example(PAGE, "HTTP for applications", "yaml")));
  const port = freePort();
  await site.start("-c saguin.yaml", {
    SAGUIN_BROKER__HTTP__LISTEN__TCP__ADDRESS: `127.0.0.1:${port}`,
  });
  const lines = example(PAGE, "HTTP for applications", "console").trim().split("\n");
  for (let i = 0; i < lines.length; i += 2) {
    const command = lines[i].slice(2).replace(":9884", `:${port}`);
    const { stdout } = await new Deno.Command("sh", { args: ["-c", command], env }).output();
    const expected = lines[i + 1].split("...").map(RegExp.escape).join(".+");
    assert.match(new TextDecoder().decode(stdout), new RegExp(`^${expected}$`));
  }
});

Deno.test("listeners with TLS, proxies and login sources", async (test) => {
  const [secure, proxied, plain, amqp, backEnd] = Array.from({ length: 5 }, () => freePort());
  const key = "a secret of at least thirty-two bytes";
  const files = {
    users: ["ann"],
    acl:
      `roles: {own: [{topic: "own/%u", allow: [write, read]}], all: [{topic: "#", allow: [write, read]},
      {broker: amqp, allow: [connect]}, {amqp: q, allow: [configure, write, read]}]}\nusers: {ann: [all], "press-*": [own]}`,
  };
  using receiver = new Receiver();
  let backEndFails = false;
  await using _server = Deno.serve(
    { hostname: "127.0.0.1", port: backEnd, onListen() {} },
    async (request) => {
      const { username, topic = "asked/yes" } = await request.json();
      const allowed = username === "remote" && topic === "asked/yes";
      return new Response(null, { status: backEndFails ? 500 : allowed ? 200 : 403 });
    },
  );
  await using broker = await BrokerProcess.start((place) => {
    write(place, files);
    Deno.writeTextFileSync(`${place.directory}/key`, key, { mode: 0o600 });
    return configuration(place, files, {
      provider: "sqlite",
      broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${amqp}"}}}
auth:
  jwt: {secret_file: ${place.directory}/key, algorithms: [HS256], roles_claim: roles, leeway: 0s}
  http: {dialect: go-auth, url: "http://127.0.0.1:${backEnd}/", acl_url: "http://127.0.0.1:${backEnd}/"}
http:
  listen:
    unix: {path: ${place.directory}/made/http.sock}
    tcp:
      - {name: plain, address: "127.0.0.1:${plain}"}
      - {name: secure, address: "127.0.0.1:${secure}", ${tls(place, "ecdsa", devices)}}
      - {name: proxied, address: "127.0.0.1:${proxied}", trusted_proxies: [127.0.0.1]}`,
    }) + `bridges: {hook: ${JSON.stringify(receiver.webhook(["hook/#"]))}}\n`;
  });
  await broker.line(/the broker is running/);
  const post = (topic: string, headers: Readonly<Record<string, string>>) =>
    askAt(plain, "POST", `/v1/topics/${topic}`, { headers, body: "x" });

  await test.step("a client certificate names the user", async () => {
    const status = (topic: string, { cert, key }: Certified) =>
      new Promise<number | "refused">((resolve) => {
        const where = { host: "127.0.0.1", servername: "localhost", port: secure, agent: false };
        httpsRequest(
          { ...where, method: "POST", path: `/v1/topics/${topic}`, ca: servers.cert, cert, key },
          (response) => resolve(response.resume().statusCode!),
        ).on("error", () => resolve("refused")).end("x");
      });
    const press = devices.issue({ commonName: "press-7" });
    assert.deepEqual(
      [await status("own/press-7", press), await status("own/x", press)],
      [202, 403],
    );
    assert.equal(await status("own/press-7", others.issue({ commonName: "press-7" })), "refused");
  });

  await test.step("a reload renews the certificate, and keeps a listener that it lacks", async () => {
    const renewed = servers.issue({ commonName: "renewed", dns: ["localhost"] });
    Deno.writeTextFileSync(`${broker.directory}/ecdsa.crt`, renewed.cert);
    Deno.writeTextFileSync(`${broker.directory}/ecdsa.key`, renewed.key);
    const file = `${broker.directory}/saguin.yaml`;
    const text = Deno.readTextFileSync(file);
    Deno.writeTextFileSync(file, text.replace(/^ {2}http:\n( {4}.*\n)+/m, ""));
    broker.signal("SIGHUP");
    await broker.line(/waits for a restart.*broker\.http/);
    await broker.line(/msg="?reloaded/);
    const { cert, key } = devices.issue({ commonName: "press-7" });
    const socket = connectTls(secure, "127.0.0.1", {
      servername: "localhost",
      ca: servers.cert,
      cert,
      key,
    });
    await once(socket, "secureConnect");
    const { subject } = socket.getPeerCertificate();
    socket.destroy();
    assert.equal(subject.CN, "renewed");
    assert.equal((await post("a", basic("ann", SECRET))).status, 202);
    assert.equal((await post("a", {})).status, 401);
  });

  await test.step("a Unix socket serves, and a trusted proxy gives the address", async () => {
    const socket = { transport: "unix", path: `${broker.directory}/made/http.sock` } as const;
    assert.equal((await ask(socket, "/v1/topics/a", basic("ann", SECRET), "POST")).status, 202);
    using http = await RawHttp.open({ hostname: "127.0.0.1", port: proxied });
    await http.write("PROXY TCP4 192.0.2.7 127.0.0.1 4711 80\r\n");
    await http.write(headOf("GET", "/v1/topics/a", { headers: basic("ann", "wrong") }));
    assert.equal((await http.answer()).status, 401);
    await broker.line(/refused an HTTP request.* listener=proxied address=192.0.2.7:4711/);
  });

  await test.step("a publish reaches AMQP queues and bridges", async () => {
    using client = await AmqpClient.connected(amqp, { user: "ann", password: SECRET });
    await client.send(...boundQueue("q", "out.#"));
    await client.expect("queue.declare-ok");
    await client.expect("bind-ok");
    assert.equal((await post("out/a", basic("ann", SECRET))).status, 200);
    assert.deepEqual(await client.drain("q"), ["x"]);
    assert.equal((await post("hook/a", basic("ann", SECRET))).status, 200);
    await receiver.upTo("hook/a=x");
  });

  await test.step("H1.3 a token has its own rights, until it expires", async () => {
    const bearer = (claims: object, secret = key) => {
      const signed = [{ alg: "HS256" }, { sub: "app", ...claims }].map((part) =>
        new TextEncoder().encode(JSON.stringify(part)).toBase64({
          alphabet: "base64url",
          omitPadding: true,
        })
      ).join(".");
      const signature = createHmac("sha256", secret).update(signed).digest("base64url");
      return { Authorization: `Bearer ${signed}.${signature}` };
    };
    const exp = Math.ceil(Date.now() / 1_000) + 3_600;
    assert.equal((await post("a", bearer({ exp, roles: ["all"] }))).status, 202);
    assert.equal((await post("a", bearer({ exp, roles: ["own"] }))).status, 403);
    assert.equal((await post("a", bearer({ exp, roles: ["all"] }, `${key}!`))).status, 401);
    const brief = await until("a brief token to be admitted", async () => {
      const exp = Math.ceil(Date.now() / 1_000) + 1;
      return (await post("a", bearer({ exp, roles: ["all"] }))).status === 202 && exp;
    });
    await until("its expiry", () => Date.now() > brief * 1_000);
    assert.equal((await post("a", bearer({ exp: brief, roles: ["all"] }))).status, 401);
  });

  await test.step("a back end decides its user's topics, and its failure is no denial", async () => {
    const headers = basic("remote", "any");
    const read = (topic: string) => askAt(plain, "GET", `/v1/topics/${topic}`, { headers });
    assert.equal((await post("asked/yes?retain=true", headers)).status, 200);
    assert.equal((await read("asked/yes")).body, "x");
    assert.deepEqual(
      [(await post("asked/no", headers)).status, (await read("asked/no")).status],
      [403, 403],
    );
    backEndFails = true;
    assert.deepEqual([(await post("new", headers)).status, (await read("new")).status], [503, 503]);
  });
});
