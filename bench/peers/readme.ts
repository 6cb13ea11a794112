import { whole } from "../support/measure.ts";
import { DAY, DAY_WRITES, WITH_CHANNEL } from "./delivering.ts";
import { IDLE_MEMORY } from "./idle.ts";
import { type Comparison, figure, LOAD_NAMES, markdown, type Storing } from "./report.ts";
import { HOUSE_MEMORY } from "./tables.ts";

const DAY_PEERS = ["NATS", "RabbitMQ", "mosquitto"];

/** The README's figures, which are some of those in RESULTS.md. */
export function readmeFigures(
  storing: readonly Storing[],
  comparisons: readonly Comparison[],
): string {
  const row = (what: string, peer = "") =>
    comparisons.find((each) => each.what === what && each.peer.startsWith(peer))!;
  const rounded = (rate: number) => whole(Number(rate.toPrecision(2)));
  const mosquittos = storing.filter(({ name }) => name.startsWith("mosquitto"));
  const brokers = storing.filter((each) => each !== mosquittos[0] && !/page_size/.test(each.name));
  const table = markdown(
    ["Acknowledged messages a second", ...LOAD_NAMES, "Kept after `kill -9`", "A power cut loses"],
    brokers.map(({ name, rates, kept, acknowledged, loses }, place) => [
      name,
      ...rates.map((rate, i) =>
        rounded(rate) + (place === 0 ? "" : ` (${figure(storing[0].rates[i] / rate)})`)
      ),
      `${kept} of ${acknowledged}`,
      loses,
    ]),
  );
  const day = (what: string, show: (value: number) => string) =>
    [row(what).ours, ...[WITH_CHANNEL, ...DAY_PEERS].map((peer) => row(what, peer).theirs)].map(
      show,
    );
  const dayTable = markdown(
    ["An ordinary day", "saguin, ordinary topics", "saguin, channel", ...DAY_PEERS],
    [["Processor µs a message", ...day(DAY, rounded)], ["GB written", ...day(DAY_WRITES, figure)]],
  );
  const { ours, theirs } = row(IDLE_MEMORY);
  const [idle, mosquitto, house] = [ours, theirs, row(HOUSE_MEMORY).ours].map(whole);
  return `${table}

The brokers that lose nothing flush before they answer, and the other peers have their default storage. The last column follows each broker's documentation.
In brackets stands the first row's rate divided by that one. saguin stores every message in an \`append\` channel, and no subscriber is connected.

On an ordinary day, 200 devices together send 50 messages a second to one durable subscriber, which acknowledges at once. On ordinary topics,
saguin [awaits that instead of storing the message](rfcs/manual/sd-card.md#qos-1-messages-on-ordinary-topics). A channel stores them all.

${dayTable}

saguin takes ${idle} MiB of memory when idle, and mosquitto ${mosquitto}. A site with 20 tables and their rollups takes ${house} MiB.`;
}
