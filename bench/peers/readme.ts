import { whole } from "../support/measure.ts";
import { DAY, DAY_WRITES, WITH_STORE_AFTER } from "./delivering.ts";
import { IDLE_MEMORY } from "./idle.ts";
import { type Comparison, figure, markdown, type Storing } from "./report.ts";
import { HOUSE_MEMORY } from "./tables.ts";

/** The README's figures, which are some of those in RESULTS.md. */
export function readmeFigures(
  storing: readonly Storing[],
  comparisons: readonly Comparison[],
): string {
  const row = (what: string, peer = "") =>
    comparisons.find((each) => each.what === what && each.peer.startsWith(peer))!;
  const day = (peer: string) => figure(row(DAY, peer).ours / row(DAY, peer).theirs);
  const rounded = (rate: number) => whole(Number(rate.toPrecision(2)));
  const brokers = [
    { ...storing[0], name: "saguin" },
    ...storing.filter(({ name }) => /^(NATS|RabbitMQ)/.test(name)),
    storing.findLast(({ name }) => name.startsWith("mosquitto"))!,
  ];
  const table = markdown(
    [
      "Acknowledged messages a second",
      "Eight busy publishers",
      "One publisher",
      "Kept after `kill -9`",
    ],
    brokers.map(({ name, rate, singleRate, kept, acknowledged }) => [
      name,
      rounded(rate),
      rounded(singleRate),
      `${kept} of ${acknowledged}`,
    ]),
  );
  const [idle, house] = [row(IDLE_MEMORY), row(HOUSE_MEMORY)];
  const writes = row(DAY_WRITES, WITH_STORE_AFTER);
  return [
    table,
    "",
    `- saguin takes ${whole(idle.ours)} MiB of memory when idle, and mosquitto ${
      whole(idle.theirs)
    }. ` +
    `A site with 20 tables and their rollups takes ${whole(house.ours)} MiB.`,
    "- On an ordinary day, 200 devices together send 50 messages a second to one durable subscriber. saguin then takes",
    `  ${day("NATS")} times the processor time of NATS, ${day("RabbitMQ")} times RabbitMQ's ` +
    `and ${day("mosquitto")} times mosquitto's.`,
    `- That day writes ${
      figure(writes.ours)
    } GB. With [\`store_after: 50ms\`](rfcs/manual/sd-card.md#qos-1-messages-on-ordinary-topics),\n  which \`defaults: 2027\` sets, ` +
    `it writes ${figure(writes.theirs)} GB.`,
  ].join("\n");
}
