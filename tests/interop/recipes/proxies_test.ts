/** nginx and HAProxy before the broker, with the very configurations of the manual. */
import assert from "node:assert/strict";
import { parseDocument } from "yaml";
import { example, ROOT } from "../../manual/pages.ts";
import { BrokerProcess, type Place } from "../../support/broker_process.ts";
import { Certified } from "../../support/certificates.ts";
import { FirstHour } from "../../support/first_hour.ts";
import { freePort } from "../../support/ports.ts";
import { Browser } from "../browser.ts";
import { accepts } from "../examples/started.ts";
import { quickstart, run } from "../quickstart.ts";
import { Program } from "./program.ts";

const PAGE = "rfcs/manual/proxies.md";
const CLIENT_MS = 60_000;

function writeCertificates(directory: string): void {
  const authority = Certified.authority("recipes");
  Deno.writeTextFileSync(`${directory}/clients-ca.pem`, authority.cert);
  for (const commonName of ["broker", "press-7"]) {
    const { cert, key } = authority.issue({ commonName, dns: ["localhost"] });
    Deno.writeTextFileSync(`${directory}/${commonName}.pem`, cert);
    Deno.writeTextFileSync(`${directory}/${commonName}.pem.key`, key);
  }
}

function startNginx(cwd: string, server: string): Program {
  writeCertificates(cwd);
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
    .map((kind) => `${kind}_temp_path ${kind};`).join(" ");
  Deno.writeTextFileSync(
    `${cwd}/nginx.conf`,
    `daemon off; master_process off; pid nginx.pid; events {}
    http { access_log off; ${temporary} ${server.replaceAll("/etc/ssl/saguin", cwd)} }`,
  );
  return new Program("/usr/sbin/nginx", "-p", cwd, "-c", "nginx.conf");
}

Deno.test("nginx passes the WebSockets of its own pages, and the broker refuses those of others", async () => {
  const [inner, port] = [freePort(), freePort()];
  const moved = (language: string) =>
    example(PAGE, "nginx", language).replace(
      /\b(8083|8443)\b/g,
      (written) => written === "8083" ? `${inner}` : `127.0.0.1:${port}`,
    );
  await using broker = await BrokerProcess.start((place) => quickstart(place, 0, moved("yaml")));
  const cwd = broker.directory;
  await using nginx = startNginx(cwd, moved("nginx"));
  await nginx.until("its port", () => accepts(port));
  const publishFrom = (origin: string) =>
    run("node", [
      "-e",
      `require("${ROOT}.interop/node_modules/mqtt").connectAsync("wss://localhost:${port}/mqtt", {
        ca: fs.readFileSync("clients-ca.pem"), wsOptions: { origin: "${origin}" }, reconnectPeriod: 0,
      }).then(async (client) => {
        await client.publishAsync("a", "1", { qos: 1 });
        console.log("acknowledged");
        client.end();
      })`,
    ], { cwd, port, timeoutMs: CLIENT_MS });
  const own = await publishFrom(`https://localhost:${port}`);
  assert.equal(own.stdout, "acknowledged\n", own.stderr);
  assert.equal((await publishFrom("https://other.example")).stdout, "");
  await broker.line(/level=WARN.*other\.example/);
});

const PAHO_PUBLISH = `
import sys, paho.mqtt.client as paho
client = paho.Client(transport="websockets")
client.tls_set("clients-ca.pem")
client.ws_set_options(sys.argv[2])
client.on_connect = lambda *_: client.publish("a", "1", 1)
client.on_publish = lambda *_: (print("acknowledged"), client.disconnect())
client.connect("localhost", int(sys.argv[1]))
client.loop_forever()`;

Deno.test("Paho is refused behind an nginx that changes Host, and both cures that the broker names work", async () => {
  const [inner, port, pagePort] = [freePort(), freePort(), freePort()];
  const listing = (origins: string) => (place: Place) =>
    quickstart(
      place,
      pagePort,
      `broker: {mqtt: {listen: {ws: {address: "127.0.0.1:${inner}", allowed_origins: [${origins}]}}}}`,
    );
  await using broker = await BrokerProcess.start(listing(""));
  const cwd = broker.directory;
  const cure = "proxy_set_header Host $http_host";
  const recipe = example(PAGE, "nginx", "nginx").replace(/\b8083\b/, `${inner}`)
    .replace("8443", `127.0.0.1:${port}`);
  const withoutCure = (block: string) => block.replace("/mqtt", "/changed").replace(`${cure};`, "");
  await using nginx = startNginx(
    cwd,
    recipe.replace(/location \/mqtt {[^}]*}/, (block) => block + withoutCure(block)),
  );
  await nginx.until("its port", () => accepts(port));
  const publish = (path: string) =>
    run("/usr/bin/python3", ["-c", PAHO_PUBLISH, `${port}`, path], {
      cwd,
      port,
      timeoutMs: CLIENT_MS,
    });

  assert.match((await publish("/changed")).stderr, /WebSocket handshake error/);
  const origin = `https://localhost:${port}`;
  const line = await broker.line(/without opening a WebSocket/);
  const { recent } = await (await fetch(`http://127.0.0.1:${pagePort}/v1/operations/refused`))
    .json();
  for (const said of [line, recent[0].detail]) {
    for (const part of [origin, `127.0.0.1:${inner}`, cure, "allowed_origins"]) {
      assert.ok(said.includes(part), said);
    }
  }

  assert.equal((await publish("/mqtt")).stdout, "acknowledged\n");
  broker.configure(listing(`"${origin}"`));
  broker.signal("SIGHUP");
  await nginx.until(
    "the reload",
    async () => (await publish("/changed")).stdout === "acknowledged\n",
  );
});

