/**
 * The manual's readers and workers with the manual's channels, through outages and refusals. They run
 * side by side, each with its own broker, whose clock the test moves.
 */
import assert from "node:assert/strict";
import { cheapHash } from "../auth/cheap_hash.ts";
import { example, ROOT } from "../manual/pages.ts";
import { InProcessServer, SECOND, type Sent } from "../support/server.ts";
import { patient, until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const PAGE = "rfcs/manual/programs.md";
const CHANNELS = example(PAGE, "Readers and workers to copy", "yaml")
  .replace(/^channels:|^ +/gm, "");
const JOBS = 5;

const PROGRAMS = [
  ["MQTT.js", "js", "node"],
  ["paho", "python", "/usr/bin/python3"],
  ["paho", "python", ROOT + ".interop/paho/bin/python"],
].flatMap(([library, language, command]) =>
  ["reader", "worker"].map((role) => ({ library, language, command, role }))
);
type Program = typeof PROGRAMS[number];

const eventually = (what: string, holds: () => boolean) => until(what, holds, patient(120_000));

function start({ library, language, command, role }: Program, { place, port }: InProcessServer) {
  const file = language === "js" ? "program.mjs" : "program.py";
  const cwd = place.directory;
  Deno.writeTextFileSync(`${cwd}/${file}`, example(PAGE, `A ${role} in ${library}`, language));
  const env = { MQTT_PORT: String(port) };
  const child = new Deno.Command(command, { args: [file], cwd, env, stderr: "piped" }).spawn();
  const running = {
    said: "",
    code: undefined as number | undefined,
    async [Symbol.asyncDispose]() {
      if (running.code === undefined) child.kill("SIGKILL");
      await ended;
    },
  };
  const ended: Promise<void> = (async () => {
    for await (const text of child.stderr.pipeThrough(new TextDecoderStream())) {
      running.said += text;
    }
    running.code = (await child.status).code;
  })();
  return running;
}

async function withEach(play: (program: Program, server: InProcessServer) => Promise<void>) {
  const outcomes = await Promise.allSettled(PROGRAMS.map(async (program) => {
    await using server = new InProcessServer({ channels: CHANNELS });
    Deno.symlinkSync(ROOT + ".interop/node_modules", `${server.place.directory}/node_modules`);
    await play(program, server);
  }));
  for (const [at, outcome] of outcomes.entries()) {
    if (outcome.status === "fulfilled") continue;
    throw new Error(Object.values(PROGRAMS[at]).join(" "), { cause: outcome.reason });
  }
}

Deno.test("the programs finish every job through a busy broker, half a minute of failing work and a kill", () =>
  withEach(async (program, server) => {
    const isWorker = program.role === "worker";
    const topics = Array.from({ length: JOBS }, (_, n) => `${isWorker ? "labels" : "orders"}/${n}`);
    await server.start();
    await server.publish(...topics.map((topic): Sent => [topic, "do it"]));
    server.configure({ limits: "max_connections: 1" });
    await server.restart();
    const queue = server.broker.channels.find((channel) => channel.kind === "queue")!;
    const { statistics, store } = queue;
    const { counters } = server.broker.context;
    // The work fails while its file is a directory.
    const output = `${server.place.directory}/done.log`;
    Deno.mkdirSync(output);
    {
      using other = await WireClient.connected(server.port);
      await using failing = start(program, server);
      await eventually("the refusal", () => {
        // The broker lets a connection wait for a free slot before it refuses.
        server.time.passAtOnce(10);
        return /Server busy/.test(failing.said);
      });
      other[Symbol.dispose]();
      await eventually("failing work", () => /EISDIR|IsADirectoryError/.test(failing.said));
      // A reader leaves its next try to the service manager.
      if (!isWorker) await eventually("the reader's end", () => failing.code === 1);
      const end = server.now + 30 * SECOND;
      for (let attempts = 1; isWorker; attempts++) {
        await eventually("every job's return", () => statistics.returned >= attempts * JOBS);
        const delay = store.nextRetryAt() - server.time.monotonic();
        assert.ok(delay > 0 && delay < Infinity, "no job waits for its next attempt");
        if (server.now >= end) break;
        await server.time.pass(delay);
      }
    }
    Deno.removeSync(output);
    {
      // Nobody reads this pipe, so the kill comes before the work is done.
      assert.ok(new Deno.Command("mkfifo", { args: [output] }).outputSync().success);
      // The broker counts no delivery that it only repeats, so there must be a new message.
      topics.push(`${topics[0]}/late`);
      await server.publish([topics[JOBS], "do it"]);
      const before = counters.delivered;
      await server.time.pass(30 * SECOND);
      await using _ = start(program, server);
      await eventually("a delivery", () => counters.delivered > before);
    }
    await eventually("the job's return", () => statistics.returned === statistics.delivered);
    Deno.removeSync(output);
    Deno.writeTextFileSync(output, "");
    await server.time.pass(30 * SECOND);
    await using _ = start(program, server);
    const done = () => new Set(Deno.readTextFileSync(output).match(/^\S+/gm));
    await eventually("all the work", () => done().size > JOBS && store.depth() === 0);
    assert.deepEqual(done(), new Set(topics));
    assert.equal(statistics.acknowledged, isWorker ? topics.length : 0);
  }));

Deno.test("the programs end with a failure and a message if their login or subscription is refused", () =>
  withEach(async (program, server) => {
    const refused = async (says: RegExp) => {
      await using running = start(program, server);
      await eventually("the program's end", () => running.code !== undefined);
      assert.match(running.said, says);
      assert.equal(running.code, 1);
    };
    // A reader may not subscribe to a queue's topics, and the worker's queue does not exist.
    server.configure({ channels: "orders: {type: queue}" });
    await server.start();
    await refused(/^Subscri.*: Topic filter invalid\n$/i);
    const passwords = `${server.place.directory}/passwords`;
    Deno.writeTextFileSync(passwords, `ada:${cheapHash("secret")}\n`, { mode: 0o600 });
    server.configure({ mqtt: `password_file: ${passwords}` });
    await server.restart();
    await refused(/^Connection refused: Bad user name or password\n$/i);
  }));
