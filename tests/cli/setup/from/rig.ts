/** A disk with backups and an empty machine, for the broker's steps of `saguin-setup --from`. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { dirname } from "node:path/posix";
import { DatabaseSync } from "node:sqlite";
import { inspectFromStep, restoreFromStep } from "../../../../src/cli/setup/from/steps.ts";
import { backupName } from "../../../../src/storage/backup/names.ts";
import { filesFolderOf, writeSiteFiles } from "../../../../src/storage/backup/site_files.ts";
import { temporaryPlace } from "../../../support/broker_process.ts";
import { DAY, InProcessServer } from "../../../support/server.ts";

export const MAIN = "/etc/saguin/saguin.yaml";
export const SITE = `broker:
  mqtt: {password_file: users.passwd}
  storage: {providers: {disk: {file_path: /var/lib/saguin/saguin.db, backup_dir: /mnt/old}}}
`;

/** Root can show that the files get the user of the new machine. */
export const [UID, GID] = Deno.uid() === 0 ? [4711, 4712] : [Deno.uid(), Deno.gid()];

let oneMessage: Uint8Array | undefined;

export function sql(path: string, statement: string) {
  using database = new DatabaseSync(path);
  return database.prepare(statement).all().map((row) => Object.values(row)[0]);
}

/** Lists everything below a folder. The times show even a file that was made and removed. */
function stateOf(path: string): string[] {
  const { isFile, isDirectory, mtime, mode, uid } = Deno.lstatSync(path);
  const sum = isFile && createHash("sha256").update(Deno.readFileSync(path)).digest("hex");
  const below = isDirectory ? [...Deno.readDirSync(path)].map(({ name }) => `${path}/${name}`) : [];
  return [`${path} ${Number(mtime)} ${mode} ${uid} ${sum}`, ...below.sort().flatMap(stateOf)];
}

export class ComingBack implements Disposable {
  readonly root = Deno.realPathSync(temporaryPlace().directory);
  readonly disk = `${this.root}/my disk`;
  readonly etc = `${this.root}/etc`;
  readonly data = `${this.root}/data`;

  static async open(): Promise<ComingBack> {
    if (oneMessage === undefined) {
      await using server = await InProcessServer.start({ channels: "log: {type: append}" });
      await server.publish(["log/a", "kept"]);
      await server.stop();
      oneMessage = Deno.readFileSync(server.place.database);
    }
    const rig = new ComingBack();
    Deno.mkdirSync(rig.disk);
    return rig;
  }

  /** Without `content`, it writes the database of a stopped broker. */
  write(name: string, content: string | Uint8Array = oneMessage!): string {
    const path = `${this.disk}/${name}`;
    Deno.mkdirSync(dirname(path), { recursive: true });
    Deno.writeFileSync(
      path,
      typeof content === "string" ? new TextEncoder().encode(content) : content,
      { mode: 0o600 },
    );
    return path;
  }

  /** Its database and its password file are both marked `FOLDER NUMBER`. */
  backup(
    folder: string,
    number: number,
    { provider = "disk", database = 1, day = number, files = {} as object | false } = {},
  ): string {
    const path = this.write(
      `${folder}/${backupName(provider, number, Date.parse("2026-12-31") + day * DAY)}`,
    );
    const mark = `${folder} ${number}`;
    sql(path, `UPDATE meta SET created_at = ${database}, created_by = '${mark}'`);
    sql(path, "PRAGMA journal_mode=DELETE");
    if (files === false) return path;
    const all = Object.entries({ [MAIN]: SITE, "/etc/saguin/users.passwd": mark, ...files });
    writeSiteFiles(
      filesFolderOf(path),
      all.map(([path, text]) => ({
        role: path === MAIN ? "configuration" : "include",
        path,
        bytes: new TextEncoder().encode(text),
      })),
    );
    return path;
  }

  /** Returns what the steps print, and demands that the disk stays as it is. */
  async restore(path = this.disk): Promise<string> {
    const before = stateOf(this.disk);
    let said = "";
    const on = { stdout: (text: string) => void (said += text) };
    await inspectFromStep([path, this.etc, this.data], on);
    for (const folder of [this.etc, this.data]) Deno.mkdirSync(folder, { recursive: true });
    Deno.removeSync(this.etc, { recursive: true });
    Deno.mkdirSync(this.etc);
    const [, origin] = /^origin (.*)/m.exec(said)!;
    await restoreFromStep([origin, this.etc, this.data, `${UID}`, `${GID}`, "/mnt/new", "yes"], on);
    assert.deepEqual(stateOf(this.disk), before);
    return said;
  }

  /** Returns the refusal of the first step, and demands that nothing has changed. */
  async refusal(path = this.disk): Promise<string> {
    const before = stateOf(this.root).slice(1);
    const message = await inspectFromStep([path, this.etc, this.data], { stdout() {} })
      .then(() => assert.fail("the source was accepted"), (error) => error.message);
    assert.deepEqual(stateOf(this.root).slice(1), before);
    return message;
  }

  read(name: string): string {
    return Deno.readTextFileSync(`${this.etc}/${name}`);
  }

  markOf(name = "saguin.db") {
    return sql(`${this.data}/${name}`, "SELECT created_by FROM meta")[0];
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.root, { recursive: true });
  }
}

export function namesIn(folder: string): string[] {
  return [...Deno.readDirSync(folder)].map(({ name }) => name).sort();
}

export function accessOf(path: string) {
  const { uid, gid, mode } = Deno.lstatSync(path);
  return [uid, gid, mode! & 0o777];
}
