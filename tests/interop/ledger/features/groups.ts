/**
 * Consumer groups of two durable members each, on ordinary topics and on an `append` channel. In each
 * QoS 1 group, one member hangs on its first connection, until the connection ends.
 */
import type { ServerPacket } from "../../../support/mqtt_bytes.ts";
import { drawnOptions, MqttReader, within } from "../clients/mqtt_reader.ts";
import type { Area } from "../ledger.ts";
import type { Feature } from "../plan.ts";
import type { Run } from "../run.ts";

class HungMember extends MqttReader {
  #connections = 0;

  protected override connected(sessionPresent: boolean): void {
    this.#connections++;
    super.connected(sessionPresent);
  }

  protected override handle(packet: ServerPacket): void {
    const hangs = this.#connections === 1 && packet.type === "publish" && packet.qos > 0;
    if (!hangs) super.handle(packet);
  }
}

async function addGroup(run: Run, area: Area, qos: 1 | 2, ordered = false): Promise<void> {
  const name = `group-${area.name}-${ordered ? "ordered" : qos}`;
  const destination = run.ledger.destination({
    name,
    takes: within([area]),
    ordered,
    once: qos === 2,
    dropMetric: "saguin_shares_dropped_total",
  });
  const filters = [`$share/${name}${ordered ? ":ordered" : ""}/${area.name}/#`];
  for (const member of ["a", "b"]) {
    const options = { ...drawnOptions(run, `${name}-${member}`), filters, qos, destination };
    const Member = member === "b" && qos === 1 ? HungMember : MqttReader;
    await run.addConsumer(new Member(run, options));
  }
}

export const groups: Feature = {
  name: "groups",
  configure(run) {
    run.set("broker.share.ack_timeout", "1s");
  },
  async start(run) {
    for (const area of [...run.areasOf("broadcast").slice(0, 1), ...run.areasOf("append")]) {
      await addGroup(run, area, 1);
      await addGroup(run, area, 2);
      if (area.kind === "append") await addGroup(run, area, 1, true);
    }
  },
};
