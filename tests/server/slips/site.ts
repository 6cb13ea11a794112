/** A site with old data of every kind, on which an operator makes one slip at a time. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { subscribed, takenAll } from "../../support/clients.ts";
import { seeded } from "../../support/random.ts";
import {
  DAY,
  HOUR,
  InProcessServer,
  rulesOf,
  SECOND,
  type ServerOptions,
} from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { configurationWith, type Slip } from "./slips.ts";

/** Each selects one text for each stored thing. */
const STORED = [
  `SELECT channel || ' ' || "offset" || ' ' || topic FROM records`,
  `SELECT channel || ' ' || topic || ' ' || timestamp FROM latest_values
    WHERE channel IN ('state', '$saguin/retained') AND topic NOT LIKE '$SYS/alerts/%'`,
  "SELECT channel || ' ' || message_id FROM queue_items",
  // A job that has expired is not deleted, and the operator can retry it.
  "SELECT 'jobs ' || message_id FROM records WHERE channel = 'jobs__dlq'",
  `SELECT channel || ' ' || reader || ' ' || "offset" FROM positions WHERE channel = 'log'`,
  "SELECT client || ' ' || filter FROM saguin_subscriptions",
  "SELECT 'heat ' || _id || ' ' || degrees FROM heat",
  "SELECT 'power ' || _id FROM power",
  "SELECT 'hourly ' || degrees_count FROM hourly",
];

const TOPICS = 6;

const way = fc.constantFrom("reload", "restart");
const course = fc.record({
  madeBy: way,
  hours: fc.integer({ min: 1, max: 22 }),
  /** The days for which the site is switched off while the slip is in its file. */
  daysOff: fc.constantFrom(0, 0, 0, 2),
  undoneBy: way,
});

export interface SiteStorage {
  readonly options: ServerOptions;
  /** Returns the first column. */
  select(sql: string): Promise<unknown[]>;
}

class OldSite extends InProcessServer {
  select: SiteStorage["select"] = (sql) => Promise.resolve(this.sql(sql));

  /** Gives the site default limits, so that a missing key matters. */
  override configure(change: ServerOptions): void {
    super.configure(change);
    const text = Deno.readTextFileSync(this.file)
      .replace("default_retention_period: none", "default_retention_period: 7d")
      .replace("default_retention_bytes: none", "default_retention_bytes: 2KiB");
    Deno.writeTextFileSync(this.file, text);
  }

  async fill(): Promise<void> {
    await this.start();
    const session = { cleanStart: false, properties: { sessionExpiry: 300 * DAY / SECOND } };
    using away = await WireClient.connected(this.port, { clientId: "away", ...session });
    for (const filter of ["commands/#", "events/#", "$saguin/queue/jobs"]) {
      await subscribed(away, filter);
    }
    await away.disconnect();
    const payload = { degrees: 21, padding: "x".repeat(1024) };
    for (const level of "events doors work failed heat power commands settings".split(" ")) {
      const how = { retain: level === "settings" };
      await this.publish(
        ...Array.from({ length: TOPICS }, (_, n) => [`${level}/${n}`, payload, how] as const),
      );
    }
    await this.restart(2 * DAY);
    await until("the figures and the dead letters", async () => {
      await this.time.leap(10 * SECOND);
      const stored = await this.stored();
      return stored.includes(`hourly ${TOPICS}`) && !stored.some((each) => /^failed /.test(each));
    });
    await this.restart(10 * DAY);
  }

  async stored(): Promise<string[]> {
    return (await this.select(STORED.join(" UNION ALL "))).map(String);
  }

  /** Returns false if the file is refused. */
  async apply(file: ServerOptions, by: string): Promise<boolean> {
    if (by === "reload") {
      // A bridge that is replaced waits for its last answers in steps of the clock.
      const creeping = setInterval(() => this.time.passAtOnce(50), 5);
      return await this.reload(file).finally(() => clearInterval(creeping));
    }
    this.configure(file);
    return await this.restart().then(() => true, (error) => {
      if (!/configuration is invalid|it holds the figures/.test(error.message)) throw error;
      return false;
    });
  }

  /** Each step gives the sweeps a turn, and waits for a write behind theirs. */
  async run(ms: number): Promise<void> {
    for (let step = 0; step < 4; step++) {
      await this.time.leap(ms / 4);
      await this.publish(["nothing", "", { retain: true }]);
    }
  }

  async expectSettings(): Promise<void> {
    using client = await WireClient.connected(this.port, { clientId: "reader" });
    await subscribed(client, "settings/#");
    assert.ok((await takenAll(client, TOPICS)).every(({ retain }) => retain));
    await client.disconnect();
  }
}

/** Makes each slip and takes it back. The seed decides their order, and the course of each. */
export async function playSlips(
  context: Deno.TestContext,
  slips: readonly Slip[],
  storage?: () => SiteStorage,
): Promise<void> {
  const { seed } = seeded(context.name);
  const [order] = await fc.sample(fc.shuffledSubarray([...slips], { minLength: slips.length }), {
    seed,
    numRuns: 1,
  });
  const courses = await fc.sample(fc.noBias(course), { seed, numRuns: slips.length });
  // The bridges' peer hangs up, so their messages wait.
  using peer = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  void Array.fromAsync(peer, (connection) => connection.close());
  const good = configurationWith(peer.addr.port);
  while (order.length > 0) {
    const { options, select } = storage?.() ?? {};
    await using site = new OldSite({
      limits: "max_session_expiry: 300d",
      ...good,
      ...options,
    });
    site.select = select ?? site.select;
    await site.fill();
    const before = await site.stored();
    const play = async ({ from, to, isRefused }: Slip, { madeBy, hours, daysOff, undoneBy }) => {
      const [key, text] = Object.entries(good).find(([, text]) => text.replace(from, to) !== text)!;
      assert.equal(await site.apply({ [key]: text.replace(from, to) }, madeBy), !isRefused);
      if (!isRefused) {
        await site.run(hours * HOUR);
        if (daysOff > 0) await site.restart(daysOff * DAY);
      }
      assert.ok(await site.apply(good, isRefused ? madeBy : undoneBy));
      // A reload removes no channel and no table.
      if (site.log.lines.splice(0).some(({ msg }) => /waits for a restart/.test(msg))) {
        await site.restart();
      }
      await site.run(HOUR);
      assert.deepEqual([...new Set(before).difference(new Set(await site.stored()))], []);
      await site.expectSettings();
    };
    // After a loss, or once the jobs have expired, the remaining slips get a new site.
    for (let isWhole = true; isWhole && order.length > 0;) {
      const [slip, how] = [order.pop()!, courses.pop()!];
      const name = `${slip.name} ${JSON.stringify(how)}`;
      isWhole = await rulesOf(context)(name, () => play(slip, how)) &&
        (await site.select("SELECT 1 FROM queue_items")).length > 0;
    }
  }
}
