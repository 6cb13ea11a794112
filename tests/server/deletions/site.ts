/** A site with every kind of data that retention deletes, and the rules that hold on each provider. */
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import { EVERY_ROW } from "../../../src/ingest/maintenance/removal.ts";
import { DAY, HOUR, InProcessServer, MINUTE, SECOND } from "../../support/server.ts";
import { until } from "../../support/wait.ts";

const OF_CORE = ["channel:jobs__dlq", "channel:log", "channel:state", "retained"];
const OF_TABLES = ["rollup:hours", "table:t"];

export class RetentionSite extends InProcessServer {
  readonly subjects: string[];

  constructor(options = {}, readonly hasTables = options.provider !== "memory") {
    super({ alerts: "broker: true" });
    this.subjects = hasTables ? [...OF_CORE, ...OF_TABLES] : OF_CORE;
    const snapshotDir = `${this.place.directory}/snapshots`;
    Deno.mkdirSync(snapshotDir);
    this.configure({ ...this.keeping("30d"), snapshotDir, ...options });
  }

  /** Starts a site that keeps everything for 30 days, and has one entry of each kind. */
  static async withHistory(options = {}, ageMs = 10 * DAY) {
    const site = new RetentionSite(options);
    await site.start();
    await site.fill();
    await site.run(ageMs);
    return site;
  }

  keeping(period: string) {
    const key = `retention_period: ${period}`;
    const rollups = `rollups: [{table: hours, every: 1h, values: [v], ${key}}]`;
    const route = `{filter: row/+, table: t, columns: {v: REAL}, ${key}, ${rollups}}`;
    return {
      channels: `log: {type: append, ${key}}\nstate: {type: latest, ${key}}\n` +
        `jobs: {type: queue, visibility_timeout: 1s, job_expires_after: 2s, dlq_${key}}`,
      broker: `retained: {${key}}`,
      ingest: this.hasTables ? `routes: [${route}]` : undefined,
    };
  }

  async fill() {
    const topics = ["log/a", "state/a", "jobs/a", "row/a"];
    await this.publish(...topics.map((topic) => [topic, { v: 1 }]), ["set", "1", { retain: true }]);
    await this.comesToHold(this.subjects);
  }

  async run(ms: number) {
    await this.time.leap(ms);
    await this.time.pass(2 * SECOND);
  }

  async restartWith(change, downtimeMs = 0) {
    this.configure(change);
    await this.restart(downtimeMs);
  }

  /** Returns the subjects that have data. */
  async holding() {
    const has = async (subject: string) => {
      const [kind, name] = subject.split(":");
      if (kind === "retained") return await this.broker.retained.get("set") !== undefined;
      if (kind === "channel") {
        const { store } = this.broker.routes.channel(name);
        return (store.size?.() ?? store.next() - store.floor()) > 0;
      }
      const scan = { ...EVERY_ROW, table: name, time: "_id", columns: [] };
      const rows = await Array.fromAsync(this.broker.providers.get("store").ingest().scan(scan));
      return rows.flat().length > 0;
    };
    const found = await Promise.all(this.subjects.map(has));
    return this.subjects.filter((_, i) => found[i]);
  }

  comesToHold(subjects: string[]) {
    return until(`data only in [${subjects}]`, async () => {
      await this.time.leap(SECOND);
      return isDeepStrictEqual(await this.holding(), subjects);
    });
  }

  get waiting() {
    return [...this.broker.deletions.problems()].filter(({ kind }) => kind === "delayed_deletion")
      .map(({ subject }) => subject).sort();
  }

  /** All data is there, and will be deleted in so many hours. */
  async assertWaits(hours: number) {
    await this.run(0);
    assert.deepEqual([await this.holding(), this.waiting], [this.subjects, this.subjects]);
    for (const { text } of this.broker.deletions.problems()) {
      assert.match(text, new RegExp(` in ${hours} hours `));
    }
  }
}

export async function assertWaitsForADay(options) {
  await using site = await RetentionSite.withHistory(options);
  for (const apply of [(it) => site.reload(it), (it) => site.restartWith(it)]) {
    await apply(site.keeping("30m"));
    await site.run(20 * HOUR);
    await site.assertWaits(4);
    await apply(site.keeping("30d"));
    assert.deepEqual(site.waiting, []);
    await site.run(DAY);
    assert.deepEqual(await site.holding(), site.subjects);
  }

  await site.reload(site.keeping("2d"));
  await site.run(10 * HOUR);
  await site.restart(7 * DAY);
  await site.assertWaits(14);
  await site.reload(site.keeping("3d"));
  await site.assertWaits(14);
  await site.reload(site.keeping("2d"));
  await site.assertWaits(24);

  await site.run(DAY - MINUTE);
  assert.deepEqual(await site.holding(), site.subjects);
  await site.run(MINUTE);
  await site.comesToHold([]);
  await site.restart();
  assert.equal(site.broker.deletions.leftMs("channel:log"), undefined);
  assert.deepEqual(site.log.lines.filter(({ msg }) => /which deletions wait/.test(msg)), []);
}

/** A site without `delay_deletions` stores no limits. */
export async function assertJudgesByAges(options, isMistyped: boolean) {
  await using site = await RetentionSite.withHistory(
    { ...options, delayDeletions: false },
    29 * DAY,
  );
  await site.restartWith(
    { delayDeletions: undefined, ...isMistyped && site.keeping("30m") },
    7 * DAY,
  );
  if (isMistyped) return await site.assertWaits(24);
  assert.deepEqual(site.waiting, []);
  await site.comesToHold([]);
  assert.deepEqual(site.log.lines.filter(({ msg }) => /which deletions wait/.test(msg)), []);
}

/** No time passes, and `publish` fails at a refusal. `bound` is a `max_bytes` of 2 MiB. */
export async function assertEndsBeforeRefusal(options, bound: "provider" | "channel") {
  const most = "max_bytes: 2MiB";
  const log = (bytes) =>
    `log: {type: append, retention_bytes: ${bytes}, ${bound === "channel" ? most : ""}}`;
  await using site = new RetentionSite({
    ...options,
    channels: log("none"),
    limits: "max_message_size: 32KiB",
    providerKeys: `${options.providerKeys ?? ""}\n${bound === "provider" ? most : ""}`,
  }, false);
  await site.start();
  await site.reload({ channels: log("64KiB") });
  assert.deepEqual(site.waiting, []);
  const { store } = site.broker.routes.channel("log");
  const publish = () => site.publish(...Array(2).fill(["log/a", "x".repeat(16_000)]));
  while (store.next() < 80) await publish();
  await site.run(0);
  assert.deepEqual([site.waiting, store.floor()], [["channel:log"], 1]);
  while (site.waiting.length > 0) await publish();
  await until("the deletion", () => store.bytes() < 128 * 1024);
  assert.ok(site.log.lines.some(({ msg }) => msg.startsWith("storage is nearly full")));
}
