/**
 * A backup beside a busy broker: how long it takes, and what it costs a publisher of 1,000 messages
 * a second. The bench fails if a publish is refused, if the copy lacks an acknowledged message, or
 * if a killed backup leaves a file under the backup's name.
 *
 *     deno run -A bench/backup.ts --megabytes 1000
 */
import assert from "node:assert/strict";
import { existsSync, statSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { parseArgs } from "node:util";
import {
  BrokerProcess,
  configurationText,
  executable,
  runToEnd,
} from "../tests/support/broker_process.ts";
import { sleep } from "../tests/support/wait.ts";
import { WireClient } from "../tests/support/wire.ts";
import { percentile } from "./support/amqp_load.ts";
import { table, whole } from "./support/measure.ts";
import { fill } from "./support/traffic.ts";

const { values } = parseArgs({
  options: {
    megabytes: { type: "string" },
    smoke: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
if (values.help) {
  console.log("bench/backup.ts [--megabytes 1000] [--smoke]");
  Deno.exit(0);
}
const megabytes = Number(values.megabytes ?? (values.smoke ? 20 : 1_000));

await using broker = await BrokerProcess.start((place) =>
  configurationText(place, { channels: "log: {type: append}" })
);
const filled = megabytes * 1_000;
await fill(broker.port, 0, filled, (i) => `log/${i % 500}`, { payload: "x".repeat(1_000) });

using client = await WireClient.connected(broker.port, { keepAlive: 0 });
const sentAt: number[] = [];
const waits: number[] = [];
let publishing = true;
const publisher = (async () => {
  for (const began = performance.now(); publishing; await sleep(1)) {
    while (sentAt.length < performance.now() - began) {
      const packetId = sentAt.push(performance.now()) % 60_000 + 1;
      await client.publish({ topic: "log/live", payload: "x".repeat(100), qos: 1, packetId });
    }
  }
  await client.pingreq();
})();
const answers = (async () => {
  for (let ended = false; !ended || waits.length < sentAt.length;) {
    const answer = await client.next();
    if (answer.type === "pingresp") ended = true;
    else {
      assert.ok(answer.type === "puback" && answer.reasonCode < 0x80, "a publish was refused");
      waits.push(performance.now() - sentAt[waits.length]);
    }
  }
})();

const copy = `${broker.directory}/copy.db`;
const killed = new Deno.Command(executable(), { args: ["--backup", broker.database, copy] })
  .spawn();
const written = () => statSync(`${copy}.partial`, { throwIfNoEntry: false })?.size;
while (!written() && !existsSync(copy)) await sleep(1);
killed.kill("SIGKILL");
await killed.status;
// On a loaded machine a small backup can finish before the signal arrives. It must then be whole.
if (existsSync(copy)) {
  assert.equal((await runToEnd(["--check-storage", copy])).code, 0, "a kill left a bad backup");
  Deno.removeSync(copy);
}

const before = waits.length;
const began = performance.now();
const outcome = await runToEnd(["--backup", broker.database, copy], 3_600_000);
const seconds = (performance.now() - began) / 1_000;
publishing = false;
await Promise.all([publisher, answers]);
assert.equal(outcome.code, 0, outcome.stderr);
using database = new DatabaseSync(copy, { readOnly: true });
const { n } = database.prepare("SELECT count(*) AS n FROM records WHERE channel = 'log'").get()!;
assert.ok(Number(n) >= filled + before, "the copy lacks acknowledged messages");

const during = waits.slice(before);
console.log(table(
  ["Backup, MB", "Seconds", "Publishes meanwhile", "PUBACK p99, ms", "Longest, ms"],
  [[
    whole(Deno.statSync(copy).size / 1e6),
    seconds.toFixed(1),
    whole(during.length),
    percentile(during, 0.99).toFixed(1),
    during.reduce((a, b) => Math.max(a, b), 0).toFixed(1),
  ]],
));
