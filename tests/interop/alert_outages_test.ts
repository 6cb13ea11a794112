/** Alerts over long times and through a full disk, on clocks that libfaketime sets or speeds up. */
import assert from "node:assert/strict";
import { Receiver } from "../bridge/receiver.ts";
import { AlertSite, FAKETIME } from "../alerts/site.ts";
import { freePort } from "../support/ports.ts";
import { executable } from "../support/broker_process.ts";
import { SmallDisk } from "../support/small_disk.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const LEAK = { table: "zigbee", value: "water_leak", equals: true };

Deno.test("old resolved states go without a message, and firing ones outlive retention", async () => {
  using phone = new Receiver();
  await using site = await AlertSite.start(
    { rules: { leak: LEAK } },
    {
      clock: true,
      edit: (document) => document.bridges = { phone: phone.webhook(["$SYS/alerts/#"]) },
    },
  );
  await site.publish(
    ...["a", "b"].map((name) => [`zigbee/${name}`, { water_leak: true }] as const),
  );
  await site.publish(["zigbee/b", { water_leak: false }]);
  await until("three changes", () => phone.accepted.length >= 3);
  const firing = { "leak/zigbee/a": "firing" };
  assert.deepEqual(await site.retained(), { ...firing, "leak/zigbee/b": "resolved" });
  for (const [days, retention_period] of [[2, "none"], [9, "3d"]]) {
    await site.broker.stop();
    Deno.writeTextFileSync(`${site.broker.directory}/clock`, `+${days}d\n`);
    site.document.broker.retained = { retention_period };
    await site.restart("kill");
    assert.deepEqual(await site.retained(), firing);
  }
  await site.publish(["zigbee/c", { water_leak: true }]);
  await until("the next change", () => phone.accepted.at(-1)!.topic.endsWith("/c"));
  assert.equal(new Set(phone.accepted.map(({ id }) => id)).size, 4);
});

Deno.test("the broker's own problems fire after a minute, survive a kill, and are resolved", async () => {
  await using disk = await SmallDisk.mount("64m");
  const fast = ["env", `LD_PRELOAD=${FAKETIME}`, "FAKETIME=+0 x15", executable()];
  await using site = await AlertSite.start(
    { broker: true },
    {
      command: [...disk.command().slice(0, -1), ...fast],
      edit(document) {
        // Only this level logs each of the failed backups that the test waits for.
        document.broker.log_level = "debug";
        const { providers } = document.broker.storage;
        providers.small = { type: "sqlite", file_path: `${disk.path}/small.db` };
        Object.assign(providers.store, { backup_dir: disk.path, backup_interval: "5s" });
        document.channels = { log: { type: "append", storage: "small" } };
        const topics = [{ direction: "out", filter: "log/#", topic: "log/$#" }];
        document.bridges = {
          up: { peer: `tcp://127.0.0.1:${freePort()}`, client_id: "up", topics },
        };
      },
    },
  );
  disk.fill();
  const changes = async (count: number) =>
    (await until(
      "the changes",
      async () => {
        // The listener's deadlines run fast too, so a busy machine loses a request now and then.
        const told = await site.told().catch((error) => {
          if (error instanceof TypeError) return [];
          throw error;
        });
        return told.length >= count && told;
      },
      120_000,
      200,
    )).map(({ on, state }) => `${on} ${state}`).sort();
  const subjects = ["backup/store", "bridge/up", "disk/small"].map((each) => `broker/${each}`);
  assert.deepEqual(await changes(3), subjects.map((each) => `${each} firing`));
  for (const { received_at, doc } of (await site.get("ingest/told")).rows) {
    assert.ok(+new Date(received_at) - Date.parse(doc.since) >= 59_000, doc.text);
  }
  const failures = () => site.broker.lines.filter((line) => line.includes("backup failed")).length;
  await site.restart("kill");
  const before = failures();
  await until("more failed backups", () => failures() > before + 1);
  assert.equal((await changes(3)).length, 3);

  disk.empty();
  delete site.document.bridges;
  await site.reload();
  assert.deepEqual(
    await changes(6),
    subjects.flatMap((each) => [`${each} firing`, `${each} resolved`]),
  );
});

