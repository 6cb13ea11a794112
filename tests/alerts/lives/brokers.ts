/** The two kinds of broker that lives are played against. */
import { cheapHash } from "../../auth/cheap_hash.ts";
import {
  type BrokerOptions,
  BrokerProcess,
  configurationText,
  type Place,
  temporaryPlace,
} from "../../support/broker_process.ts";
import { freePort } from "../../support/ports.ts";
import { InProcessServer } from "../../support/server.ts";
import { sleep } from "../../support/wait.ts";

type Configuration = BrokerOptions & { readonly more: string };

export interface RunningBroker extends AsyncDisposable {
  readonly port: number;
  readonly operationsPort: number;
  /** Returns the time of its wall clock, in Unix milliseconds. */
  now(): number;
  /** Moves a clock that the test controls. Real time passes by itself. */
  advance(ms: number): void;
  restart(): Promise<void>;
  reload(): Promise<void>;
}

export interface BrokerKind {
  /** How long devices have to return after a restart. */
  readonly graceSeconds: number;
  start(configuration: Configuration): Promise<RunningBroker>;
  /** Waits until real clocks have moved by `ms`. */
  pause(ms: number): Promise<void>;
}

export const IN_PROCESS: BrokerKind = {
  graceSeconds: 20,
  pause: () => Promise.resolve(),
  async start(configuration) {
    const server = await InProcessServer.start(configuration);
    return {
      port: server.port,
      operationsPort: server.operationsPort,
      now: () => server.now,
      advance: (ms) => server.time.passAtOnce(ms),
      restart: () => server.restart(),
      async reload() {
        if (!await server.reload({})) throw new Error("nothing was reloaded");
      },
      [Symbol.asyncDispose]: () => server[Symbol.asyncDispose](),
    };
  },
};

export const EXECUTABLES: BrokerKind = {
  graceSeconds: 3,
  pause: sleep,
  async start({ more, ...options }) {
    const place = temporaryPlace();
    const operationsPort = freePort();
    const operators = `${place.directory}/operators`;
    const line = `operator:${cheapHash("secret")}:everything\n`;
    Deno.writeTextFileSync(operators, line, { mode: 0o600 });
    const broker = `operations: {actions: true, password_file: ${operators}, ` +
      `listen: {tcp: {address: 127.0.0.1:${operationsPort}}}}\n${options.broker ?? ""}`;
    const text = (at: Place) => configurationText(at, { ...options, broker }) + more;
    const process = await BrokerProcess.start(text, place);
    return {
      port: process.port,
      operationsPort,
      now: Date.now,
      advance() {},
      async restart() {
        await process.stop();
        await process.startAgain();
      },
      reload: () => process.reload(),
      [Symbol.asyncDispose]: () => process[Symbol.asyncDispose](),
    };
  },
};
