/** The two brokers of the comparison, with the same login, certificate and kinds of listeners. */
import assert from "node:assert/strict";
import { BrokerProcess, runToEnd, temporaryPlace } from "../../support/broker_process.ts";
import { Certified } from "../../support/certificates.ts";
import { ask, basic } from "../../support/http.ts";
import { freePort } from "../../support/ports.ts";
import { until } from "../../support/wait.ts";
import type { WornCard } from "../../support/worn_card.ts";
import { Program } from "../recipes/program.ts";

export const TRANSPORTS = ["tcp", "tls", "ws", "wss", "unix"] as const;
export type Transport = typeof TRANSPORTS[number];
/** The number of a Unix socket is the name of its file. */
type Ports = Record<Transport, number>;

export interface Broker extends AsyncDisposable {
  readonly name: string;
  readonly ports: Ports;
  /** Has the certificates and the Unix socket. */
  readonly directory: string;
  readonly password: string;
  log(): string[];
  restart(): Promise<void>;
  /** Waits until the operator sees a failed publish of this client. mosquitto writes none to its disk. */
  failedToStore?(clientId: string): Promise<unknown>;
}

const MOSQUITTO = Deno.env.get("SAGUIN_MOSQUITTO") ?? "/usr/sbin/mosquitto";

function freePorts(): Ports {
  return Object.fromEntries(TRANSPORTS.map((transport) => [transport, freePort()])) as Ports;
}

export function writeCertificates(directory: string): void {
  const authority = Certified.authority("authority");
  const { cert, key } = authority.issue({ commonName: "127.0.0.1", addresses: ["127.0.0.1"] });
  for (const [name, text] of Object.entries({ ca: authority.cert, cert, key })) {
    Deno.writeTextFileSync(`${directory}/${name}.pem`, text);
  }
}

/** Starts the file of `--init`, with more listeners and with the channel that it suggests. */
export async function startSaguin(directory: string, card: WornCard): Promise<Broker> {
  const place = temporaryPlace();
  const ports = { ...freePorts(), tcp: place.port };
  const operations = { hostname: "127.0.0.1", port: freePort() };
  const { code, stdout, stderr } = await runToEnd(["--init", place.directory]);
  assert.equal(code, 0, stderr);
  const tls = `tls: {cert_file: "${directory}/cert.pem", key_file: "${directory}/key.pem"}`;
  const edits = [
    [
      /":1883".*/,
      `127.0.0.1:${ports.tcp}
        - {name: tls, address: "127.0.0.1:${ports.tls}", ${tls}}
      ws:
        - {name: ws, address: "127.0.0.1:${ports.ws}"}
        - {name: wss, address: "127.0.0.1:${ports.wss}", ${tls}}
      unix: {path: "${directory}/${ports.unix}.sock"}`,
    ],
    [/^ {2}operations:/m, `$&\n    listen: {tcp: {address: "127.0.0.1:${operations.port}"}}`],
    [/# (replay: \{type: append, filter: events\/#)/, "$1"],
  ] as const;
  let text = Deno.readTextFileSync(`${place.directory}/saguin.yaml`);
  for (const [pattern, replacement] of edits) {
    assert.match(text, pattern);
    text = text.replace(pattern, replacement);
  }
  const broker = await BrokerProcess.start(() => text, place, () => card.command);
  const [, user, password] = stdout.match(/\b(?!device)(\w+) +password (\w{24})/)!;
  const refused = () => ask(operations, "/v1/operations/refused", basic(user, password));
  return {
    name: "saguin",
    ports,
    directory,
    password: stdout.match(/device +password (\w+)/)![1],
    log: () => broker.lines,
    failedToStore: (clientId) =>
      until(
        "a failed publish",
        async () => (await refused()).body.includes(`"${clientId}"`),
        undefined,
        200,
      ),
    async restart() {
      await broker.stop();
      await broker.startAgain();
    },
    [Symbol.asyncDispose]: () => broker[Symbol.asyncDispose](),
  };
}

/** Starts mosquitto with persistence, as Debian's package does, and with its default limits. */
export async function startMosquitto(directory: string, password: string): Promise<Broker> {
  const ports = freePorts();
  const args = ["-c", "-b", `${directory}/passwd`, "device", password];
  assert.ok((await new Deno.Command("mosquitto_passwd", { args }).output()).success);
  const tls = [`certfile ${directory}/cert.pem`, `keyfile ${directory}/key.pem`];
  const webSocket = ["protocol websockets", "socket_domain ipv4"];
  const lines = [
    // As root it would change to an account that cannot enter the directory.
    "user root",
    "set_tcp_nodelay true",
    `password_file ${directory}/passwd`,
    ["persistence true", `persistence_location ${directory}/`],
    [`listener ${ports.tcp} 127.0.0.1`],
    [`listener ${ports.tls} 127.0.0.1`, ...tls],
    [`listener ${ports.ws} 127.0.0.1`, ...webSocket],
    [`listener ${ports.wss} 127.0.0.1`, ...webSocket, ...tls],
    [`listener 0 ${directory}/${ports.unix}.sock`],
  ];
  Deno.writeTextFileSync(`${directory}/mosquitto.conf`, `${lines.flat().join("\n")}\n`);
  let program: Program;
  const start = async () => {
    program = new Program(MOSQUITTO, "-c", `${directory}/mosquitto.conf`);
    await program.until("its start", () => / running$/m.test(program.output));
  };
  const stop = () => program[Symbol.asyncDispose]();
  await start();
  return {
    name: "mosquitto",
    ports,
    directory,
    password,
    log: () => program.output.split("\n"),
    restart: () => stop().then(start),
    [Symbol.asyncDispose]: stop,
  };
}