Deno.test("through a short time with a full disk, changes are kept and silence is not counted", async () => {
  await using disk = await SmallDisk.mount("12m");
  await using site = await AlertSite.start(
    { rules: { leak: LEAK } },
    { database: `${disk.path}/broker.db`, command: disk.command() },
  );
  await site.publish(["zigbee/quiet", {}]);
  disk.fill();
  const waits = () => site.broker.lines.filter((line) => line.includes("alerts wait for")).length;
  let flips = 0;
  await until("alerts to wait", async () => {
    await site.offer(["zigbee/sink", { water_leak: flips++ % 2 === 0, more: "x".repeat(9_000) }]);
    return waits() > 0;
  });
  site.document.alerts.rules.silent = { table: "zigbee", topic: "zigbee/quiet", silent_for: "3s" };
  await site.reload();
  const from = Date.now();
  await until(
    "the period to pass",
    async () => {
      await site.offer(["zigbee/filler", { more: "x".repeat(200_000) }]);
      return Date.now() - from > 4_500;
    },
    60_000,
    100,
  );
  assert.match((await site.request("/metrics")).body, /^saguin_alerts_firing\{rule="silent"\} 0$/m);
  disk.empty();
  await site.expect(
    ...Array.from(
      { length: flips },
      (_, i) => `leak/zigbee/sink ${i % 2 === 0 ? "firing true" : "resolved false"}`,
    ),
    "silent/zigbee/quiet firing null",
  );
});

Deno.test("on a full disk a dead sensor is told, unless devices are shut out", async () => {
  using phone = new Receiver();
  await using disk = await SmallDisk.mount("12m");
  const fast = ["env", `LD_PRELOAD=${FAKETIME}`, "FAKETIME=+0 x10", executable()];
  const rules = {
    silent: { table: "zigbee", topic: "zigbee/quiet", silent_for: "10s" },
    // This rule measures the broker's time.
    leak: { ...LEAK, for: "20s" },
  };
  await using site = await AlertSite.start(
    { rules },
    {
      database: `${disk.path}/broker.db`,
      command: [...disk.command().slice(0, -1), ...fast],
      edit: (document) =>
        document.bridges = { phone: phone.webhook(["$SYS/alerts/silent/#", "$SYS/alerts/leak/#"]) },
    },
  );
  const filler = ["zigbee/filler", { more: "x".repeat(200_000) }] as const;
  const told = (count: number) =>
    until(
      "the alerts",
      async () => {
        await site.offer(filler);
        const all = new Set(phone.accepted.map(({ payload }) => payload));
        return all.size >= count && [...all].map((each) => JSON.parse(each).text.split(":")[0]);
      },
      60_000,
      100,
    );
  disk.fill();
  await until("no room for the smallest row", async () => {
    await site.offer(["zigbee/filler", { more: "x".repeat(9_000) }]);
    return (await site.offer(["zigbee/filler", {}]))[0] === 0x97;
  });
  await site.offer(["zigbee/quiet", {}]);
  assert.deepEqual(await told(1), ["Alert silent"]);

  using old = await WireClient.connected(site.broker.port, { level: 4 });
  await old.publish({ topic: filler[0], payload: JSON.stringify(filler[1]), qos: 1 });
  await old.expectClose();
  await site.offer(["zigbee/quiet", {}], ["zigbee/sink", { water_leak: true }]);
  assert.deepEqual(await told(3), ["Alert silent", "Resolved silent", "Alert leak"]);
});

Deno.test("K3 after a kill, periods go on from the last checkpoint", async () => {
  const rules = {
    leak: { ...LEAK, for: "1d" },
    silent: { table: "zigbee", silent_for: "1d" },
    // This rule measures the broker's time. Its first repeat comes after the checkpoint.
    timer: { ...LEAK, repeat_interval: "11m" },
  };
  const command = ["env", executable()];
  await using site = await AlertSite.start({ rules }, { command });
  await site.publish(["zigbee/sink", { water_leak: true }]);
  await site.expect("timer/zigbee/sink firing true");
  command.splice(1, 0, `LD_PRELOAD=${FAKETIME}`, "FAKETIME=+0 x50");
  await site.restart("stop");
  await until(
    "the repeat",
    () => site.told().then(({ length }) => length > 1, () => false),
    120_000,
    500,
  );
  command.splice(1, 2);
  // A busy machine stalls the fast broker, and a stall is no silence.
  rules.silent.silent_for = "2m";
  rules.leak.for = "10m";
  await site.restart("kill");
  await site.expect(
    "timer/zigbee/sink firing true",
    "leak/zigbee/sink firing true",
    "silent/zigbee/sink firing null",
  );
});
