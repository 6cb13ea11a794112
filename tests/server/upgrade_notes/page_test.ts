/** The notes on the page and its operators, and the lines that give the rights back. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { cheapHash } from "../../auth/cheap_hash.ts";
import { command } from "../../cli/checked.ts";
import { BrokerProcess } from "../../support/broker_process.ts";
import { basic } from "../../support/http.ts";
import { freePort } from "../../support/ports.ts";
import { linkExecutable, typed } from "../../support/shell_broker.ts";
import { checkedNotes, earlierPlace } from "./site.ts";

class Site implements Disposable {
  readonly place = earlierPlace();
  readonly file = `${this.place.directory}/saguin.yaml`;
  readonly #page = freePort();

  write(name: string, text: string): void {
    Deno.writeTextFileSync(`${this.place.directory}/${name}`, text, { mode: 0o600 });
  }

  logins(name: string, ...lines: string[]): void {
    const withHash = (line: string) => line.replace(/^\w+/, (user) => `${user}:${cheapHash("pw")}`);
    this.write(name, lines.map((line) => `${withHash(line)}\n`).join(""));
  }

  /** Without `operations`, the file names no page. With an id it was complete for 0.9.0. */
  configure({ broker = "", mqtt = "", operations = undefined as string | undefined }): void {
    const at = (port: number) => `listen: {tcp: {address: "127.0.0.1:${port}"}}`;
    this.write(
      "saguin.yaml",
      `broker:
  ${broker}
  mqtt: {${at(this.place.port)}, ${mqtt}}
  ${operations === undefined ? "" : `operations: {${at(this.#page)}, ${operations}}`}
  storage:
    default: disk
    default_retention_period: none
    default_retention_bytes: none
    providers: {disk: {type: sqlite, file_path: ${this.place.database}}}
`,
    );
  }

  async notes(about: RegExp) {
    const { notes, code, stderr } = await checkedNotes(this.file);
    assert.equal(code, 0, stderr);
    return notes.filter(({ loss }) => about.test(loss));
  }

  async run(lines: string): Promise<void> {
    const cwd = this.place.directory;
    const env = { LINES_TO_RUN: lines, PATH: `${cwd}:${Deno.env.get("PATH")}` };
    linkExecutable(cwd);
    const ran = await typed('sh -ec "$LINES_TO_RUN"', { cwd, env }, "pw\npw\n");
    assert.equal(ran.code, 0, ran.output);
  }

  start(): Promise<BrokerProcess> {
    return BrokerProcess.start(() => Deno.readTextFileSync(this.file), this.place);
  }

  async status(user: string, method: string, path: string): Promise<number> {
    const answer = await fetch(`http://127.0.0.1:${this.#page}${path}`, {
      method,
      headers: { ...basic(user, "pw"), "content-type": "application/json" },
      body: method === "POST" ? "{}" : undefined,
    });
    await answer.body?.cancel();
    return answer.status;
  }

  /** A broker that was started has removed the folder. */
  [Symbol.dispose](): void {
    const { directory } = this.place;
    if (existsSync(directory)) Deno.removeSync(directory, { recursive: true });
  }
}

const OPERATORS = /^The operator/;
const DELETION = "/v1/operations/data?topic=none";

Deno.test("operators who lose changes are named, and the printed lines give just those back", async () => {
  using site = new Site();
  site.logins("operators", "ada", "shift:/v1,/v1/actions", "admin:everything", "scraper:/metrics");
  site.configure({ operations: "password_file: operators" });
  assert.deepEqual(await site.notes(OPERATORS), [], "without actions, nobody changed anything");

  site.configure({ operations: "password_file: operators, actions: true" });
  const notes = await site.notes(OPERATORS);
  assert.equal(notes.length, 2);
  assert.match(notes[0].loss, /shift .* drop-channel and delete-now/);
  assert.match(notes[1].loss, /change nothing: ada\./);
  await site.run(notes.map(({ line }) => line).join("\n"));
  assert.deepEqual(await site.notes(OPERATORS), []);
  await using _broker = await site.start();
  assert.equal(await site.status("ada", "DELETE", DELETION), 200);
  assert.equal(await site.status("ada", "POST", "/v1/actions/publish"), 403);
  assert.equal(await site.status("shift", "POST", "/v1/actions/drop-channel"), 400);
  assert.equal(await site.status("shift", "DELETE", DELETION), 403);
});

Deno.test("operators in the clients' password file are told to get a file of their own", async () => {
  using site = new Site();
  site.logins("users", "ada");
  const mqtt = "password_file: users";
  site.configure({ mqtt, operations: "password_file: users, actions: true" });
  const [{ how, line }] = await site.notes(OPERATORS);
  await site.run(line);
  const [, own] = /^make (\S+) the operators' password_file/.exec(how)!;
  site.configure({ mqtt, operations: `password_file: ${own}, actions: true` });
  assert.deepEqual(await site.notes(OPERATORS), []);
});

Deno.test("a page that closes is named, and the printed steps open it", async () => {
  using site = new Site();
  const about = /only \/health and \/metrics/;
  site.configure({ operations: "" });
  assert.deepEqual(await site.notes(about), []);

  site.logins("users", "device");
  const mqtt = "password_file: users";
  site.configure({ mqtt, operations: "" });
  const [{ how, line }] = await site.notes(about);
  await site.run(/^run (.*), and write below broker.operations in /.exec(how)![1]);
  site.configure({ mqtt, operations: line });
  assert.deepEqual(await site.notes(about), []);
  await using _broker = await site.start();
  assert.equal(await site.status("admin", "GET", "/v1/operations/sessions"), 200);
});

Deno.test("the link is named only where it was printed and no operator can do as much", async () => {
  using site = new Site();
  const about = /no longer prints the link/;
  site.logins("operators", "admin:everything");
  for (
    const unharmed of [
      { broker: "id: complete", operations: "" },
      { broker: "start_link: false", operations: "" },
      { operations: "actions: false" },
      { operations: "password_file: operators, actions: true" },
    ]
  ) {
    site.configure(unharmed);
    assert.deepEqual(await site.notes(about), [], JSON.stringify(unharmed));
  }
  site.configure({ operations: "password_file: operators" });
  assert.equal((await site.notes(about)).length, 1);
  site.configure({ operations: "" });
  const [{ line }] = await site.notes(about);
  site.configure({ broker: line, operations: "" });
  assert.deepEqual(await site.notes(about), []);
  await using broker = await site.start();
  await broker.line(/Page .*#token=/);
});

Deno.test("a page that a complete file never had is named, and the printed line removes it", async () => {
  using site = new Site();
  const about = /has had no page/;
  const whole = async () => (await command(["--check-config", site.file, "--output"])).stdout;
  site.configure({});
  assert.deepEqual(await site.notes(about), [], "a file without an id always had the page");
  site.logins("users", "device");
  const mqtt = "password_file: users";
  site.configure({ broker: "id: complete", mqtt });
  const [{ loss, line }, ...others] = await site.notes(/page|link/);
  assert.match(loss, about);
  assert.deepEqual(others, []);
  assert.match(await whole(), /:9883/);
  site.configure({ broker: `id: complete\n  ${line}`, mqtt });
  assert.deepEqual(await site.notes(about), []);
  assert.doesNotMatch(await whole(), /:9883/);
});
