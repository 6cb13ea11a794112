/** Imitated power cuts on a busy site. `make power-cuts` plays the same on a real file system. */
import { assertKept, busyUntilCut, PROMISED_STATE, type Reached } from "./busy_site.ts";
import { CardSite } from "./site.ts";

const TICK_MS = 5;

/** Lets the broker's clock run at about the real pace. */
function running({ server, amqpPort }: CardSite): Reached & Disposable {
  const ticks = setInterval(() => server.time.passAtOnce(TICK_MS), TICK_MS);
  return {
    port: server.port,
    amqpPort,
    sql: (statement) => server.sql(statement),
    [Symbol.dispose]: () => clearInterval(ticks),
  };
}

for (const last of PROMISED_STATE) {
  Deno.test(`X37 a busy site loses nothing in a power cut right after ${last}`, async () => {
    await using site = await CardSite.start();
    using broker = running(site);
    let files;
    const promised = await busyUntilCut(broker, last, () => files = new Map(site.card.kept));
    await using after = await CardSite.start({}, files);
    await after.server.time.leap(60_000);
    using later = running(after);
    await assertKept(later, promised);
  });
}
