/** What the check, the start and the page say of settings that do not do what they seem to. */
import assert from "node:assert/strict";
import { ShortStart } from "../operations/short_start.ts";
import { temporaryPlace } from "../support/broker_process.ts";
import { published } from "../support/clients.ts";
import { WireClient } from "../support/wire.ts";
import { command } from "./checked.ts";

async function warnings(file: string, ...flags: string[]): Promise<string> {
  const { code, stderr } = await command(["--check-config", file, ...flags]);
  assert.equal(code, 0, stderr);
  return stderr.replaceAll(/^.* needs the folder .*\n/gm, "");
}

async function problems(start: ShortStart): Promise<string> {
  const { problems } = await (await start.ask("operations/overview/status")).json();
  return problems.map(({ text }: { text: string }) => text).join("\n");
}

/** A folder with files that have a content, and a way to check a configuration in it. */
function folderWith(...files: string[]) {
  const { directory } = temporaryPlace();
  for (const file of files) {
    Deno.mkdirSync(`${directory}/${file}`.replace(/[^/]+$/, ""), { recursive: true });
    Deno.writeTextFileSync(`${directory}/${file}`, "data");
  }
  return {
    directory,
    async check(text: string, ...flags: string[]): Promise<string> {
      Deno.writeTextFileSync(`${directory}/saguin.yaml`, text);
      return (await warnings(`${directory}/saguin.yaml`, ...flags)).replaceAll(`${directory}/`, "");
    },
    [Symbol.dispose]: () => Deno.removeSync(directory, { recursive: true }),
  };
}

const providers = (text: string, keys = "") => `broker: {storage: {${keys}providers: {${text}}}}`;

Deno.test("the check names the data that an empty provider leaves behind", async () => {
  const cases = [
    ["saguin-data/saguin.db", providers("shared: {file_path: shared.db}")],
    ["saguin-data/saguin.db", providers("renamed: {}")],
    ["saguin-data/first.db", "broker: {id: a}"],
    ["saguin-data/saguin.db", providers("disk: {type: memory}")],
    ["saguin-data/saguin.db", providers("disk: {snapshot_dir: none}")],
    ["saguin-data/saguin-snapshots/saguin.sessions", "broker: {id: a}"],
    ["var/saguin.db", providers("disk: {file_path: var/other.db}")],
    ["old.db", providers("a: {file_path: old.db}, b: {}", "default: b, ")],
    ["old/saguin.sessions", providers("a: {snapshot_dir: old}, disk: {}")],
    ["old.db", providers("a: {file_path: old.db}"), "--data", "/nowhere"],
    ["saguin-data/saguin.db", "broker: {id: a}", "--data", "/nowhere"],
  ];
  for (const [file, text, ...flags] of cases) {
    using folder = folderWith(file);
    const unused = file.replace("/saguin.sessions", "");
    const said = await folder.check(text, ...flags);
    assert.ok(said.includes(`starts empty, while the data in ${unused} lies unused`), text + said);
  }
});

Deno.test("other files, a link to the database and a provider without snapshots are no finding", async () => {
  using folder = folderWith("var/another-program.db", "saguin-data/notes.txt", "old.db");
  assert.equal(await folder.check(providers("disk: {file_path: var/new.db}")), "");
  Deno.symlinkSync(`${folder.directory}/old.db`, `${folder.directory}/saguin-data/saguin.db`);
  assert.doesNotMatch(await folder.check(providers("disk: {file_path: old.db}")), /unused/);
  using moved = folderWith("saguin-data/saguin.db", "new/saguin.sessions");
  const channel = "\nchannels: {a: {type: latest, storage: ram, retention_period: none}}";
  const both = providers("disk: {snapshot_dir: new}, ram: {snapshot_dir: none}");
  assert.doesNotMatch(await moved.check(both + channel), /lies unused/);
});

Deno.test("a provider that stores nothing is warned of if it has more than a place", async () => {
  using folder = folderWith();
  const spare = (keys: string) => folder.check(providers(`a: {}, b: {${keys}}`, "default: a, "));
  assert.equal(await spare(""), "");
  assert.equal(await spare("type: sqlite, file_path: b.db"), "");
  assert.equal(await spare("acknowledge: synced, read_connections: 2"), "");
  assert.equal(
    await spare("url: 'postgresql://a@127.0.0.1/a', acknowledge: synced, lease: 5s"),
    "",
  );
  assert.match(await spare("url: 'postgresql://a@127.0.0.1/a', lease: 9s"), /nothing.*\(lease\)/);
  for (
    const key of ["acknowledge: committed", "backup_dir: b", "max_bytes: 1GiB", "page_size: 4096"]
  ) {
    assert.match(await spare(key), new RegExp(`b stores nothing.*\\(${key.split(":")[0]}\\).* a,`));
  }
});

Deno.test("the start and the page warn too, until the new provider has data", async () => {
  await using start = await ShortStart.open();
  const { broker } = start;
  const retain = async () => {
    using client = await WireClient.connected(start.port);
    await published(client, "a", "1", { retain: true });
  };
  await retain();
  const text = Deno.readTextFileSync(broker.configurationPath)
    .replace("providers: {", "default: new, $&new: {}, ")
    .replace("type: sqlite", "acknowledge: committed");
  broker.configure(() => text);
  const empty = new RegExp(`provider new starts empty, while the data in ${broker.database} lies`);
  assert.match(await warnings(broker.configurationPath), empty);
  await start.restart();
  await broker.line(/WARN.*a provider starts empty while stored data lies unused.*broker\.db/);
  await broker.line(/WARN.*a provider has settings but stores nothing.*acknowledge/);
  // By now the new file exists, and has the history of the page.
  await start.restart();
  assert.match(await problems(start), empty);
  assert.match(await problems(start), /provider disk stores nothing/);
  await retain();
  assert.doesNotMatch(await warnings(broker.configurationPath), /starts empty/);
});
