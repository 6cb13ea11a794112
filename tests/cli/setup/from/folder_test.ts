/** `saguin-setup --from` with the folder of a stopped broker. */
import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { TEMPLATE } from "../../../../src/cli/init_template.ts";
import { ProviderLock } from "../../../../src/storage/opening/lock.ts";
import { cheapHash } from "../../../auth/cheap_hash.ts";
import { Certified } from "../../../support/certificates.ts";
import { InProcessServer } from "../../../support/server.ts";
import { accessOf, ComingBack, GID, namesIn, sql, UID } from "./rig.ts";

const DATABASE = "saguin-data/saguin.db";

async function initFolder(text = TEMPLATE): Promise<ComingBack> {
  const it = await ComingBack.open();
  it.write("saguin.yaml", text);
  it.write("users.passwd", `device:${cheapHash("secret")}\n`);
  it.write("operators.passwd", `admin:${cheapHash("secret")}:everything\n`);
  it.write(DATABASE);
  return it;
}

Deno.test("a killed broker's folder keeps its last commits and every comment, and gains no defaults", async () => {
  const text = TEMPLATE.replace(/^defaults:.*\n/m, "");
  using it = await initFolder(text);
  await using server = await InProcessServer.start({ channels: "log: {type: append}" });
  await server.publish(["log/a", "only in the log"]);
  for (const side of ["", "-wal", "-shm", ".lock"]) {
    it.write(DATABASE + side, Deno.readFileSync(server.place.database + side));
  }
  it.write("saguin-edits.yaml", "ingest: {routes: [{filter: a/b, table: saved}]}\n");
  assert.match(await it.restore(), /backup_dir \nneeds_site no\nports 1883 9883\ntls no/);
  assert.deepEqual(sql(`${it.data}/saguin.db`, "SELECT CAST(payload AS TEXT) FROM records"), [
    "only in the log",
  ]);
  assert.deepEqual(accessOf(`${it.data}/saguin-edits.yaml`), [UID, GID, 0o640]);
  assert.equal(
    it.read("saguin.yaml"),
    text.replace(
      /saguin-edits.yaml.*/,
      `${it.data}/$&
  storage:
    providers:
      disk:
        file_path: ${it.data}/saguin.db
        page_size: 512
        backup_dir: /mnt/new
        backup_keep: 2
        backup_files: true
        backup_may_fail: true`,
    ).replace("keeps its data in saguin-data/", `keeps its data in ${it.data}/`),
  );
});

Deno.test("includes, an ACL, private certificates and snapshots move with the folder", async () => {
  using it = await initFolder();
  it.write(
    "saguin.yaml",
    `broker:
  mqtt:
    password_file: users.passwd
    acl_file: '${it.disk}/acl.yaml'
    listen: {tcp: {tls: {cert_file: tls/cert.pem, key_file: tls/key.pem}}}
  storage:
    providers:
      - !include parts/disk.yaml
      - store: {type: memory}
channels:
  - !include ${it.disk}/parts/channels.yaml
`,
  );
  it.write("parts/disk.yaml", `disk:\n  file_path: ../${DATABASE} # mine\n  backup_dir: backups\n`);
  it.write("parts/channels.yaml", "log: {type: append, storage: store}\n");
  it.write("acl.yaml", "roles: {all: [{topic: '#', allow: [read]}]}\nusers: {device: [all]}\n");
  const { cert, key } = Certified.selfSigned({ dns: ["gateway"] });
  it.write("tls/cert.pem", cert);
  it.write("tls/key.pem", key);
  const snapshotDir = `${it.disk}/saguin-data/store-snapshots`;
  Deno.mkdirSync(snapshotDir);
  await using server = await InProcessServer.start({
    provider: "memory",
    snapshotDir,
    channels: "log: {type: append}",
  });
  await server.publish(["log/a", "in memory"]);
  assert.match(await it.refusal(), /a broker is running on .*store-snapshots/);
  await server.stop();
  await it.restore();
  assert.equal(
    it.read("parts/disk.yaml"),
    `disk:
  file_path: ${it.data}/saguin.db # mine
  backup_dir: /mnt/new
  backup_files: true
  backup_may_fail: true
`,
  );
  assert.doesNotMatch(it.read("saguin.yaml"), /my disk/);
  assert.deepEqual(accessOf(`${it.etc}/tls`), [Deno.uid(), GID, 0o750]);
  assert.deepEqual(accessOf(`${it.etc}/tls/key.pem`), [Deno.uid(), GID, 0o640]);
  assert.deepEqual(
    namesIn(`${it.data}/store-snapshots`),
    namesIn(snapshotDir).filter((name) => !name.includes(".lock")),
  );
});

Deno.test("a folder is refused while its broker runs, and if its database is damaged or gone", async () => {
  using it = await initFolder();
  const database = `${it.disk}/${DATABASE}`;
  const lock = ProviderLock.take(`${database}.lock`, "disk");
  for (const path of [it.disk, database]) assert.match(await it.refusal(path), /is running/);
  lock.release();
  Deno.truncateSync(database, 5000);
  assert.match(await it.refusal(), /cannot be used: .*--check-storage/);
  Deno.removeSync(database);
  assert.match(await it.refusal(), /saguin.db is missing/);
  Deno.removeSync(`${it.disk}/saguin-data`, { recursive: true });
  assert.match(await it.refusal(), /ran with --data.*never run/);
});

Deno.test("no link in a folder is followed, and no private file outside it is copied", async () => {
  using it = await initFolder();
  const away = `${it.root}/away`;
  for (const name of ["saguin-edits.yaml", `${DATABASE}-wal`]) it.write(name, "");
  for (
    const name of [
      "saguin.yaml",
      "users.passwd",
      "saguin-edits.yaml",
      "saguin-data",
      DATABASE,
      `${DATABASE}-wal`,
    ]
  ) {
    const path = `${it.disk}/${name}`;
    Deno.renameSync(path, away);
    Deno.symlinkSync(away, path);
    assert.match(await it.refusal(), new RegExp(`${name} is a link`));
    Deno.removeSync(path);
    Deno.renameSync(away, path);
  }
  cpSync(`${it.disk}/users.passwd`, away);
  it.write("saguin.yaml", "broker: {mqtt: {password_file: ../away}}");
  assert.match(await it.refusal(), /away is outside/);
});
