/** QoS 2 readers of every area, one of each kind that the broker treats in its own way after a rollback. */
import type { MqttOptions } from "../clients/mqtt_client.ts";
import { filtersOf, MqttReader, type ReaderOptions, within } from "../clients/mqtt_reader.ts";
import type { Feature } from "../plan.ts";
import type { Run } from "../run.ts";

/** More QoS 2 messages than a fresh block has packet identifiers. */
const BEYOND_BLOCK = 320;

const KINDS: readonly MqttOptions[] = [
  { name: "v3", level: 4 },
  { name: "v5", level: 5, receiveMaximum: 1000 },
  { name: "libmosquitto", level: 5, receiveMaximum: 20 },
];

export class Holder extends MqttReader {}

/** The options of one reader of each kind for each area. */
export function readingsOfEachKind(run: Run, role: string): ReaderOptions[] {
  return run.areas.flatMap((area) =>
    KINDS.map((kind) => {
      const name = `${role}-${area.name}-${kind.name}`;
      const terms = { name, takes: within([area]), ordered: true, once: true };
      const destination = run.ledger.destination(terms);
      return { ...kind, name, filters: filtersOf([area]), qos: 2, destination };
    })
  );
}

/** Sends each of those readers more messages than the block has, in one burst, and waits for them. */
export async function passBlock(run: Run): Promise<void> {
  const streams = [...run.streams.keys()].filter(({ qos }) => qos === 2);
  run.publishAtQos2(Math.ceil(BEYOND_BLOCK * run.areas.length / streams.length));
  await run.settle();
}

export const holders: Feature = {
  name: "holders",
  async start(run) {
    for (const reading of readingsOfEachKind(run, "holder")) {
      await run.addConsumer(new Holder(run, reading));
    }
  },
};
