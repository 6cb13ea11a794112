/**
 * What `acknowledge: synced` is worth, as the system sees it: strace records a running broker's writes
 * and syncs, and the test reads their order. A kill cannot show this, since the page cache outlives
 * the process.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import * as amqp from "../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../amqp/support/client.ts";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { freePort } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const PERSISTENT: amqp.Publish = { properties: amqp.PERSISTENT };
const SEQUENTIAL = 20;
const BURST = 2_000;
/** Each sync is held up, so that a broker that does not wait for it answers first. */
const SLOW_SYNCS = "inject=fsync,fdatasync:delay_enter=20ms";

/** A system call. `began` and `ended` are numbers of lines in the trace. */
interface Call {
  readonly name: string;
  readonly file: string;
  readonly data: Buffer;
  readonly began: number;
  ended: number;
}

const unescaped = (text: string) => Buffer.from(text.replaceAll("\\x", ""), "hex");

/** Returns the writes and syncs of the broker during `work`. */
async function traced(broker: BrokerProcess, work: () => Promise<void>): Promise<Call[]> {
  const path = `${broker.directory}/trace`;
  const strace = new Deno.Command("strace", {
    args: [
      ...["-f", "-y", "-xx", "-s", "65536", "-o", path, "-p", String(broker.pid), "-e", SLOW_SYNCS],
      ...["-e", "trace=fsync,fdatasync,pwrite64,write,writev,sendto,sendmsg"],
    ],
    stdin: "null",
    stdout: "null",
    stderr: "piped",
  }).spawn();
  let said = "";
  const reading = (async () => {
    for await (const text of strace.stderr.pipeThrough(new TextDecoderStream())) said += text;
  })();
  try {
    await until("strace to be attached", () => /attached/.test(said));
    await work();
  } finally {
    strace.kill("SIGINT");
    await Promise.all([strace.status, reading]);
  }
  return callsOf(Deno.readTextFileSync(path));
}

/** A thread stands still while strace writes its line. Another thread's line cuts a call in two. */
function callsOf(trace: string): Call[] {
  const calls: Call[] = [];
  const latest = new Map<string, Call>();
  for (const [at, line] of trace.split("\n").entries()) {
    const [, thread, name, file] = /^(\d+) +(?:(\w+)\(\d+<(.*?)>)?/.exec(line) ?? [];
    if (name !== undefined) {
      const data = Buffer.concat([...line.matchAll(/"(.*?)"/g)].map(([, text]) => unescaped(text)));
      calls.push({ name, file: unescaped(file).toString(), data, began: at, ended: Infinity });
      latest.set(thread, calls.at(-1)!);
    }
    if (/\) += \d/.test(line) && latest.has(thread)) latest.get(thread)!.ended = at;
  }
  return calls;
}

const isSync = ({ name }: Call) => name.endsWith("sync");

/** For each payload like `<name>`, the line after which its commit is in the log and synced. */
function durableAt(calls: Call[]): Map<string, number> {
  const log = calls.filter(({ file }) => file.endsWith("-wal"));
  const writes = log.filter((call) => !isSync(call));
  const durable = new Map<string, number>();
  let payloads: string[] = [];
  for (const [i, { data, ended }] of writes.entries()) {
    payloads.push(...data.toString("latin1").match(/<\w+>/g) ?? []);
    // Each page follows a header of 24 bytes, which has the file's size if the page ends a commit.
    const header = writes[i - 1]?.data;
    if (header?.length !== 24 || header.readUInt32BE(4) === 0) continue;
    const sync = log.find((call) => isSync(call) && call.began > ended);
    for (const payload of payloads) durable.getOrInsert(payload, sync?.ended ?? Infinity);
    payloads = [];
  }
  return durable;
}

/** The line at which the broker began to write the first answer that `matches`. */
function answeredAt(calls: Call[], matches: (data: Buffer) => boolean): number {
  const answer = calls.find(({ file, data }) => file.startsWith("socket:") && matches(data));
  assert.ok(answer !== undefined, "an answer is not in the trace");
  return answer.began;
}

