/** Which backup `saguin-setup --from` takes, and what comes back with it. */
import assert from "node:assert/strict";
import { filesFolderOf } from "../../../../src/storage/backup/site_files.ts";
import { Certified } from "../../../support/certificates.ts";
import { accessOf, ComingBack, GID, MAIN, namesIn, SITE, sql, UID } from "./rig.ts";

Deno.test("the newest sound backup comes back, whatever the clock said, and the others are named", async () => {
  using it = await ComingBack.open();
  const first = it.backup("a/saguin", 1, { day: 20 });
  // A broker was once started on this one, so SQLite would write beside it.
  sql(it.backup("a/saguin", 2), "PRAGMA journal_mode=WAL");
  sql(it.backup("a/saguin", 3), "DELETE FROM channels WHERE name = 'log'");
  Deno.truncateSync(it.backup("a/saguin", 4), 5000);
  Deno.truncateSync(it.backup("a/saguin", 5), 0);
  Deno.symlinkSync(first, first.replace("000001", "000006"));
  Deno.copyFileSync(first, first.replace("000001", "000007") + ".partial");
  Deno.symlinkSync("a", `${it.disk}/linked`);
  for (const path of [it.disk, `${it.disk}/a/saguin`, `${it.disk}/linked/`]) {
    const said = await it.restore(path);
    assert.deepEqual(said.match(/(?<=Passed over [^:]*disk-00000)\d/g), ["6", "5", "4", "3"]);
    assert.match(said, /comes from .*disk-000002-.*, made at 2027-01-02 00:00 UTC/);
    assert.deepEqual([it.markOf(), it.read("users.passwd")], ["a/saguin 2", "a/saguin 2"]);
  }
  assert.deepEqual(accessOf(`${it.data}/saguin.db`), [UID, GID, 0o600]);
  await it.restore(first);
  assert.equal(it.markOf(), "a/saguin 1");
});

Deno.test("missing, damaged or linked files come from the nearest backup, and the data from the newest", async () => {
  using it = await ComingBack.open();
  const [whole, damaged, linked] = [1, 2, 3].map((n) => filesFolderOf(it.backup("saguin", n)));
  Deno.writeTextFileSync(`${damaged}/2-users.passwd`, "garbled");
  Deno.removeSync(linked, { recursive: true });
  Deno.symlinkSync(whole, linked);
  it.backup("saguin", 4, { files: false });
  assert.match(await it.restore(), /is no folder[^]*fails its checksum[^]*they come from .*000001/);
  assert.deepEqual([it.markOf(), it.read("users.passwd")], ["saguin 4", "saguin 1"]);
});

Deno.test("a database that began empty is listed beside the old one, and a file decides", async () => {
  using it = await ComingBack.open();
  it.backup("saguin", 1);
  const old = it.backup("saguin", 2);
  it.backup("saguin", 3, { database: 2 });
  assert.match(await it.refusal(), /several databases; name one .*\n.*000003.*\n.*000002.*KiB\)$/);
  await it.restore(old);
  assert.equal(it.markOf(), "saguin 2");
});

Deno.test("several providers are listed, and one's file brings the others or says that it cannot", async () => {
  using it = await ComingBack.open();
  const files = {
    [MAIN]:
      `broker: {storage: {providers: {disk: {backup_dir: b}, bulk: {backup_dir: b, file_path: /ssd/saguin.db}, loose: {}}}}
channels: {a: {type: append, storage: bulk}, b: {type: append, storage: loose}}`,
  };
  const named = it.backup("saguin", 1, { files });
  it.backup("saguin", 7, { files, provider: "bulk" });
  assert.match(await it.refusal(), /several databases[^]*provider bulk[^]*provider disk/);
  assert.match(await it.restore(named), /The provider loose begins empty/);
  assert.deepEqual([it.markOf(), it.markOf("2-saguin.db")], ["saguin 1", "saguin 7"]);
});

Deno.test("after a second dead card, the folder of the first is never taken silently", async () => {
  using it = await ComingBack.open();
  it.backup("saguin", 9);
  it.backup("saguin-2", 1, { day: 30 });
  assert.match(await it.refusal(`${it.disk}/saguin`), /went on in another folder.*\n.*saguin-2/);
  assert.match(await it.restore(), /Passed over .*saguin: its backups are older/);
  assert.equal(it.markOf(), "saguin-2 1");
  // The restore was only a trial, and the first machine went on.
  it.backup("saguin", 40);
  assert.match(await it.refusal(), /unclear which are the newest/);
});

