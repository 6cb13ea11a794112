/** The starting configurations as somebody uses them who types what their first lines say. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import {
  BrokerProcess,
  executable,
  runToEnd,
  temporaryPlace,
} from "../../support/broker_process.ts";
import { freePort } from "../../support/ports.ts";
import { within } from "../../support/wait.ts";

const FIXTURES = fileURLToPath(new URL("../../../fixtures/", import.meta.url));
const STEP_MS = 120_000;
export const PASSWORD = "correct horse";

/** One starting configuration in a directory of its own, with every port free. */
export class Started implements AsyncDisposable {
  private constructor(
    readonly directory: string,
    readonly file: string,
    /** By the port in the fixture. */
    readonly ports: ReadonlyMap<number, number>,
    readonly broker: BrokerProcess,
  ) {}

  /** @param listener the port, as the fixture has it, of the listener that shows that the broker serves */
  static async begin(name: string, listener: number): Promise<Started> {
    const place = temporaryPlace();
    const { directory } = place;
    const moved = (text: string) =>
      text.replaceAll("/etc/saguin", `${directory}/etc`)
        .replaceAll("broker.example:8883", `127.0.0.1:${freePort()}`)
        .replace("file_group: grafana", `file_group: "${Deno.gid()}"`)
        .replaceAll("/var/lib/saguin", `${directory}/lib`)
        .replaceAll("/run/saguin", `${directory}/run`);
    for (const { name } of Deno.readDirSync(FIXTURES)) {
      if (name.endsWith(".acl.yaml")) Deno.copyFileSync(FIXTURES + name, `${directory}/${name}`);
    }
    const ports = new Map<number, number>();
    const text = moved(Deno.readTextFileSync(FIXTURES + name)).replaceAll(
      /^( +(?:- )?address: "?[^"\s]*:)(\d+)/gm,
      (_, before: string, port: string) => {
        const free = freePort();
        ports.set(Number(port), free);
        return `${before}${free}`;
      },
    );
    const file = `${directory}/${name}`;
    Deno.writeTextFileSync(file, text);
    await typeFirst(text, directory);
    const checked = await runToEnd(["--check-config", file]);
    assert.equal(checked.stderr, "");
    assert.equal(checked.code, 0);
    assert.ok(checked.stdout.startsWith(`${file}: ok\n`));
    const broker = await BrokerProcess.start(
      () => text,
      { ...place, port: ports.get(listener)! },
      undefined,
      accepts,
    );
    return new Started(directory, file, ports, broker);
  }

  /** mosquitto_pub at QoS 1 by way of a listener; the exit code is 0 only when the broker took it. */
  async publish(listener: number, topic: string, ...login: readonly string[]): Promise<number> {
    const args = ["-V", "5", "-h", "localhost", "-p", String(this.port(listener)), "-q", "1"];
    const child = new Deno.Command("mosquitto_pub", {
      args: [...args, "-t", topic, "-m", "1", ...login],
      stdin: "null",
      stdout: "null",
      stderr: "piped",
    }).spawn();
    const { code, stderr } = await within("the end of mosquitto_pub", child.output(), STEP_MS);
    // It ends with 0 whatever the PUBACK says, and prints a refusal.
    const said = new TextDecoder().decode(stderr);
    return code !== 0 ? code : said === "" ? 0 : 1;
  }

  /** Where the listener listens that the fixture has on `port`. */
  port(port: number): number {
    return this.ports.get(port)!;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const ended = await this.broker.stop();
    await this.broker[Symbol.asyncDispose]();
    assert.deepEqual(ended, { code: 0, signal: null });
    assert.deepEqual(this.broker.lines.filter((line) => line.includes("level=ERROR")), []);
  }
}

/** Runs the commands that the head of the file says to type first, each password answered. */
export async function typeFirst(text: string, directory: string): Promise<void> {
  const commands = [...text.matchAll(/^# {3}(\S.*)$/gm)].map(([, command]) => command);
  assert.ok(commands.length > 0, "there is nothing to type first");
  const child = new Deno.Command("sh", {
    args: [
      "-eu",
      "-c",
      [
        `saguin() { printf '%s\\n%s\\n' "$PASSWORD" "$PASSWORD" | "$SAGUIN" "$@"; }`,
        ...commands,
      ].join("\n"),
    ],
    cwd: directory,
    env: { SAGUIN: executable(), PASSWORD },
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const { code, stderr } = await within("what is to be typed first", child.output(), STEP_MS);
  assert.equal(code, 0, new TextDecoder().decode(stderr));
}

/** Whether the port is open: what comes before the broker serves waits for it. */
export async function accepts(port: number): Promise<boolean> {
  try {
    (await Deno.connect({ hostname: "127.0.0.1", port })).close();
    return true;
  } catch (error) {
    if (error instanceof Deno.errors.ConnectionRefused) return false;
    throw error;
  }
}

export const as = (user: string) => ["-u", user, "-P", PASSWORD];