const BASIC_ACK = Buffer.from("0100010000000d003c0050", "hex");

/** Confirms come in order, and one can stand for all before it. */
const confirms = (tag: number) => (data: Buffer) => {
  const last = data.lastIndexOf(BASIC_ACK);
  return last >= 0 && data.readBigUInt64BE(last + BASIC_ACK.length) >= tag;
};

const [PUBACK, PUBREC] = [0x40, 0x50];
const answers = (type: number, packetId: number) => (data: Buffer) =>
  data[0] === type && data.readUInt16BE(2) === packetId;

Deno.test("synced: a sync ends between each durable publish's commit and its answer, a burst shares one, what stores nothing has none", async () => {
  const port = freePort();
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, {
      acknowledge: "synced",
      broker: `amqp:\n  listen:\n    tcp:\n      address: 127.0.0.1:${port}`,
      channels: "log: {type: append}",
    })
  );
  using client = await AmqpClient.connected(port);
  await client.declare("q", { durable: true });
  await client.declare("transient");
  await client.call(amqp.queueBind(1, "q", "amq.topic", "durable.#"), "bind-ok");
  await client.call(amqp.confirmSelect(1), "select-ok");
  using sensor = await WireClient.connected(broker.port, { properties: { sessionExpiry: 3_600 } });

  const promises = new Map<string, (data: Buffer) => boolean>();
  let tag = 0;
  let packetId = 0;
  const confirmed = async (count: number) => {
    await client.send(...Array.from({ length: count }, () => {
      promises.set(`<amqp${++tag}>`, confirms(tag));
      return amqp.publish(1, "", "q", `<amqp${tag}>`, PERSISTENT);
    }));
    while ((await client.expect("ack")).delivery < tag);
  };
  const calls = await traced(broker, async () => {
    for (let i = 0; i < SEQUENTIAL; i++) {
      await confirmed(1);
      const topic = i % 2 === 0 ? "durable/t" : "log/t";
      promises.set(`<qos1_${++packetId}>`, answers(PUBACK, packetId));
      await sensor.publish({ topic, payload: `<qos1_${packetId}>`, qos: 1, packetId });
      await sensor.expectPuback(packetId);
      promises.set(`<qos2_${++packetId}>`, answers(PUBREC, packetId));
      await sensor.publish({ topic, payload: `<qos2_${packetId}>`, qos: 2, packetId });
      await sensor.expectPubrec(packetId);
      await sensor.pubrel(packetId);
      await sensor.expectPubcomp(packetId);
    }
    await confirmed(BURST);
    for (let i = 0; i < SEQUENTIAL; i++) {
      await sensor.publish({ topic: "nobody/durable", payload: "x", qos: 1, packetId: ++packetId });
      await sensor.expectPuback(packetId);
      await client.send(amqp.publish(1, "", "transient", "x", PERSISTENT));
      await client.expect("ack");
    }
  });

  const durable = durableAt(calls);
  const early = [...promises].filter(([payload, answer]) =>
    answeredAt(calls, answer) < (durable.get(payload) ?? Infinity)
  ).map(([payload]) => payload);
  assert.deepEqual(early.slice(0, 10), [], `${early.length} were answered before their sync ended`);

  const syncs = calls.filter(isSync).map(({ began }) => began);
  const burstFrom = answeredAt(calls, confirms(SEQUENTIAL));
  const burstTo = answeredAt(calls, confirms(SEQUENTIAL + BURST));
  const burst = syncs.filter((at) => at > burstFrom && at < burstTo).length;
  assert.ok(burst >= 1 && burst < BURST / 20, `${burst} syncs for a burst of ${BURST}`);
  assert.equal(syncs.filter((at) => at > burstTo).length, 0, "syncs of what stores nothing");
});
