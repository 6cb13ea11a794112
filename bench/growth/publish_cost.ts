/**
 * What a publish costs in this clone and in another release, which take turns:
 *
 *     deno run -A bench/growth/publish_cost.ts EXECUTABLE
 *
 * Bytes are all that the process hands to `write`, so a page counts each time that it goes to the log.
 */
import {
  BrokerProcess,
  configurationText,
  executable,
} from "../../tests/support/broker_process.ts";
import { median, whole } from "../support/measure.ts";
import { fill } from "../support/traffic.ts";
import { cost } from "./scene.ts";

const ROUNDS = 5;
const PUBLISHES = 10_000;
const TOPICS: Record<string, (i: number) => string> = {
  "append, 10,000 topics": (i) => `log/${i % 10_000}/reading`,
  "latest, 10,000 topics": (i) => `state/${i % 10_000}/reading`,
  "latest, each a new topic": (i) => `state/${i}/new`,
};

const channels = "log: {type: append}\nstate: {type: latest}";
const start = (program: string) =>
  BrokerProcess.start(
    (place) => configurationText(place, { channels }),
    undefined,
    () => [program],
  );
const written = ({ pid }: BrokerProcess) =>
  Number(/^wchar: (\d+)/m.exec(Deno.readTextFileSync(`/proc/${pid}/io`))![1]);

await using other = await start(Deno.args[0]);
await using own = await start(executable());
console.log(
  "| A publish | Bytes before | now | Microseconds before | now |\n|---|---|---|---|---|",
);
for (const [name, topic] of Object.entries(TOPICS)) {
  const columns: number[][] = [[], [], [], []];
  for (let from = 0; from < ROUNDS * PUBLISHES; from += PUBLISHES) {
    for (const [i, broker] of [other, own].entries()) {
      const before = written(broker);
      columns[2 + i].push(
        1e6 * await cost(broker, PUBLISHES, () => fill(broker.port, from, from + PUBLISHES, topic)),
      );
      columns[i].push((written(broker) - before) / PUBLISHES);
    }
  }
  console.log(`| ${name} | ${columns.map(median).map(whole).join(" | ")} |`);
}
