/** Runs the steps of the job that publishes a release, with a mock of gh. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { parse } from "yaml";
import { writeChecksums } from "../../packaging/checksums.ts";
import { TARGETS } from "../../packaging/targets.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const { jobs } = parse(Deno.readTextFileSync(`${ROOT}.github/workflows/release.yml`));

const BOTH = ["compiled", "portable"];
const USUAL = [
  ...TARGETS.map(({ name }) => `saguin-1.2.3-${name}.tar.gz`),
  "saguin_1.2.3_amd64.deb",
  "saguin_1.2.3_arm64.deb",
];
const SOURCE = "saguin-1.2.3-libc-source.tar.gz";
const usual = (kind: string) => Object.fromEntries(USUAL.map((name) => [name, `${kind} ${name}`]));
const PORTABLE = {
  "saguin-1.2.3-linux-arm64-portable.tar.gz": "portable saguin-1.2.3-linux-arm64.tar.gz",
  "saguin-1.2.3-linux-x86_64-portable.tar.gz": "portable saguin-1.2.3-linux-x86_64.tar.gz",
  [SOURCE]: "source",
};

class GitHub implements Disposable {
  readonly folder = Deno.makeTempDirSync();
  readonly release = `${this.folder}/release`;

  constructor() {
    Deno.symlinkSync(`${ROOT}tests/packaging/mock_gh.sh`, `${this.folder}/gh`);
    for (const kind of BOTH) {
      const dist = `${this.folder}/${kind}/dist`;
      Deno.mkdirSync(dist, { recursive: true });
      const files = { ...usual(kind), "notes.md": "- Something new.\n" };
      if (kind === "portable") files[SOURCE] = "source";
      for (const name in files) Deno.writeTextFileSync(`${dist}/${name}`, files[name]);
      writeChecksums(dist, "1.2.3");
    }
  }

  attach(passed: string[], variables = {}): void {
    this.run("attach", passed, variables);
  }

  /** Runs the job on a new machine. A kind that failed has left its artifact too. */
  run(job: string, passed: string[], variables = {}): void {
    const workspace = Deno.makeTempDirSync({ dir: this.folder });
    const PATH = `${this.folder}:${Deno.env.get("PATH")}`;
    const env = { PATH, RELEASE: this.release, GITHUB_REF_NAME: "v1.2.3", ...variables };
    const bash = (script: string, cwd: string, ...args: string[]) =>
      execFileSync("bash", ["-ec", script, "step", ...args], { cwd, env, stdio: "pipe" });
    const needs = Object.fromEntries(
      BOTH.map((kind) => [kind, { result: passed.includes(kind) ? "success" : "failure" }]),
    );
    for (const step of jobs[job].steps) {
      if (!new Function("needs", `return ${step.if ?? true}`)(needs)) continue;
      if (step.run !== undefined) bash(step.run, workspace);
      else if (step.uses.startsWith("actions/checkout")) {
        Deno.symlinkSync(`${ROOT}packaging`, `${workspace}/packaging`);
      } else {
        const kind = BOTH.find((kind) => jobs[kind].with.artifact === step.with.name)!;
        const copy = `mkdir "$1"; cp ${jobs[kind].with.keep.replaceAll("\n", " ")} "$1"`;
        bash(copy, `${this.folder}/${kind}`, `${workspace}/${step.with.path}`);
      }
    }
  }

  read(field: string): string {
    return Deno.readTextFileSync(`${this.release}/${field}`);
  }

  writeInBrowser(fields: Record<string, string>): void {
    Deno.mkdirSync(`${this.release}/assets`, { recursive: true });
    for (const name in fields) Deno.writeTextFileSync(`${this.release}/${name}`, fields[name]);
  }

  /** Returns the content of each download, and fails unless the checksums are of exactly these. */
  checkedDownloads(): Record<string, string> {
    const cwd = `${this.release}/assets`;
    const names = readdirSync(cwd).filter((name) => name !== "checksums.txt").sort();
    const checked = execFileSync("sha256sum", ["-c", "checksums.txt"], { cwd, encoding: "utf8" });
    assert.deepEqual(checked.match(/^[^:\n]+/gm)!.sort(), names);
    return Object.fromEntries(names.map((name) => [name, this.read(`assets/${name}`)]));
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.folder, { recursive: true });
  }
}

