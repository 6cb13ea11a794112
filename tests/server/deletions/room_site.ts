/** A site whose data has no written period, and the rules that hold for it on each provider. */
import assert from "node:assert/strict";
import { EVERY_ROW } from "../../../src/ingest/maintenance/removal.ts";
import { usedBytes } from "../../../src/storage/contract.ts";
import { BUCKET } from "../../../src/storage/tables/figures.ts";
import { DAY, InProcessServer, SECOND } from "../../support/server.ts";

export const KIB = 1024;

export const reading = (bytes = 4 * KIB) => ({ v: 1, text: "x".repeat(bytes) });

export const TABLE = "routes: [{filter: row/+, table: t, columns: {v: REAL}, " +
  "rollups: [{table: days, every: 1d, values: [v]}]}]";

export class RoomSite extends InProcessServer {
  constructor(options = {}) {
    super({
      retention: "default_retention_bytes: 256MiB",
      limits: "max_message_size: 32KiB",
      channels: "log: {type: append}\nstate: {type: latest}",
      ingest: options.provider === "memory" ? undefined : TABLE,
      alerts: "broker: true",
      ...options,
    });
  }

  static override async start(options = {}) {
    const site = new RoomSite(options);
    await site.start();
    return site;
  }

  /** Lets time pass, and waits for what is then deleted. */
  async run(ms: number) {
    await this.time.leap(ms);
    await this.time.pass(2 * SECOND);
    await this.provider.roomKeeper?.look();
    // The first look may have begun before the time had passed.
    await this.provider.roomKeeper?.look();
  }

  get provider() {
    return this.broker.providers.get("store");
  }

  get used(): number {
    return usedBytes(this.provider.statistics());
  }

  /** Publishes in one burst, and fails at a refusal. */
  burst(level: string, count: number, bytes?: number) {
    return this.publish(
      ...Array.from({ length: count }, (_, n) => [`${level}/${n}`, reading(bytes)]),
    );
  }

  count(channel: string): number {
    const { store } = this.broker.routes.channel(channel);
    return store.size?.() ?? store.next() - store.floor();
  }

  /** Returns the ages in days of the rows. */
  async rows(table = "t", time = "_received_at"): Promise<number[]> {
    const scan = this.provider.ingest().scan({ ...EVERY_ROW, table, time, columns: [] });
    return (await Array.fromAsync(scan)).flat().map(([, at]) => Math.floor((this.now - at) / DAY));
  }

  told(): Promise<string[]> {
    return this.problems("room_needed");
  }

  assertNoErrors() {
    assert.deepEqual(this.log.lines.filter(({ level }) => /error/i.test(level)), []);
  }
}

const bounded = (options, most: string) => ({
  ...options,
  providerKeys: `${options.providerKeys ?? ""}\nmax_bytes: ${most}`,
});

/** A limit of seven days would have had room for each burst. */
export async function assertYieldsBeforeRefusal(options) {
  await using site = await RoomSite.start(bounded(options, "4MiB"));
  await site.publish(["state/door", "locked"], ["set", "1", { retain: true }]);
  await site.burst("log", 500);
  await site.run(30 * DAY);
  assert.deepEqual([site.count("log"), await site.told()], [500, []]);

  await site.burst("log", 500);
  await site.run(0);
  const { store } = site.broker.routes.channel("log");
  assert.ok(store.floor() > 200 && store.floor() <= 501, `the floor is at ${store.floor()}`);
  assert.equal(site.count("state"), 1);
  assert.ok(await site.broker.retained.get("set"));
  assert.deepEqual(await site.told(), [
    "warning: Storage store is close to its max_bytes, so the broker has begun to delete the oldest " +
    "records of channel log. No retention_period is written, so what is over 7 days old goes " +
    "whenever its room is needed. To decide yourself, make room and write a retention_period, or none",
  ]);
  site.assertNoErrors();
}

export async function assertTableYieldsAboveItsLimit(options) {
  await using site = await RoomSite.start({
    ...options,
    retention: "default_retention_bytes: 1MiB",
  });
  for (let day = 0; day < 4; day++) {
    await site.burst("row", 50);
    await site.run(10 * DAY);
  }
  assert.deepEqual([(await site.rows()).length, await site.told()], [200, []]);
  await site.burst("row", 70);
  await site.run(10 * SECOND);
  assert.deepEqual(new Set(await site.rows()), new Set([30, 20, 10, 0]));
  assert.match(
    `${await site.told()}`,
    /Table t exceeds default_retention_bytes \(1MiB\).* rows of/,
  );

  await site.burst("row", 400);
  await site.run(10 * SECOND);
  assert.deepEqual(await site.rows(), Array(470).fill(0));
  await site.run(6 * DAY);
  assert.equal((await site.rows()).length, 470, "nothing younger than seven days goes");
  assert.equal((await site.rows("days", BUCKET)).length, 5);
  site.assertNoErrors();
}
