/** Consumer groups of two durable members each, on ordinary topics and on an `append` channel. */
import { drawnOptions, MqttReader, within } from "../clients/mqtt_reader.ts";
import type { Area } from "../ledger.ts";
import type { Feature } from "../plan.ts";
import type { Run } from "../run.ts";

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
    await run.addConsumer(new MqttReader(run, options));
  }
}

export const groups: Feature = {
  name: "groups",
  async start(run) {
    for (const area of [...run.areasOf("broadcast").slice(0, 1), ...run.areasOf("append")]) {
      await addGroup(run, area, 1);
      await addGroup(run, area, 2);
      if (area.kind === "append") await addGroup(run, area, 1, true);
    }
  },
};
