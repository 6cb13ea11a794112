/**
 * The recipe of the container image, carried out in a small Debian: what its base image is, too. Images
 * of others are not fetched for it.
 */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { parse, parseAllDocuments } from "yaml";
import { freePort } from "../../support/ports.ts";
import { WireClient } from "../../support/wire.ts";
import { ARCHITECTURE, Debian } from "./support/debian.ts";

const CONTEXT = fileURLToPath(new URL("../../../dist/oci", import.meta.url));

const fixture = (name: string) =>
  Deno.readTextFileSync(new URL(`../../../fixtures/containers/${name}`, import.meta.url));

/** The instructions of a Containerfile in their order, each with what follows its name. */
function instructions(text: string): readonly (readonly [string, string])[] {
  return text.replace(/^#.*\n/gm, "").replaceAll(/\\\n\s*/g, "").split("\n")
    .filter((line) => line.trim() !== "")
    .map((line) => {
      const [name] = line.split(" ", 1);
      return [name, line.slice(name.length).trim()] as const;
    });
}

Deno.test("01 7 the container image starts as uid 10001 and writes to its volume alone", async () => {
  await using debian = await Debian.unpack();
  const recipe = instructions(Deno.readTextFileSync(`${CONTEXT}/Containerfile`));
  const one = (name: string) => {
    const found = recipe.filter(([instruction]) => instruction === name);
    assert.equal(found.length, 1, name);
    return found[0][1];
  };
  assert.match(one("FROM"), /^debian:/);
  assert.ok(recipe.some(([, rest]) => rest === `ARCHITECTURE=\${TARGETARCH:-${ARCHITECTURE}}`));
  const variables: Record<string, string> = {};
  for (const [name, rest] of recipe) {
    if (name === "ENV") {
      Object.assign(variables, Object.fromEntries(rest.split(" ").map((it) => it.split("="))));
    } else if (name === "COPY") {
      const [from, to] = rest.replace("${ARCHITECTURE}", ARCHITECTURE).split(" ");
      Deno.mkdirSync(debian.path(to.slice(0, to.lastIndexOf("/"))), { recursive: true });
      Deno.copyFileSync(`${CONTEXT}/${from}`, debian.path(to));
    } else if (name === "RUN") {
      const set = Object.entries(variables).map((pair) => pair.join("="));
      await debian.run("env", `ARCHITECTURE=${ARCHITECTURE}`, ...set, "sh", "-euc", rest);
    }
  }

  const volume = one("VOLUME");
  assert.deepEqual(
    [one("USER"), volume, one("EXPOSE")],
    ["10001:10001", "/var/lib/saguin", "1883 9883"],
  );
  // A container has its ports for itself; here others may have them.
  const [port, page] = [freePort(), freePort()];
  const ports = { SAGUIN_MQTT_PORT: `${port}`, SAGUIN_HTTP_PORT: `${page}` };
  const service = (env: Record<string, string>, command = JSON.parse(one("ENTRYPOINT"))) => (
    { command, user: one("USER"), volume, env: { ...variables, ...ports, ...env } }
  );
  const check = JSON.parse(one("HEALTHCHECK").replace(/.* CMD /, ""));
  const publish = async (login = {}) => {
    using client = await WireClient.connected(port, { clientId: "a", ...login });
    await client.publish({ topic: "sensors/x", payload: "kept", qos: 1, packetId: 1 });
    assert.ok((await client.expect("puback")).reasonCode < 0x80);
  };
  const put = (path: string, text: string) => {
    Deno.mkdirSync(debian.path(path.slice(0, path.lastIndexOf("/"))), { recursive: true });
    Deno.writeTextFileSync(debian.path(path), text);
  };

  // Without a login, the image admits clients only if it listens on the loopback.
  assert.equal(await debian.exitCode(service({}, check)), 1);
  await debian.serve(service({ SAGUIN_BIND: "127.0.0.1" }), port, publish);
  assert.equal(Deno.statSync(debian.path(`${volume}/saguin.db`)).uid, 10001);

  const withLogin = async (env: Record<string, string>, probe: string[]) => {
    put(env.SAGUIN_PASSWORD_FILE, "secret\n");
    await debian.serve(service(env), port, async () => {
      await assert.rejects(publish());
      await publish({ userName: env.SAGUIN_USER, password: "secret" });
      // A published port arrives at another address than 127.0.0.1.
      const status = async (password: string) => {
        const headers = { authorization: `Basic ${btoa(`${env.SAGUIN_USER}:${password}`)}` };
        const response = await fetch(`http://127.0.0.2:${page}/`, { headers });
        await response.body?.cancel();
        return response.status;
      };
      assert.deepEqual([await status("secret"), await status("wrong")], [200, 401]);
      assert.equal(await debian.exitCode(service(env, probe)), 0);
    });
    Deno.removeSync(debian.path("/run/secrets"), { recursive: true });
  };
  await withLogin(parse(fixture("compose.yaml")).services.saguin.environment, check);

  const [files, , set] = parseAllDocuments(fixture("kubernetes.yaml")).map((it) => it.toJS());
  const [container] = set.spec.template.spec.containers;
  put(variables.SAGUIN_CONFIG, files.data["saguin.yaml"]);
  const env = Object.fromEntries(container.env.map(({ name, value }) => [name, value]));
  await withLogin(
    { ...env, SAGUIN_PORT: "tcp://10.0.0.1:1883" },
    container.livenessProbe.exec.command,
  );
});
