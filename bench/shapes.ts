/**
 * The processor time of a house's traffic (shapes/traffic.ts), with logins. The floor
 * (shapes/floor.ts) and mosquitto get the same load in the same run. The executable of `--beside`
 * runs without `retained.qos0_commit_interval`.
 *
 *     SAGUIN_BIN=dist/.../saguin deno run -A bench/shapes.ts --only picture,wake --beside /usr/bin/saguin
 */
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { hashPassword, writeHash } from "../src/passwords/hash.ts";
import { Certified } from "../tests/support/certificates.ts";
import { freePort } from "../tests/support/ports.ts";
import { sleep } from "../tests/support/wait.ts";
import { type Listeners, LOGIN } from "./shapes/device.ts";
import { SHAPES, type Timed } from "./shapes/traffic.ts";
import { configured, mosquittoWith, type Running, start } from "./support/brokers.ts";
import { alternating, median, table, threadMicros, whole } from "./support/measure.ts";

const { values: { beside, only, rounds, smoke } } = parseArgs({
  options: {
    beside: { type: "string" },
    only: { type: "string" },
    rounds: { type: "string", default: "5" },
    smoke: { type: "boolean", default: false },
  },
});
/** The runtime compiles hot code during these rounds, which are not counted. */
const WARM_UP_ROUNDS = smoke ? 0 : 2;
/** A multiple of the floor. */
const TARGET = 2;
/** Those of `mosquitto_passwd` 2.0. */
const ITERATIONS = 101;

const shapes = only?.split(",").map((name) => {
  const shape = SHAPES.find((each) => each.name === name);
  if (shape !== undefined) return shape;
  throw new Error(`"${name}" is not a shape; there are ${SHAPES.map((s) => s.name).join(", ")}`);
}) ?? SHAPES;

await using running = new AsyncDisposableStack();
const folder = await Deno.makeTempDir();
running.defer(() => Deno.remove(folder, { recursive: true }));
const authority = Certified.authority("root");
const { cert, key } = authority.issue({ commonName: "localhost", dns: ["localhost"] });
const hash = await hashPassword(new TextEncoder().encode(LOGIN.password), ITERATIONS);
await Deno.writeTextFile(`${folder}/users`, `${LOGIN.user}:${writeHash(hash)}\n`);
await Deno.writeTextFile(`${folder}/cert.pem`, cert);
await Deno.writeTextFile(`${folder}/key.pem`, key);

type Ports = Pick<Listeners, "tls" | "ws">;

function startSaguin(name: string, { tls, ws }: Ports, more: string, executable?: string) {
  const text = ({ port }: { port: number }) => `broker:
  ${more}
  operations: {listen: {tcp: {address: "127.0.0.1:${freePort()}"}}}
  mqtt:
    password_file: ${folder}/users
    listen:
      ws: {address: "127.0.0.1:${ws}"}
      tcp:
        - {name: plain, address: "127.0.0.1:${port}"}
        - name: tls
          address: 127.0.0.1:${tls}
          tls: {cert_file: ${folder}/cert.pem, key_file: ${folder}/key.pem}
`;
  return configured(name, text, executable).start();
}

function startFloor({ tls, ws }: Ports) {
  const port = freePort();
  const script = fileURLToPath(new URL("shapes/floor.ts", import.meta.url));
  const args = ["run", "--no-config", "-NR", script, folder, ITERATIONS, port, tls, ws];
  return start("floor", port, Deno.execPath(), args.map(String));
}

function startMosquitto({ tls, ws }: Ports) {
  const port = freePort();
  return mosquittoWith(
    `user root\npassword_file ${folder}/users\n` +
      `listener ${tls} 127.0.0.1\ncertfile ${folder}/cert.pem\nkeyfile ${folder}/key.pem\n` +
      `listener ${ws} 127.0.0.1\nprotocol websockets\nsocket_domain ipv4\n` +
      `listener ${port} 127.0.0.1\n`,
    port,
  );
}

async function subject(begin: (ports: Ports) => Promise<Running>) {
  const ports = { tls: freePort(), ws: freePort() };
  const { name, pid, port } = running.use(await begin(ports));
  const spent = () => threadMicros(pid).reduce((sum, each) => sum + each);
  const timed: Timed = async (steps, step, each = 1) => {
    const count = smoke ? 2 : steps;
    const before = spent();
    for (let i = 0; i < count; i++) await step(i);
    // What the traffic leaves behind, such as garbage, counts too.
    if (!smoke) await sleep(50);
    return (spent() - before) / count / each;
  };
  return { name, timed, listeners: { ...ports, tcp: port, ca: authority.cert } };
}

const subjects = [
  await subject((ports) => startSaguin("saguin", ports, "retained: {qos0_commit_interval: 30s}")),
  await subject(startFloor),
  await subject(startMosquitto),
];
if (beside !== undefined) {
  subjects.push(await subject((ports) => startSaguin("beside", ports, "", beside)));
}

const rows: string[][] = [];
for (const shape of shapes) {
  for (const { listeners } of subjects) await shape.prepare?.(listeners);
  const results = await alternating(
    smoke ? 1 : WARM_UP_ROUNDS + Number(rounds),
    subjects,
    ({ listeners, timed }) => shape.run(listeners, timed),
  );
  const micros = results.map((runs) => median(runs.slice(WARM_UP_ROUNDS)));
  const [ours, floor] = micros;
  rows.push([
    shape.name,
    ...micros.map((each) => `${whole(each)} (${(each / floor).toFixed(1)})`),
    ours <= TARGET * floor ? "yes" : "no",
  ]);
}
const names = subjects.map(({ name }) => name);
console.log(table(["µs each (x floor)", ...names, `within ${TARGET} times`], rows));
