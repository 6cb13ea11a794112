import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import * as fc from "fast-check";
import { phoneUrl } from "../../../src/cli/setup/phone.ts";
import { changedSite } from "../../../src/cli/setup/site_changes.ts";
import { choicesOf, phoneBridge, siteText } from "../../../src/cli/setup/site_template.ts";
import { isPackageFile } from "../../../src/cli/setup/inspect.ts";
import { loadConfiguration } from "../../../src/config/load.ts";
import { DEFAULT_LOAD_OPTIONS } from "../../../src/config/walk.ts";

const ROOT = fileURLToPath(new URL("../../../", import.meta.url));
const FILE = "/etc/saguin/saguin.yaml";
const PLAIN = { backupDir: "/b", backupFiles: true, tls: false, remotePage: false, phone: "" };

const load = (text: string) =>
  loadConfiguration(FILE, {
    ...DEFAULT_LOAD_OPTIONS,
    readFile: (path) => {
      if (path !== FILE) throw new Deno.errors.NotFound(path);
      return new TextEncoder().encode(text);
    },
  });

const textOf = (...units: string[]) => fc.string({ unit: fc.constantFrom(...units) });
const MARKS = ['"', "'", "$&", "$'", "$1", "%", "{", "}", ":", "ü", "*", "`"];
const choices = fc.record({
  backupDir: textOf(...MARKS, " ", " #", "\\", ": ").map((text) => `/mnt/a${text}z`),
  backupFiles: fc.boolean(),
  tls: fc.boolean(),
  remotePage: fc.boolean(),
  phone: fc.option(textOf(...MARKS).map((text) => `http://127.0.0.1/a${text}`), { nil: "" }),
}, { noNullPrototype: true });

Deno.test("folders and URLs stay text, and a later flag changes only its own lines", async () => {
  const edited = (text: string) => text.replace("# replay:", "replay:") + "# mine\n";
  await fc.assert(
    fc.property(choices, choices, (first, later) => {
      assert.deepEqual(choicesOf(load(siteText(first)).configuration), first);
      const both = {
        ...later,
        tls: first.tls || later.tls,
        remotePage: first.remotePage || later.remotePage,
        phone: later.phone || first.phone,
      };
      const changed = changedSite(
        edited(siteText(first)),
        load(edited(siteText(first))).configuration,
        { ...later, phone: both.phone },
        load,
      );
      assert.equal(changed, edited(siteText(both)));
    }),
    { seed: 1, numRuns: 25 },
  );
});

Deno.test("all providers that share the backup folder move with it", () => {
  const site = (backupDir: string) =>
    siteText({ ...PLAIN, backupDir }).replace("    providers:", "    default: disk\n$&").replace(
      "\nalerts:",
      `      second: {backup_dir: ${backupDir}}\n      third: {backup_dir: /own}\n$&`,
    );
  const { configuration } = load(site("/b"));
  assert.equal(
    changedSite(site("/b"), configuration, { ...PLAIN, backupDir: "/c" }, load),
    site("/c"),
  );
});

Deno.test("a change that has no safe place is refused with its lines, without the URL", () => {
  const text =
    siteText(PLAIN).replace("    actions:", "    listen: {tcp: {address: 127.0.0.1:80}}\n$&") +
    'bridges: {up: {peer: "http://127.0.0.1:1", topics: [{direction: out, filter: a}]}}\n';
  assert.equal(load(text).findings, undefined);
  assert.throws(
    () =>
      changedSite(text, load(text).configuration, {
        ...PLAIN,
        remotePage: true,
        phone: "http://127.0.0.1/x",
      }, load),
    /":9443".*peer: "YOUR-URL"/s,
  );
});

Deno.test("the bridge to ntfy is the manual's and the page's, and keeps its topic", () => {
  const url = phoneUrl("ntfy", "");
  const bridge = (topic: string) => phoneBridge(url).replace(/saguin-\w{24}/, topic);
  assert.ok(Deno.readTextFileSync(`${ROOT}rfcs/manual/phone.md`).includes(bridge("YOUR-TOPIC")));
  const onPage = bridge("${topic ?? PLACEHOLDER}").replace(/ # .*| {2}phone:\n/g, "");
  assert.ok(Deno.readTextFileSync(`${ROOT}page/views/phone_lines.ts`).includes(onPage));
  assert.equal(phoneUrl("ntfy", url), url);
  assert.notEqual(phoneUrl("ntfy", ""), url);
  assert.throws(() => phoneUrl("http://127.0.0.1/a #b", ""), /address holds a space/);
  assert.throws(() => phoneUrl("tcp://127.0.0.1:1883", ""), /neither ntfy nor/);
});

Deno.test("the setup knows today's file of the package, and no edited one", () => {
  const bytes = Deno.readFileSync(`${ROOT}packaging/saguin.yaml`);
  assert.ok(isPackageFile(bytes), "add the file's SHA-256 in src/cli/setup/inspect.ts");
  assert.ok(!isPackageFile(bytes.with(2, 0x41)));
});
