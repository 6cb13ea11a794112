import assert from "node:assert/strict";
import { lineWriter, LogfmtLog } from "../../src/platform/log/log.ts";
import { LogOutput, MOST_WAITING_BYTES, TerminalOutput } from "../../src/platform/log/output.ts";
import { systemClock } from "../../src/platform/time/clock.ts";
import { configurationText, executable, temporaryPlace } from "../support/broker_process.ts";
import { published } from "../support/clients.ts";
import { until, within } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

Deno.test("clients and the stop go on while nobody reads the log", async () => {
  await using cleanup = new AsyncDisposableStack();
  const place = temporaryPlace();
  cleanup.defer(() => Deno.remove(place.directory, { recursive: true }));
  const file = `${place.directory}/saguin.yaml`;
  const options = { provider: "memory", snapshotDir: place.directory, logLevel: "debug" };
  Deno.writeTextFileSync(
    file,
    configurationText(place, { ...options, channels: "a: {type: latest}" }),
  );
  const child = new Deno.Command(executable(), { args: ["--config", file], stdout: "piped" })
    .spawn();
  let isRunning = true;
  child.status.then(() => isRunning = false);
  cleanup.defer(async () => {
    if (isRunning) child.kill("SIGKILL");
    await child.status;
  });
  const reader = child.stdout.getReader();
  cleanup.defer(() => reader.cancel());
  let log = "";
  const readUpTo = async (text) => {
    while (!log.includes(text)) {
      log += new TextDecoder().decode((await within(text, reader.read())).value);
    }
  };
  await readUpTo("the broker is running");
  using client = await WireClient.connected(place.port);
  const fillPipe = async (name) => {
    for (let n = 0; n < 500; n++) await published(client, `a/${name}${n}/${"x".repeat(200)}`, "x");
  };

  await fillPipe("first");
  await readUpTo("a/first499/");
  const numbers = new Set([...log.matchAll(/a\/first(\d+)\/x{200}/g)].map(([, n]) => Number(n)));
  assert.deepEqual([...numbers], [...Array(500).keys()]);

  await fillPipe("second");
  child.kill("SIGTERM");
  assert.equal((await within("the stop", child.status, 30_000)).code, 0);
  assert.ok(Deno.statSync(`${place.directory}/a.snapshot`).size > 200_000);
});

Deno.test("lines wait in order up to a limit, and the log counts the rest", async () => {
  let [room, text] = [10, ""];
  const output = new LogOutput((bytes) => {
    const taken = bytes.subarray(0, room);
    room -= taken.length;
    text += new TextDecoder().decode(taken);
    return taken.length;
  });
  const log = new LogfmtLog("b", "info", systemClock, lineWriter(output));
  const count = Math.ceil(MOST_WAITING_BYTES / 250);
  for (let n = 0; n < count; n++) log.info("x".repeat(250), { n });
  room = Infinity;
  await until("the waiting lines", () => text.length > MOST_WAITING_BYTES);
  log.info("last");
  const lines = text.trimEnd().split("\n");
  const [notice, last] = lines.splice(-2);
  assert.ok(lines.every((line, n) => line.startsWith("time=") && line.endsWith(` n=${n}`)));
  assert.match(notice, new RegExp(`could not be written" lines=${count - lines.length}\\b`));
  assert.match(last, /msg="last"/);
});

Deno.test("what waits for a terminal is bounded, and arrives once it goes on", async () => {
  const { promise: resumed, resolve: resume } = Promise.withResolvers();
  let taken = 0;
  const output = new TerminalOutput({
    async write({ length }) {
      await resumed;
      taken += Math.min(length, 1_000);
      return Math.min(length, 1_000);
    },
  });
  const line = new Uint8Array(MOST_WAITING_BYTES / 64);
  for (let n = 0; n < 64; n++) output.writeSync(line);
  assert.throws(() => output.writeSync(line), /behind/);
  resume();
  await output.finish();
  assert.equal(taken, MOST_WAITING_BYTES);
  assert.equal(output.writeSync(line), line.length);
});
