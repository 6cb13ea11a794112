/**
 * What the page's routes take on a large broker, and what an open page costs publishers.
 *
 *     deno run -A bench/page.ts [--smoke]
 */
import { Plant } from "../tests/operations/plant.ts";
import { left, subscribed } from "../tests/support/clients.ts";
import { sleep, until } from "../tests/support/wait.ts";
import { restAfter } from "../page/figures.ts";
import { cost } from "./growth/scene.ts";
import { median, table, whole } from "./support/measure.ts";
import { fill, forEach, kept } from "./support/traffic.ts";

const SMOKE = Deno.args.includes("--smoke");
const [CHANNELS, SESSIONS, TOPICS] = SMOKE ? [20, 50, 1_000] : [1_000, 10_000, 100_000];
const ROUNDS = SMOKE ? 1 : 5;

const ROUTES = [
  "overview/status",
  "overview/history",
  "overview/channels?filter=press-777",
  "overview/channels?sort=-records&page=9",
  "sessions/list",
  "sessions/list?sort=-behind&page=100",
  "consumers/list",
  "topics",
  "topics?below=plant",
  "topics?filter=sensor-77777",
  "topics?filter=plant/%23&sort=-at",
  "topics?filter=plant&page=1000",
];

/** What a page asks while it shows a branch of the tree. */
const WATCHED = ["me", "overview/status", "topics", "topics?below=plant"];

function publishToAll({ port }: Plant): Promise<void> {
  return fill(port, 0, TOPICS, (i) => `plant/${Math.floor(i * CHANNELS / TOPICS)}/sensor-${i}`);
}

async function large(actions: boolean): Promise<Plant> {
  const channels = Array.from(
    { length: CHANNELS },
    (_, i) => `press-${i}: {type: append, filter: plant/${i}/#}`,
  );
  return await Plant.open({ actions, channels: channels.join("\n"), logLevel: "warn" });
}

async function watch(plant: Plant, route: string, open: () => boolean, due: Map<string, number>) {
  for (; open(); await sleep(50)) {
    due.set(route, (due.get(route) ?? 0) - 50);
    if (due.get(route)! <= 0) {
      due.set(route, Math.max(2_000, restAfter((await plant.read(route)).took_ms)));
    }
  }
}

await using plain = await large(false);
await using acting = await large(true);
await Promise.all([plain, acting].map(async (plant) => {
  await forEach(0, SESSIONS, async (i) => {
    const client = await kept(plant.port, `van-${i}`);
    await subscribed(client, `plant/${i % CHANNELS}/command`);
    await left(client);
  });
  await publishToAll(plant);
}));
await until(
  "stored values to be read",
  async () => !(await acting.read("topics")).loading,
  120_000,
  500,
);

const times = ROUTES.map((): number[] => []);
const spent = ROUTES.map((): number[] => []);
for (let round = 0; round < ROUNDS; round++) {
  // The stats are cached for a second.
  await sleep(1_000);
  for (const [i, route] of ROUTES.entries()) {
    spent[i].push(
      1_000 * await cost(acting.broker, 1, async () => {
        const began = performance.now();
        await acting.read(route);
        times[i].push(performance.now() - began);
      }),
    );
  }
}
console.log(
  `${whole(CHANNELS)} channels, ${whole(SESSIONS)} sessions, ${
    whole(TOPICS)
  } topics, SQLite, ${ROUNDS} rounds\n`,
);
console.log(
  table(
    ["route", "median ms", "slowest ms", "processor ms"],
    ROUTES.map((
      route,
      i,
    ) => [route, ...[median(times[i]), Math.max(...times[i]), median(spent[i])].map(whole)]),
  ),
);

const cases = [
  { name: "actions off", plant: plain, routes: [] },
  { name: "actions on, no page", plant: acting, routes: [] },
  // Both brokers store as much, and the two equal rows show the noise.
  { name: "actions off, again", plant: plain, routes: [] },
  { name: "actions on, the tree open", plant: acting, routes: WATCHED },
].map((each) => ({ ...each, rates: [] as number[], costs: [] as number[] }));
// The page's time stands still between its rounds.
const due = new Map<string, number>();
for (let round = 0; round < ROUNDS; round++) {
  for (const { plant, routes, rates, costs } of cases) {
    let open = true;
    const watching = routes.map((route) => watch(plant, route, () => open, due));
    const began = performance.now();
    costs.push(1e6 * await cost(plant.broker, TOPICS, () => publishToAll(plant)));
    rates.push(1_000 * TOPICS / (performance.now() - began));
    open = false;
    await Promise.all(watching);
  }
}
const mean = (values: number[]) => values.reduce((sum, each) => sum + each) / values.length;
console.log(
  "\n" +
    table(
      [
        "QoS 1 to every topic in turn",
        "a second",
        "processor us, mean",
        "least",
        "most",
        "resident MiB",
      ],
      cases.map((
        { name, plant, rates, costs },
      ) => [
        name,
        whole(mean(rates)),
        ...[mean(costs), Math.min(...costs), Math.max(...costs)].map((us) => us.toFixed(1)),
        whole(plant.broker.residentBytes() / 2 ** 20),
      ]),
    ),
);