Deno.test("the page and event streams work below a path of nginx", async () => {
  await using hour = new FirstHour();
  const [port, api] = [freePort(), freePort()];
  const { device, operator } = await hour.init();
  hour.edit((text) => {
    const document = parseDocument(text);
    document.setIn(["broker", "start_link"], true);
    document.setIn(["broker", "http"], { listen: { tcp: { address: `127.0.0.1:${api}` } } });
    document.set("channels", { hall: { type: "append", filter: "hall/#" } });
    return String(document);
  });
  await hour.start("-c saguin.yaml");
  await hour.publish(device, "hall/lux", "215");
  const recipe = example(PAGE, "nginx", "nginx");
  const [block] = /location \/broker\/ {[^}]*}/.exec(recipe)!;
  const exactly = (path: string) => block.replace("/broker/", `= ${path}`);
  // nginx adds the slash to /broker, but not to /bare. The page at /alone has its routes at the root.
  const blocks = [
    block,
    exactly("/bare"),
    block.replace("broker", "bare"),
    exactly("/alone"),
    block.replace("broker", "v1").replace("9883/", "9883"),
    block.replace("broker", "api").replace("9883", "API"),
  ];
  await using nginx = startNginx(
    hour.directory,
    recipe.replace(block, blocks.join("\n")).replace("8443", `127.0.0.1:${port}`).replace(
      /\b9883\b/g,
      `${hour.page}`,
    ).replace("API", `${api}`),
  );
  await nginx.until("its port", () => accepts(port));
  await using browser = Browser.start();
  const origin = `https://127.0.0.1:${port}`;
  const [token] = /#token=[\w-]+/.exec(hour.output)!;
  const login = { user: operator.userName, password: operator.password };
  for (const [path, opening] of [["/broker", token], ["/bare", ""]]) {
    await browser.open({ url: origin + path + opening, ...opening === "" && login });
    await browser.click("nav a[href='#topics']");
    await browser.click("main a[title='hall/lux']");
    assert.match(await browser.download("button:text-is('Export CSV')"), /,215/);
    await browser.click("button:text-is('Publish')");
    await browser.click("#confirm");
    await browser.until("#notice", "was published");
    const { requests } = await browser.heard();
    assert.deepEqual(requests.filter((url) => !url.startsWith(origin + path)), []);
  }
  await browser.go(`${origin}/alone`);
  await browser.click("nav a[href='#topics']");
  await browser.until("main", "hall/lux");
  // Each path of an origin has its own pins.
  await browser.evaluate(
    `localStorage["pins/bare"] = "#topics?topic=hall%2Flux&field=payload&source=channel"`,
  );
  await browser.go(`${origin}/bare`);
  await browser.until(".pin .reading", "215");

  using client = Deno.createHttpClient({
    caCerts: [Deno.readTextFileSync(`${hour.directory}/clients-ca.pem`)],
  });
  const authorization = `Basic ${btoa(`${device.userName}:${device.password}`)}`;
  const stream = await fetch(`https://localhost:${port}/api/v1/channels/hall/records?from=0`, {
    client,
    headers: { authorization, accept: "text/event-stream" },
    signal: AbortSignal.timeout(CLIENT_MS),
  });
  await hour.publish(device, "hall/later", "1");
  let events = "";
  for await (const text of stream.body!.pipeThrough(new TextDecoderStream())) {
    events += text;
    if (events.includes("hall/later")) break;
  }
  assert.match(events, /hall\/later/);
});

Deno.test("HAProxy hands the broker the name of a client's certificate", async () => {
  const [pagePort, port] = [freePort(), freePort()];
  await using broker = await BrokerProcess.start((place) =>
    quickstart(place, pagePort, example(PAGE, "HAProxy", "yaml"))
  );
  const cwd = broker.directory;
  writeCertificates(cwd);
  Deno.writeTextFileSync(
    `${cwd}/haproxy.cfg`,
    example(PAGE, "HAProxy", "haproxy").replace(":8883", `127.0.0.1:${port}`)
      .replace("/run/saguin", `${cwd}/run`).replaceAll("/etc/ssl/saguin", cwd),
  );
  await using haproxy = new Program("/usr/sbin/haproxy", "-n", "50", "-f", `${cwd}/haproxy.cfg`);
  await haproxy.until("its port", () => accepts(port));
  const publish = (login: string) =>
    run("mosquitto_pub", `--cafile clients-ca.pem -q 1 -t a -m 1 ${login}`.split(" "), {
      cwd,
      port,
      timeoutMs: CLIENT_MS,
    });
  assert.notEqual((await publish("-i stranger")).code, 0);
  const known = await publish("-i machine -c --cert press-7.pem --key press-7.pem.key");
  assert.equal(known.code, 0, known.stderr);
  const sessions = await fetch(`http://127.0.0.1:${pagePort}/v1/operations/sessions`);
  assert.match(await sessions.text(), /"user":"press-7"/);
});
