/** nginx and HAProxy before the broker, with the very configurations of the manual. */
import assert from "node:assert/strict";
import { example, ROOT } from "../../manual/pages.ts";
import { BrokerProcess } from "../../support/broker_process.ts";
import { Certified } from "../../support/certificates.ts";
import { freePort } from "../../support/ports.ts";
import { accepts } from "../examples/started.ts";
import { quickstart, run } from "../quickstart.ts";
import { Program } from "./program.ts";

const PAGE = "rfcs/manual/recipes.md";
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

Deno.test("nginx passes the WebSockets of its own pages, and the broker refuses those of others", async () => {
  const [inner, port] = [freePort(), freePort()];
  const moved = (language: string) =>
    example(PAGE, "nginx", language).replace(
      /\b(8083|8443)\b/g,
      (written) => written === "8083" ? `${inner}` : `127.0.0.1:${port}`,
    );
  await using broker = await BrokerProcess.start((place) => quickstart(place, 0, moved("yaml")));
  const cwd = broker.directory;
  writeCertificates(cwd);
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
    .map((kind) => `${kind}_temp_path ${kind};`).join(" ");
  Deno.writeTextFileSync(
    `${cwd}/nginx.conf`,
    `daemon off; master_process off; pid nginx.pid; events {}
    http { access_log off; ${temporary} ${moved("nginx").replaceAll("/etc/ssl/saguin", cwd)} }`,
  );
  await using nginx = new Program("/usr/sbin/nginx", "-p", cwd, "-c", "nginx.conf");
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
