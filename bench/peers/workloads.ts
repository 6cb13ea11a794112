/** Jobs, AMQP and a storm of logins, each beside its peer. */
import { Certified } from "../../tests/support/certificates.ts";
import { freePort } from "../../tests/support/ports.ts";
import { SCENARIOS } from "../support/amqp_scenarios.ts";
import { APPEND, load, mosquittoWith, type Running } from "../support/brokers.ts";
import {
  BrokerProcess,
  configurationText,
  temporaryPlace,
} from "../../tests/support/broker_process.ts";
import type { LoadResult } from "../support/load.ts";
import { alternating, median } from "../support/measure.ts";
import type { WorkersResult } from "../support/workers.ts";
import type { Peers } from "./contenders.ts";
import { JetStream, workJetStream } from "./jetstream.ts";
import { besideEach, type Comparison, type Plan } from "./report.ts";

export async function jobRows(
  { saguin, others: [mosquitto], nats }: Peers,
  { rounds, smoke }: Plan,
) {
  const rows: Comparison[] = [];
  const own: Running[] = nats.map((each) => (
    { ...each, name: each.name.replace("MQTT", "own protocol"), port: each.ownPort }
  ));
  const work = (workers: number, measure: number) => async (broker: Running) => {
    if (own.includes(broker)) return await workJetStream(broker.port, workers, measure);
    const filter = broker === saguin ? "$saguin/queue/jobs" : "$share/workers/jobs/#";
    const options = {
      workers,
      filter,
      topic: "jobs",
      backlog: 2_000,
      payload: 128,
      warmup: measure / 3,
      measure,
    };
    return (await load<WorkersResult>(broker, "workers.ts", options)).rate;
  };
  const brokers = [saguin, mosquitto, ...own];
  for (const { port } of own) await JetStream.createQueue(port);
  if (!smoke) await alternating(1, brokers, work(8, 3_000));
  for (const workers of smoke ? [8] : [8, 1]) {
    const rates = await alternating(rounds, brokers, work(workers, smoke ? 30 : 750));
    rows.push(...besideEach(`Jobs a second, ${workers} at a time`, brokers, rates.map(median)));
  }
  return rows;
}

export async function amqpRows(
  { amqpPort, rabbits: [rabbit] }: Peers,
  { rounds }: Plan,
) {
  const rows: Comparison[] = [];
  if (rabbit === undefined) return rows;
  const ports = [amqpPort, rabbit.amqp];
  for (const [what, rateOf] of Object.entries(SCENARIOS)) {
    await alternating(3, ports, rateOf);
    const [ours, theirs] = await alternating(rounds, ports, rateOf);
    rows.push({
      what: `AMQP messages a second: ${what}`,
      ours: median(ours),
      peer: "RabbitMQ, classic queue",
      theirs: median(theirs),
    });
  }
  return rows;
}

export async function loginRows({ rounds, smoke }: Plan): Promise<Comparison[]> {
  const place = temporaryPlace();
  const authority = Certified.authority("bench");
  const issued = authority.issue({ commonName: "b", dns: ["localhost"], algorithm: "ecdsa" });
  const [ca, cert, key] = [authority.cert, issued.cert, issued.key].map((text, i) => {
    Deno.writeTextFileSync(`${place.directory}/${i}.pem`, text);
    return `${place.directory}/${i}.pem`;
  });
  const ours = { name: "saguin", port: place.port, tls: freePort() };
  const theirs = { name: "mosquitto", port: freePort(), tls: freePort() };
  const listen = `tcp:
  - {name: plain, address: "127.0.0.1:${ours.port}"}
  - {name: tls, address: "127.0.0.1:${ours.tls}", tls: {cert_file: ${cert}, key_file: ${key}}}`;
  await using _ours = await BrokerProcess.start(
    () => configurationText(place, { logLevel: "error", channels: APPEND, listen }),
    place,
  );
  // Started by root, mosquitto would become a user who cannot read these files.
  await using _theirs = await mosquittoWith(
    `user root\nallow_anonymous true\nlistener ${theirs.tls} 127.0.0.1\ncertfile ${cert}\nkeyfile ${key}\n` +
      `listener ${theirs.port} 127.0.0.1\n`,
    theirs.port,
  );
  const p99 = async (broker: typeof ours, ms: number) =>
    (await load<LoadResult>(broker, "load.ts", {
      warmup: smoke ? 0 : 250,
      measure: smoke ? 30 : ms,
    })).p99! / 1000;
  if (!smoke) await p99(ours, 5_000);
  const round = async (broker: typeof ours) => {
    const idle = await p99(broker, 1_600);
    // At the default max_connect_rate this takes two seconds at least, so the publisher's time lies within.
    const storm = { ca, count: smoke ? 10 : 1_000, rate: 500, abreast: 32, measure: 60_000 };
    const [during] = await Promise.all([
      p99(broker, 1_600),
      load({ ...broker, port: broker.tls }, "logins.ts", storm),
    ]);
    return [during, idle];
  };
  if (!smoke) await alternating(2, [ours, theirs], round);
  const results = await alternating(rounds, [ours, theirs], round);
  const [mine, its] = results.map((runs) => [0, 1].map((i) => median(runs.map((run) => run[i]))));
  return ["while 1,000 clients log in over TLS", "without those logins"].map((when, i) => (
    { what: `p99 of a PUBACK in ms, ${when}`, ours: mine[i], peer: theirs.name, theirs: its[i] }
  ));
}
