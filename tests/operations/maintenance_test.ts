/** Scheduled backups and expiring certificates, as the log, the metrics and the page show them. */
import assert from "node:assert/strict";
import { certificateState } from "../../src/listeners/tls/files.ts";
import { backupName } from "../../src/storage/backup/names.ts";
import { BrokerProcess, configurationText, runToEnd } from "../support/broker_process.ts";
import { Certified } from "../support/certificates.ts";
import { Metrics } from "../support/metrics.ts";
import { freePort } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { BACKUP_CATALOGUE, CERTIFICATE_CATALOGUE } from "./catalogue.ts";

const DAY = 86_400_000;

Deno.test("a short-lived certificate counts as expiring only near its end", () => {
  const state = (life: number, left: number) =>
    certificateState({ begins: new Date(0), expires: new Date(life * DAY) }, (life - left) * DAY);
  assert.deepEqual(
    [state(90, 15), state(90, 13), state(90, -1), state(6, 2), state(6, 1)],
    ["valid", "expiring", "expired", "valid", "expiring"],
  );
});

Deno.test("a broker with backup_dir and an expired certificate", async (t) => {
  const http = freePort();
  const certify = (directory: string, days: number) => {
    const notAfter = new Date(Math.floor(Date.now() / 1_000) * 1_000 + days * DAY);
    const notBefore = new Date(notAfter.getTime() - 90 * DAY);
    const { cert, key } = Certified.selfSigned({ commonName: "here", notBefore, notAfter });
    Deno.writeTextFileSync(`${directory}/tls.pem`, cert + key);
    return notAfter.getTime() / 1_000;
  };
  // The clock was set back: the old backups are dated in the future.
  const [first, second, killed] = [1, 2, 3].map((n) => backupName("store", n, 4e12));
  await using broker = await BrokerProcess.start((place) => {
    const { directory, port } = place;
    certify(directory, -1);
    Deno.mkdirSync(`${directory}/backups`);
    for (const name of [first, second, `${killed}.partial`, "other.db"]) {
      Deno.writeTextFileSync(`${directory}/backups/${name}`, "");
    }
    const tls = `{cert_file: ${directory}/tls.pem, key_file: ${directory}/tls.pem}`;
    return configurationText(place, {
      providerKeys: `backup_dir: ${directory}/backups\nbackup_interval: 1s\nbackup_keep: 2`,
      listen: `tcp:\n- {name: plain, address: "127.0.0.1:${port}"}\n` +
        `- {name: safe, address: "127.0.0.1:0", tls: ${tls}}`,
      broker: `operations:\n  listen: {tcp: {address: "127.0.0.1:${http}"}}`,
    });
  });
  const get = async (path: string) => await (await fetch(`http://127.0.0.1:${http}${path}`)).text();
  const attention = () => get("/v1/operations/overview/status");
  const backups = `${broker.directory}/backups`;

  await t.step("the newest backups are kept, and a failure is reported", async () => {
    const [, file] = /file=(\S+)/.exec(await broker.line(/made a backup/));
    const names = [...Deno.readDirSync(backups)].map(({ name }) => name);
    assert.deepEqual(
      [first, `${killed}.partial`, "other.db"].map((name) => names.includes(name)),
      [false, false, true],
    );
    assert.match(file, /store-000003-\d{8}T\d{6}Z\.db$/);
    Deno.renameSync(backups, `${backups}-away`);
    assert.equal(names.filter((name) => /^store.*db$/.test(name)).length, 2);
    await broker.line(/level=ERROR .*a scheduled backup failed/);
    assert.match(await attention(), /The last backup of storage store failed/);
  });

  await t.step("the warning, the page and the metric follow a renewal", async () => {
    await broker.line(/level=WARN .*certificate of a listener has expired/);
    assert.match(await attention(), /certificate of \S+ expired on/);
    const expires = certify(broker.directory, 3);
    broker.signal("SIGHUP");
    await broker.line(/level=WARN .*certificate of a listener expires soon/);
    await until("the page", async () => /certificate of \S+ expires on/.test(await attention()));
    const checked = await runToEnd(["--check-config", broker.configurationPath]);
    assert.match(checked.stderr, /warning: .*tls.pem expires at/);
    const metrics = Metrics.parse(await get("/metrics"));
    for (const [name, type] of [...BACKUP_CATALOGUE, ...CERTIFICATE_CATALOGUE]) {
      assert.equal(metrics.families.get(name).type, type);
    }
    assert.equal(metrics.get("saguin_certificate_expiry_timestamp_seconds"), expires);
    assert.ok(metrics.get("saguin_backup_failures_total") >= 1);
    assert.equal((await broker.stop()).code, 0);
  });
});
