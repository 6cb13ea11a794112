/** A bridge in both directions to a second broker, which suffers no fault but the cuts of its link. */
import { BrokerProcess, configurationText } from "../../../support/broker_process.ts";
import { openDatabase } from "../../../support/database.ts";
import { Cable } from "../../postgresql/support/cable.ts";
import { MqttPublisher } from "../clients/mqtt_publisher.ts";
import { MqttReader } from "../clients/mqtt_reader.ts";
import type { Area } from "../ledger.ts";
import type { Feature } from "../plan.ts";
import type { Run } from "../run.ts";

const peers = new WeakMap<Run, BrokerProcess>();

/** The peer keeps what comes down only once the bridge has subscribed there. */
async function awaitSubscription(run: Run, peer: BrokerProcess): Promise<void> {
  using database = openDatabase(peer.database, { readOnly: true });
  const subscription = database.prepare(
    "SELECT 1 FROM saguin_subscriptions WHERE filter = 'down/#'",
  );
  await run.until("the bridge to subscribe at its peer", () => subscription.get() !== undefined);
}

/** A bridge cannot keep broadcasts in the memory provider that the fault `snapshots` moves to. */
export function outboundAreas(run: Run): Area[] {
  if (run.has("snapshots")) return run.areasOf("append");
  // Without a written `keep`, only the newest value of a retained topic crosses.
  return run.areasOf("broadcast", "append").filter(({ retain }) =>
    !(retain && run.plan.hasOnlyDefaults)
  );
}

export const bridge: Feature = {
  name: "bridge",
  async configure(run) {
    const config = { limits: "session_queue_bytes: 64MiB" };
    const peer = run.cleanup.use(await BrokerProcess.start((at) => configurationText(at, config)));
    const cable = run.cleanup.use(new Cable(peer));
    peers.set(run, peer);
    const out = outboundAreas(run).map(({ name, kind }) => ({
      direction: "out",
      filter: `${name}/#`,
      topic: `up/${name}/$#`,
      ...kind === "broadcast" ? { keep: "64MiB" } : {},
    }));
    run.set("bridges.centre", {
      peer: `tcp://127.0.0.1:${cable.port}`,
      client_id: "site",
      retry_min: "50ms",
      retry_max: "200ms",
      topics: [...out, { direction: "in", filter: "down/#", topic: "$#" }],
    });
    run.hooks.outage.push((begins) => begins ? void (cable.dead = true) : cable.reset());
    run.hooks.cut.push(() => {
      const how = run.random.pick(["request lost", "answer lost"] as const);
      run.ledger.step(`the link of the bridge breaks at its next packet: ${how}`);
      cable.breakAt("", how);
    });
  },
  async start(run) {
    const peer = peers.get(run)!;
    const { port } = peer;
    const areas = outboundAreas(run);
    const destination = run.ledger.destination({
      name: "the peer",
      takes: ({ stream }) => areas.includes(stream.area) && !stream.bridged,
      owes: (message) => !run.hasExpired(message),
      ordered: true,
      once: true,
      dropMetric: "saguin_bridge_unsent_total",
    });
    await run.connect(
      new MqttReader(run, {
        name: "centre-reader",
        port,
        filters: ["up/#"],
        qos: 2,
        destination,
        originalTopic: (topic) => topic.slice("up/".length),
      }),
    );
    await awaitSubscription(run, peer);
    const publisher = await run.connect(new MqttPublisher(run, { name: "centre", port }));
    publisher.prefix = "down/";
    // A bound is checked against the last scrape before a restart. A bridge cannot be held still for
    // that scrape, so it brings in no broadcasts then, whose drops would be counted after it.
    const bounded = run.has("max_bytes") || run.has("session_queue_bytes");
    const inbound = areas.filter(({ kind, retain }) => kind === "append" || !(bounded || retain));
    run.addStreams(publisher, inbound, [1, 2], { bridged: true });
  },
};
