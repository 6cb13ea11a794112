/**
 * The brokers that the benches compare: saguin in the shapes the promises of speed are about, and Debian's
 * mosquitto. Each is a process of its own on a port of its own.
 */
import { fileURLToPath } from "node:url";
import {
  type BrokerOptions,
  BrokerProcess,
  configurationText,
  type Place,
} from "../../tests/support/broker_process.ts";
import { freePort } from "../../tests/support/ports.ts";
import { until } from "../../tests/support/wait.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
export const MOSQUITTO = Deno.env.get("MOSQUITTO") ?? "/usr/sbin/mosquitto";
export const NEWER_MOSQUITTO = Deno.env.get("NEWER_MOSQUITTO") ??
  fileURLToPath(new URL("../../.bench/mosquitto/sbin/mosquitto", import.meta.url));
const START_MS = 60_000;

/** A broker that runs and can be loaded. */
export interface Running extends AsyncDisposable {
  readonly name: string;
  readonly port: number;
  readonly pid: number;
}

export interface Restartable extends Running {
  /** SIGKILL, and a new start on the same files. */
  restart(): Promise<unknown>;
}

export interface Contender {
  readonly name: string;
  start(): Promise<Running>;
}

/** An executable, or the words of a command that ends with one. */
type Command = string | readonly string[];

export const APPEND = "bench:\n  type: append";
/** Some benches open many connections, as fast as they can. */
const EASY_LIMITS = "max_connect_rate: none\nmax_connections: 20000";

/** Saguin as a contender: this clone's executable or another, with `config` of a configuration. */
export function saguin(name: string, config: BrokerOptions, executable?: Command) {
  const text = (place: Place) =>
    configurationText(place, { logLevel: "warn", limits: EASY_LIMITS, ...config });
  return configured(name, text, executable);
}

interface PlainOptions
  extends Pick<BrokerOptions, "channels" | "ingest" | "providerKeys" | "alerts"> {
  readonly session?: string;
  readonly bridges?: string;
  readonly amqpPort?: number;
}

/**
 * Saguin as it runs without a configuration file, with its web page and its page size. Only the
 * ports and the folder of the data differ, besides `config`.
 */
export function plainSaguin(
  name: string,
  { channels, ingest, providerKeys, session, alerts, bridges, amqpPort }: PlainOptions,
  executable?: Command,
) {
  const listen = (port: number) => `{listen: {tcp: {address: "127.0.0.1:${port}"}}}`;
  const block = (key: string, lines?: string) =>
    lines === undefined ? [] : [`${key}:`, lines.replace(/^/gm, "  ")];
  const text = ({ port }: Place) =>
    [
      "broker:",
      `  mqtt: ${listen(port)}`,
      `  operations: ${listen(freePort())}`,
      ...amqpPort === undefined ? [] : [`  amqp: ${listen(amqpPort)}`],
      ...providerKeys === undefined ? [] : [`  storage: {providers: {disk: {${providerKeys}}}}`],
      ...session === undefined ? [] : [`  session: {${session}}`],
      ...block("channels", channels),
      ...block("ingest", ingest),
      ...block("alerts", alerts),
      ...block("bridges", bridges),
    ].join("\n");
  return configured(name, text, executable);
}

export function configured(name: string, text: (place: Place) => string, executable?: Command) {
  return {
    name,
    async start() {
      const command = executable === undefined ? undefined : () => [executable].flat();
      const broker = await BrokerProcess.start(text, undefined, command);
      return {
        name,
        port: broker.port,
        get pid() {
          return broker.pid;
        },
        process: broker,
        restart: () => broker.kill().then(() => broker.startAgain()),
        [Symbol.asyncDispose]: () => broker[Symbol.asyncDispose](),
      };
    },
  };
}

/** Starts `command` and waits until `port` takes connections. */
export async function start(
  name: string,
  port: number,
  command: string,
  args: readonly string[],
): Promise<Running> {
  let child: Deno.ChildProcess;
  try {
    child = new Deno.Command(command, {
      args: [...args],
      stdin: "null",
      stdout: "null",
      stderr: "null",
    }).spawn();
  } catch (error) {
    throw new Error(
      `cannot start ${name}: ${(error as Error).message}; see bench/support/peers.sh`,
    );
  }
  let ended = false;
  const gone = child.status.then(() => ended = true);
  await until(`${name} on port ${port}`, async () => {
    if (ended) throw new Error(`${name} exited; see bench/support/peers.sh`);
    try {
      (await Deno.connect({ hostname: "127.0.0.1", port })).close();
      return true;
    } catch {
      return false;
    }
  }, START_MS);
  return {
    name,
    port,
    pid: child.pid,
    async [Symbol.asyncDispose]() {
      if (!ended) child.kill("SIGKILL");
      await gone;
    },
  };
}

/**
 * Debian's mosquitto, keeping nothing, and holding nothing back from a subscriber, with the listeners of
 * `listeners`, one of which has `port`. A bridge of its own needs a `window`.
 */
export async function mosquittoWith(
  listeners: string,
  port: number,
  window = 0,
  path = MOSQUITTO,
): Promise<Running> {
  const file = await Deno.makeTempFile({ suffix: ".conf" });
  await Deno.writeTextFile(
    file,
    `${listeners}set_tcp_nodelay true\npersistence false\nmax_connections -1\nlog_type none\n` +
      `max_inflight_messages ${window}\nmax_queued_messages 0\n`,
  );
  try {
    return await start("mosquitto", port, path, ["-c", file]);
  } finally {
    await Deno.remove(file);
  }
}

export const mosquitto: Contender = {
  name: "mosquitto",
  start() {
    const port = freePort();
    return mosquittoWith(`listener ${port} 0.0.0.0\nallow_anonymous true\n`, port);
  },
};

/** Every contender by name, in the order of the table. */
export const CONTENDERS: readonly Contender[] = [
  mosquitto,
  saguin("committed", { acknowledge: "committed", channels: APPEND }),
  saguin("synced", { channels: APPEND }),
  saguin("memory", { provider: "memory", channels: APPEND }),
  saguin("broadcast", {}),
];

/**
 * The contenders with these names.
 * @throws Error on a name that is none
 */
export function contenders(names: readonly string[]): readonly Contender[] {
  return names.map((name) => {
    const found = CONTENDERS.find((contender) => contender.name === name);
    if (found === undefined) {
      throw new Error(
        `"${name}" is not a contender; there are ${CONTENDERS.map((c) => c.name).join(", ")}`,
      );
    }
    return found;
  });
}

/** A helper script of this module, run on the Deno that runs the bench. */
function script(name: string, args: readonly string[]): Deno.Command {
  return new Deno.Command(Deno.execPath(), {
    args: [
      "run",
      "--quiet",
      "--cached-only",
      "--allow-all",
      ROOT + "bench/support/" + name,
      ...args,
    ],
    stdin: "null",
    stdout: "piped",
    stderr: "inherit",
  });
}

/**
 * Runs a load to its end: a helper script of this module that is given `options` and prints one line.
 * @throws Error when it fails; its own words are on standard error by then
 */
export async function load<T>(
  broker: Pick<Running, "name" | "port">,
  file: string,
  options: Readonly<Record<string, string | number | undefined>>,
): Promise<T> {
  const args = Object.entries({ port: broker.port, ...options }).flatMap(([name, value]) =>
    value === undefined ? [] : [`--${name}`, String(value)]
  );
  const output = await script(file, args).output();
  if (!output.success) throw new Error(`the load on ${broker.name} failed`);
  return JSON.parse(new TextDecoder().decode(output.stdout));
}
