import assert from "node:assert/strict";
import { basename } from "node:path";
import { readSiteFiles } from "../../../src/storage/backup/site_files.ts";
import { cheapHash } from "../../auth/cheap_hash.ts";
import { Certified } from "../../support/certificates.ts";
import { freePort } from "../../support/ports.ts";
import { MINUTE, rulesOf } from "../../support/server.ts";
import { BackedUpSite } from "./site.ts";

Deno.test("backup_files", async (context) => {
  const rule = rulesOf(context);
  await using site = new BackedUpSite({ providerKeys: "backup_files: true" });
  const pathOf = (name) => `${site.place.directory}/${name}`;
  const write = (name, text) => Deno.writeTextFileSync(pathOf(name), text, { mode: 0o600 });
  const newest = () => `${site.folder}/${site.backups().at(-1)}`;
  const nextFiles = async (afterMs) => {
    await site.nextBackup(afterMs);
    return Object.fromEntries(
      readSiteFiles(newest()).map(({ path, bytes }) => [basename(path), `${Buffer.from(bytes)}`]),
    );
  };
  const authority = Certified.authority("site");
  const [pair, renewed] = [1, 2].map(() => authority.issue({ dns: ["localhost"] }));
  const secret = "a secret of more than thirty-two bytes";
  const written = {
    "channels.yaml": "log: {type: append}\n",
    users: `device:${cheapHash("first")}\n`,
    acl: "roles: {all: [{topic: '#', allow: [read]}]}\nusers: {device: [all]}\n",
    cert: pair.cert,
    key: pair.key,
    ca: authority.cert,
    token: secret,
    uplink: "password",
    definitions: '{"queues": []}',
  };
  for (const [name, text] of Object.entries(written)) write(name, text);
  site.configure({
    channels: "- !include channels.yaml",
    editsFile: pathOf("edits"),
    listen:
      `tcp: {address: 127.0.0.1:${site.port}, tls: {cert_file: cert, key_file: key, watch: true}}`,
    mqtt: "password_file: users\nacl_file: acl",
    broker: "auth: {jwt: {secret_file: token, algorithms: [HS256]}}\n" +
      `amqp: {definitions_file: definitions, listen: {tcp: {address: 127.0.0.1:${freePort()}}}}`,
    more: `bridges: {up: {peer: "tls://127.0.0.1:${freePort()}", client_id: a, user: a, ` +
      "password_file: uplink, ca_file: ca, topics: [{filter: up/#, topic: up/$#, direction: out}]}}",
  });
  for (const name of ["saguin.yaml", "operators"]) {
    written[name] = Deno.readTextFileSync(pathOf(name));
  }
  await site.start();

  await rule("a backup has what was loaded, whatever has become of the files", async () => {
    for (const name of Object.keys(written)) write(name, "[nonsense");
    assert.deepEqual(await nextFiles(), written);
    assert.equal(await site.reload({}), false);
    assert.deepEqual(await nextFiles(), written);
    for (const [name, text] of Object.entries(written)) write(name, text);
  });

  await rule("only the owner reads the files, and no database has them", () => {
    assert.equal(Deno.statSync(newest()).mode & 0o777, 0o700);
    for (const { name } of Deno.readDirSync(newest())) {
      assert.equal(Deno.statSync(`${newest()}/${name}`).mode & 0o777, 0o600);
    }
    assert.ok(!Deno.readTextFileSync(newest().replace(/files$/, "db")).includes(secret));
  });

  await rule("a save and a renewed certificate are followed, and load nothing else", async () => {
    write("users", "");
    write("cert", renewed.cert);
    write("key", renewed.key);
    await site.eventually(
      "the renewal",
      () => site.logged("a listener serves a changed certificate"),
      10_000,
    );
    const route = { filter: "a", table: "saved" };
    assert.equal(
      await site.status("POST", "/v1/operations/edits", { change: "add-route", route }),
      200,
    );
    const edits = Deno.readTextFileSync(pathOf("edits"));
    assert.deepEqual(await nextFiles(), {
      ...written,
      cert: renewed.cert,
      key: renewed.key,
      edits,
    });
    assert.deepEqual(
      readSiteFiles(newest()).slice(0, 4).map(({ role }) => role),
      ["configuration", "include", "edits", "broker.mqtt.password_file"],
    );
  });

  await rule("a reload is followed, also in what waits for a restart", async () => {
    write("users", `other:${cheapHash("second")}\n`);
    assert.ok(await site.reload({ limits: "max_connections: 77" }));
    const files = await nextFiles();
    assert.match(files.users, /^other:/);
    assert.match(files["saguin.yaml"], /max_connections: 77/);
    assert.equal(site.numbers(), "3.db 3.files 4.db 4.files");
  });

  await rule("a file that only a start would refuse stays out, and is reported", async () => {
    write("definitions", "[nonsense");
    assert.ok(await site.reload({}));
    assert.equal((await nextFiles()).definitions, written.definitions);
    assert.equal(site.logged("the files of a backup failed"), 1);
    assert.match(
      await site.eventually("the alert", () => site.alerts().backup, 10_000),
      /has the database/,
    );
    write("definitions", written.definitions);
    assert.ok(await site.reload({}));
    await site.nextBackup();
    assert.deepEqual(await site.problems("backup"), []);
  });

  await rule("a backup that was killed before its files is repeated after the start", async () => {
    Deno.renameSync(newest(), `${newest()}.partial`);
    await site.restart();
    await site.nextBackup(MINUTE);
    assert.equal(site.numbers(), "6.db 7.db 7.files");
  });
});
