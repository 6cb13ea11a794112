/** Runs conda-forge's RabbitMQ as a peer. Each node has its own ports and its own directory. */
import { fileURLToPath } from "node:url";
import { freePort } from "./ports.ts";
import { until } from "./wait.ts";

/** The directory that tests/interop/install/rabbitmq.sh fills. */
const PREFIX = fileURLToPath(new URL("../../.interop/rabbitmq", import.meta.url));
const SERVER = `${PREFIX}/lib/rabbitmq/sbin/rabbitmq-server`;
const START_MS = 600_000;

function installed(): boolean {
  try {
    Deno.statSync(SERVER);
    return true;
  } catch {
    return false;
  }
}

async function serves(port: number): Promise<boolean> {
  try {
    using socket = await Deno.connect({ hostname: "127.0.0.1", port });
    await socket.write(Uint8Array.of(65, 77, 81, 80, 0, 0, 9, 1));
    return await socket.read(new Uint8Array(8)) !== null;
  } catch {
    return false;
  }
}

export const rabbitmq = {
  name: "rabbitmq",
  installed: installed(),
  /** The path of the command line tool, which is a Python script. */
  get admin(): string {
    return `${PREFIX}/lib/rabbitmq/plugins/rabbitmq_management-${this.version}/priv/www/cli/rabbitmqadmin`;
  },
  /** The installed version, such as `4.2.5`. */
  get version(): string {
    const names = [...Deno.readDirSync(`${PREFIX}/conda-meta`)].map(({ name }) => name);
    return /rabbitmq-server-([\d.]+)-/.exec(names.join(" "))![1];
  },
  /**
   * @param mqttPort the port of the MQTT plugin. Without a port, the plugin is off.
   * @param httpPort the port of the management plugin. Without a port, the plugin is off.
   * @param settings further lines of its configuration file
   */
  async start(mqttPort?: number, httpPort?: number, settings = "") {
    const directory = await Deno.makeTempDir({ dir: "/var/tmp", prefix: "saguin-rabbitmq-" });
    const port = freePort();
    await Deno.writeTextFile(
      `${directory}/rabbit.conf`,
      `listeners.tcp.default = 127.0.0.1:${port}\nlog.console = false\n` +
        "distribution.listener.interface = 127.0.0.1\n" + settings +
        (mqttPort === undefined ? "" : `mqtt.listeners.tcp.default = 127.0.0.1:${mqttPort}\n`) +
        (httpPort === undefined
          ? ""
          : `management.tcp.ip = 127.0.0.1\nmanagement.tcp.port = ${httpPort}\n`),
    );
    const plugins = [mqttPort && "rabbitmq_mqtt", httpPort && "rabbitmq_management"];
    await Deno.writeTextFile(`${directory}/plugins`, `[${plugins.filter(Boolean).join(",")}].`);
    const environment = {
      HOME: directory,
      PATH: `${PREFIX}/bin:${Deno.env.get("PATH")}`,
      // Erlang's schedulers spin while they wait, on cores that others need.
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: "+sbwt none +sbwtdcpu none +sbwtdio none",
      ERL_EPMD_ADDRESS: "127.0.0.1",
      RABBITMQ_NODENAME: `bench${port}@localhost`,
      RABBITMQ_CONFIG_FILE: `${directory}/rabbit.conf`,
      RABBITMQ_MNESIA_BASE: `${directory}/mnesia`,
      RABBITMQ_LOG_BASE: `${directory}/log`,
      RABBITMQ_ENABLED_PLUGINS_FILE: `${directory}/plugins`,
      RABBITMQ_DIST_PORT: String(freePort()),
      ERL_EPMD_PORT: String(freePort()),
      RABBITMQ_PID_FILE: `${directory}/pid`,
    };
    let child: Deno.ChildProcess;
    const launch = async () => {
      child = new Deno.Command(SERVER, {
        env: environment,
        stdin: "null",
        stdout: "null",
        stderr: "null",
      }).spawn();
      await until("RabbitMQ to serve", () => serves(port), START_MS, 50);
    };
    // What was spawned is a script; the node is its child.
    const kill = async () => {
      Deno.kill(Number(await Deno.readTextFile(environment.RABBITMQ_PID_FILE)), "SIGKILL");
      await child.status;
      await until("RabbitMQ to be gone", async () => !await serves(port), START_MS);
    };
    await launch();
    return {
      amqp: port,
      mqtt: undefined,
      get pid() {
        return Number(Deno.readTextFileSync(environment.RABBITMQ_PID_FILE));
      },
      async restart() {
        await kill();
        const started = performance.now();
        await launch();
        return performance.now() - started;
      },
      async [Symbol.asyncDispose]() {
        await kill();
        // Its port mapper is a daemon.
        await new Deno.Command(`${PREFIX}/bin/epmd`, {
          args: ["-port", environment.ERL_EPMD_PORT, "-kill"],
          stdout: "null",
          stderr: "null",
        }).output();
        await Deno.remove(directory, { recursive: true });
      },
    };
  },
};