Deno.test("a tag publishes the compiled files, and the portable Linux archives beside them", () => {
  using github = new GitHub();
  github.attach(BOTH);
  assert.deepEqual(github.checkedDownloads(), { ...usual("compiled"), ...PORTABLE });
  assert.equal(github.read("body").replace(/<!--.*-->/g, "").trim(), "- Something new.");
  assert.deepEqual([github.read("title"), github.read("mark")], ["v1.2.3", "latest"]);
});

Deno.test("the tag of a release candidate publishes a pre-release", () => {
  using github = new GitHub();
  github.attach(BOTH, { GITHUB_REF_NAME: "v1.2.3-rc.1" });
  assert.equal(github.read("mark"), "prerelease");
});

Deno.test("if compiling fails, the portable files are published under both names", () => {
  using github = new GitHub();
  github.attach(["portable"]);
  assert.deepEqual(github.checkedDownloads(), { ...usual("portable"), ...PORTABLE });
  assert.match(github.read("body"), /because the compiled ones failed .*\n\n- Something new/);
});

Deno.test("if the portable files fail, the notes say so until a later run adds them for good", () => {
  using github = new GitHub();
  github.attach(["compiled"]);
  assert.deepEqual(github.checkedDownloads(), usual("compiled"));
  assert.match(github.read("body"), /has no portable files.*\n\n- Something new/);
  github.attach(BOTH);
  assert.throws(() => github.attach(["compiled"]), /\nThe release has portable files/);
  assert.deepEqual(github.checkedDownloads(), { ...usual("compiled"), ...PORTABLE });
  assert.doesNotMatch(github.read("body"), /portable/);
});

Deno.test("a release from the browser gets its downloads, and keeps its author's words in every run", () => {
  using github = new GitHub();
  const body = "Grüße & `thanks` for 100%s of $(this) \\n *\r\n\r\n- Ada";
  github.writeInBrowser({ title: "Spring", mark: "prerelease", body });
  github.attach(["portable"]);
  assert.deepEqual(github.checkedDownloads(), { ...usual("portable"), ...PORTABLE });
  github.writeInBrowser({ body: `${github.read("body").replace(/\r?\n/g, "\r\n")}A postscript.` });
  github.attach(BOTH);
  assert.deepEqual(github.checkedDownloads(), { ...usual("compiled"), ...PORTABLE });
  assert.deepEqual(github.read("body").split(/<!--.*-->/).map((text) => text.trim()), [
    body,
    "- Something new.",
    "A postscript.",
  ]);
  assert.deepEqual([github.read("title"), github.read("mark")], ["Spring", "prerelease"]);
});

Deno.test("a draft is published only when its downloads are there", () => {
  using github = new GitHub();
  github.writeInBrowser({ body: "Mine.", draft: "" });
  for (const FAILING of ["view", "upload"]) {
    assert.throws(() => github.attach(BOTH, { FAILING }), /HTTP 502/);
    assert.deepEqual([github.read("body"), existsSync(`${github.release}/draft`)], ["Mine.", true]);
  }
  github.attach(BOTH);
  assert.ok(!existsSync(`${github.release}/draft`));
});

Deno.test("an immutable release is filled from a tag or a draft, and refused at once when published", () => {
  const immutable = { IMMUTABLE: "yes" };
  for (const hasDraft of [false, true]) {
    using github = new GitHub();
    if (hasDraft) github.writeInBrowser({ body: "Mine.", draft: "" });
    github.run("attachable", [], immutable);
    github.attach(BOTH, immutable);
    assert.deepEqual(github.checkedDownloads(), { ...usual("compiled"), ...PORTABLE });
    for (const job of ["attachable", "attach"]) {
      assert.throws(() => github.run(job, BOTH, immutable), /v1.2.3 is published and immutable/);
    }
    github.run("attachable", []);
    assert.throws(() => github.run("attachable", [], { FAILING: "view" }), /HTTP 502/);
  }
});

Deno.test("nothing is published if a file has changed, or the C library's source is missing", () => {
  using github = new GitHub();
  const dist = `${github.folder}/portable/dist`;
  Deno.writeTextFileSync(`${dist}/${USUAL[0]}`, "cut short");
  assert.throws(() => github.attach(BOTH), /did NOT match/);
  Deno.removeSync(`${dist}/${SOURCE}`);
  writeChecksums(dist, "1.2.3");
  assert.throws(() => github.attach(BOTH), /libc-source/);
  assert.ok(!existsSync(github.release));
});
