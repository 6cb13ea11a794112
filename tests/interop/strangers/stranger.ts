/**
 * A program that knows no password, and tries every protocol on some ports of a broker.
 * Its arguments are the host, a password to guess and the ports. It prints what each port did.
 */
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { basic } from "../../support/http.ts";
import { encodeConnect } from "../../support/mqtt_bytes.ts";

/** `silent` is a port that accepts connections but ends all of them without an answer. */
export type Outcome = "admitted" | "refused" | "silent" | "unreachable";

type Login = { readonly userName?: string; readonly password?: string };

/** Returns undefined, or throws, if the port does not speak the protocol. */
type Attempt = (port: number, tls: boolean, login: Login) => Promise<boolean | undefined>;

const [hostname, guess, ...ports] = Deno.args;

const LOGINS: Login[] = [
  {},
  { userName: "guest", password: "guest" },
  { userName: "admin", password: guess },
];

/** `/health` and the page's empty frame are for everybody. */
const REQUESTS = [
  ["GET", "/metrics"],
  ["GET", "/v1/operations/config"],
  ["GET", "/api/overview"],
  ["POST", "/v1/topics/stranger"],
];

const open = (port: number, tls: boolean) =>
  tls ? Deno.connectTls({ hostname, port }) : Deno.connect({ hostname, port });

function admits(connack: Uint8Array): boolean | undefined {
  return connack[0] === 0x20 ? connack[3] === 0 : undefined;
}

const connect = (login: Login) =>
  encodeConnect({ level: 4, clientId: crypto.randomUUID(), ...login });

const overMqtt: Attempt = async (port, tls, login) => {
  using socket = await open(port, tls);
  await socket.write(connect(login));
  const answer = new Uint8Array(4);
  await socket.read(answer);
  return admits(answer);
};

const overWebSocket: Attempt = (port, tls, login) =>
  new Promise((resolve) => {
    const socket = new WebSocket(`${tls ? "wss" : "ws"}://${hostname}:${port}/`, "mqtt");
    socket.binaryType = "arraybuffer";
    socket.onopen = () => socket.send(connect(login));
    socket.onmessage = ({ data }) => resolve(admits(new Uint8Array(data)));
    socket.onclose = () => resolve(undefined);
  });

const overAmqp: Attempt = async (port, tls, { userName = "", password = "" }) => {
  using socket = await open(port, tls);
  const answerTo = async (...sent: Uint8Array[]) => {
    await socket.write(amqp.join(...sent));
    const bytes = new Uint8Array(65_536);
    const count = await socket.read(bytes);
    return amqp.parseMethod(amqp.splitFrames(bytes.subarray(0, count ?? 0)).frames[0]).name;
  };
  if (await answerTo(amqp.HEADER) !== "start") return undefined;
  return await answerTo(amqp.startOk({ user: userName, password })) === "tune" &&
    await answerTo(amqp.tuneOk(), amqp.open()) === "open-ok";
};

const overHttp: Attempt = async (port, tls, { userName, password }) => {
  const statuses = await Promise.all(REQUESTS.map(async ([method, path]) => {
    const response = await fetch(`${tls ? "https" : "http"}://${hostname}:${port}${path}`, {
      method,
      headers: userName === undefined ? {} : basic(userName, password!),
      body: method === "POST" ? "1" : undefined,
    });
    await response.body?.cancel();
    return response.status;
  }));
  if (statuses.some((status) => status < 300)) return true;
  return statuses.includes(401) || statuses.includes(403) ? false : undefined;
};

/** A port speaks one protocol, so the first verdict ends the wait for the others' timeouts. */
async function verdictOn(port: number, login: Login): Promise<boolean | undefined> {
  const attempts = [overMqtt, overWebSocket, overAmqp, overHttp].flatMap((attempt) =>
    [false, true].map(async (tls) => await attempt(port, tls, login) ?? Promise.reject())
  );
  return await Promise.any(attempts).catch(() => undefined);
}

async function outcomeOf(port: number): Promise<Outcome> {
  try {
    (await open(port, false)).close();
  } catch (error) {
    if (error instanceof Deno.errors.ConnectionRefused) return "unreachable";
    throw error;
  }
  const verdicts = [];
  for (const login of LOGINS) verdicts.push(await verdictOn(port, login));
  if (verdicts.includes(true)) return "admitted";
  return verdicts.includes(undefined) ? "silent" : "refused";
}

const outcomes = await Promise.all(ports.map(async (port) => [port, await outcomeOf(+port)]));
console.log(JSON.stringify(Object.fromEntries(outcomes)));
Deno.exit(0);