Deno.test("the CA comes back with its key for root alone, and without it the old certificates stay", async () => {
  using it = await ComingBack.open();
  const ca = Certified.authority("old", "rsa");
  const backup = it.backup("saguin", 1, {
    files: {
      [MAIN]: "broker: {mqtt: {listen: {tcp: {tls: {cert_file: mqtt.pem, key_file: mqtt.key}}}}}",
      "/etc/saguin/mqtt.pem": ca.issue({ dns: ["gateway"] }).cert,
      "/etc/saguin/mqtt.key": "old key",
    },
  });
  // The CA was replaced after this backup.
  it.write("saguin/ca/ca.pem", Certified.authority("later").cert);
  it.write("saguin/ca-earlier/ca.pem", ca.cert);
  const key = it.write("saguin/ca-earlier/ca.key", ca.key);
  await it.restore();
  assert.equal(it.read("ca.key"), ca.key);
  assert.deepEqual(["ca.key", "ca.pem", "mqtt.key"].map((name) => accessOf(`${it.etc}/${name}`)), [
    [Deno.uid(), Deno.gid(), 0o600],
    [Deno.uid(), GID, 0o644],
    [Deno.uid(), GID, 0o640],
  ]);
  for (
    const mishap of [
      () => it.write("saguin/ca-earlier/ca.key", Certified.authority("other").key),
      () => Deno.removeSync(key),
      () => Deno.symlinkSync(it.write("elsewhere.key", ca.key), key),
    ]
  ) {
    mishap();
    assert.match(await it.restore(), /lack the CA's key. The old certificates stay/);
    assert.deepEqual(namesIn(it.etc), ["ca.pem", "mqtt.key", "mqtt.pem", "saguin.yaml"]);
  }
  Deno.removeSync(filesFolderOf(backup), { recursive: true });
  assert.match(
    await it.restore(),
    /the passwords are new[^]*need the new ca.pem[^]*needs_site yes/,
  );
  assert.deepEqual([it.markOf(), namesIn(it.etc)], ["saguin 1", []]);
});

Deno.test("whatever paths a backup names, its files go into the service's folders", async () => {
  using it = await ComingBack.open();
  const away = `${it.root}/away`;
  it.backup("saguin", 1, {
    files: {
      [MAIN]: `broker:
  pid_file: ${away}/pid
  mqtt: {password_file: ../..${away}/saguin.yaml, acl_file: ${away}/users.passwd}
  operations: {password_file: users.passwd, actions: true, edits_file: ${away}/edits.yaml}
  storage: {providers: {disk: {file_path: ${away}/my.db, backup_dir: ${away}, file_group: grafana}}}`,
      [`${away}/saguin.yaml`]: "passwords",
      [`${away}/users.passwd`]: "rights",
      [`${away}/edits.yaml`]: "",
      [`${away}/unnamed`]: "",
    },
  });
  assert.match(await it.restore(), /pid is now \/run\/saguin\/pid[^]*to the group grafana/);
  assert.deepEqual([it.root, it.etc, it.data].map(namesIn), [
    ["data", "etc", "my disk"],
    ["2-saguin.yaml", "2-users.passwd", "saguin.yaml", "users.passwd"],
    ["edits.yaml", "my.db"],
  ]);
  assert.equal(it.read("2-users.passwd"), "rights");
  assert.doesNotMatch(it.read("saguin.yaml"), /away/);
});

Deno.test("what cannot be carried is refused, and no older backup is taken in its place", async () => {
  using it = await ComingBack.open();
  assert.match(await it.refusal(), /neither scheduled backups nor a saguin.yaml/);
  assert.match(await it.refusal(`${it.disk}/typo`), /does not exist/);
  assert.match(await it.refusal(it.write("notes.txt", "some text")), /is no sound backup/);
  let number = 1;
  const next = (text = SITE) => it.backup("saguin", number++, { files: { [MAIN]: text } });
  next();
  for (
    const [text, refusal] of [
      [SITE + "  id: ${env:SAGUIN_SITE:-one}", /refers to the environment \(SAGUIN_SITE\)/],
      [SITE.replace("users.passwd", '"env:SAGUIN_USER"'), /the environment \(SAGUIN_USER\)/],
      [
        'broker: {storage: {providers: {disk: {}, far: {url: "postgresql://u@localhost/d"}}}}',
        /far uses PostgreSQL/,
      ],
      [SITE + "  key_of_next_year: 1", /cannot load[^]*key_of_next_year/],
    ] as const
  ) {
    next(text);
    assert.match(await it.refusal(), refusal);
  }
  Deno.writeTextFileSync(`${filesFolderOf(next())}/manifest.json`, '{"format": 2}');
  assert.match(await it.refusal(), /needs a newer saguin/);
  sql(next(), "PRAGMA user_version=9999");
  assert.match(await it.refusal(), /a newer saguin wrote/);
});

Deno.test("a second run replaces what an interrupted one has left", async () => {
  using it = await ComingBack.open();
  it.backup("saguin", 1);
  Deno.mkdirSync(it.data);
  for (const suffix of ["", "-wal", ".partial", ".partial-wal", ".partial.lock"]) {
    Deno.writeTextFileSync(`${it.data}/saguin.db${suffix}`, "half");
  }
  await it.restore();
  assert.deepEqual([namesIn(it.data), it.markOf()], [["saguin.db"], "saguin 1"]);
});
