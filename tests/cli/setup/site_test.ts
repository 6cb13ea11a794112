import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import * as fc from "fast-check";
import { parse, stringify } from "yaml";
import { TEMPLATE } from "../../../src/cli/init_template.ts";
import { listenersOf } from "../../../src/server/dry_run/ports.ts";
import { phoneUrl } from "../../../src/cli/setup/phone.ts";
import { changeSite } from "../../../src/cli/setup/site_changes.ts";
import { SiteFiles } from "../../../src/cli/setup/site_files.ts";
import { choicesOf, phoneBridge, siteText } from "../../../src/cli/setup/site_template.ts";
import { isPackageFile } from "../../../src/cli/setup/inspect.ts";
import { DEFAULT_LOAD_OPTIONS } from "../../../src/config/walk.ts";
import { rounds } from "../../support/campaign.ts";

const ROOT = fileURLToPath(new URL("../../../", import.meta.url));
const FILE = "/etc/saguin/saguin.yaml";
const PLAIN = { backupDir: "/b", backupFiles: true, tls: false, remotePage: false, phone: "" };

const siteOf = (text: string, included = {}) =>
  new SiteFiles(FILE, {
    ...DEFAULT_LOAD_OPTIONS,
    readFile: (path) => {
      const found = { [FILE]: text, ...included }[path];
      if (found === undefined) throw new Deno.errors.NotFound(path);
      return new TextEncoder().encode(found);
    },
  });

const load = (text: string) => siteOf(text).valid();

function changedSite(text: string, wanted) {
  const site = siteOf(text);
  changeSite(site, wanted);
  return site.main.text;
}

const textOf = (...units: string[]) => fc.string({ unit: fc.constantFrom(...units) });
const MARKS = ['"', "'", "$&", "$'", "$1", "%", "{", "}", ":", "ü", "*", "`"];
const choices = fc.record(
  {
    backupDir: textOf(...MARKS, " ", " #", "\\", ": ").map((text) => `/mnt/a${text}z`),
    backupFiles: fc.boolean(),
    tls: fc.boolean(),
    remotePage: fc.boolean(),
    phone: fc.option(textOf(...MARKS).map((text) => `http://127.0.0.1/a${text}`), { nil: "" }),
  },
  { noNullPrototype: true },
);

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
      assert.equal(changedSite(edited(siteText(first)), later), edited(siteText(both)));
    }),
    { seed: 1, numRuns: rounds(10, 25) },
  );
});

Deno.test("all providers that share the backup folder move with it", () => {
  const site = (backupDir: string) =>
    siteText({ ...PLAIN, backupDir }).replace("    providers:", "    default: disk\n$&").replace(
      /backup_may_fail.*\n/,
      `$&      second: {backup_dir: ${backupDir}}\n      third: {backup_dir: /own}\n`,
    );
  assert.equal(changedSite(site("/b"), { ...PLAIN, backupDir: "/c" }), site("/c"));
});

const ALL = { ...PLAIN, backupDir: "/c", remotePage: true, phone: "http://127.0.0.1/x" };
const PAGE = "broker:\n  operations: # page\n    password_file: o.passwd\n";
const FILES = {
  "a trial": TEMPLATE,
  "a site": siteText(PLAIN),
  "a site as JSON": JSON.stringify(parse(siteText(PLAIN)), null, 2),
  "a site on one line": stringify(parse(siteText(PLAIN)), {
    collectionStyle: "flow",
    lineWidth: 0,
  }),
  "four spaces": stringify(parse(siteText(PLAIN)), { indent: 4, indentSeq: false }),
  "an indented file": TEMPLATE.replace(/^/gm, "   "),
  "the package's": Deno.readTextFileSync(`${ROOT}packaging/saguin.yaml`),
  "no section": "# one",
  "an empty document": "---\n# one\n...\n",
  "marks": "\ufeffbroker: {id: a}\n...\n",
  "no page": "broker: {start_link: false}",
  "empty sections":
    "bridges: # one\nbroker:\n  operations: ~ # two\n  storage:\n    providers:\n      disk:\n",
  "empty mappings": "bridges: {}\nbroker: {operations: {listen: {tcp: {}}}, storage: {}}\n",
  "one listener":
    `${PAGE}    listen:\n      tcp:\n        # one\n        address: 127.0.0.1:80 # two\n`,
  "a name that is taken": `${PAGE}    listen: {tcp: {name: remote, address: "127.0.0.1:80"}}\n`,
  "a list": `${PAGE}    listen:\n      tcp:\n      - address: 127.0.0.1:80\n`,
  "a list without braces": `${PAGE}    listen: {tcp: [address: "127.0.0.1:80", ]}\n`,
  "only a socket": `${PAGE}    listen: {unix: {path: /run/saguin/page}}\n`,
  "a bridge called phone":
    "bridges:\n  phone: {peer: 'tcp://127.0.0.1:1', client_id: a, topics: [{direction: out, filter: a, topic: a}]}",
};

for (const [name, file] of Object.entries(FILES)) {
  Deno.test(`every flag applies to a file, which keeps its listeners and comments: ${name}`, () => {
    for (const text of [file, file.replaceAll("\n", "\r\n")]) {
      const changed = changedSite(text, ALL);
      const { configuration, settings } = load(changed);
      assert.deepEqual(choicesOf(configuration), ALL);
      assert.equal(settings.at("alerts.broker").value, true);
      const places = (text) =>
        listenersOf(load(text).configuration).map(({ listener: it }) =>
          it.address?.text ?? it.socket
        );
      assert.deepEqual(places(text).filter((it) => !places(changed).includes(it)), []);
      const comments = text.match(/# .*/g) ?? [];
      assert.deepEqual(
        changed.match(/# .*/g)?.filter((it) => comments.includes(it)) ?? [],
        comments,
      );
      if (text.includes("\r")) assert.doesNotMatch(changed, /[^\r]\n/);
      assert.equal(changedSite(changed, ALL), changed);
    }
  });
}

Deno.test("an example in a comment stays below its key", () => {
  load(changedSite(TEMPLATE, ALL).replace("# replay:", "replay:"));
});

Deno.test("backups move in an included file, and the other files stay", () => {
  const main =
    "broker:\n  storage:\n    providers:\n      - !include p.yaml\n      - own: {backup_dir: /own}\n";
  const site = siteOf(main, { "/etc/saguin/p.yaml": "disk:\n    backup_dir: /b # mine\n" });
  changeSite(site, { ...PLAIN, backupDir: "/c" });
  assert.deepEqual([...site.texts].map(([path, { text }]) => [path, text]), [
    [FILE, main],
    ["/etc/saguin/p.yaml", "disk:\n    backup_dir: /c # mine\n    backup_files: true\n"],
  ]);
});

Deno.test("--phone leaves the broker's alerts as the file sets them", () => {
  const alerts = (text) => load(text).settings.at("alerts.broker")?.value;
  const without = `bridges:\n${phoneBridge(ALL.phone)}\n`;
  assert.equal(alerts(changedSite(without, ALL)), true);
  assert.equal(alerts(changedSite("alerts: {broker: false}", ALL)), false);
});

Deno.test("a used package's site has logins only for other machines, also if TLS comes later", () => {
  const text = siteText({ ...PLAIN, tls: true }, { hasDefaults: false });
  assert.doesNotMatch(text, /^defaults:/m);
  assert.deepEqual(
    load(text).configuration.mqtt.listeners.map((
      it,
    ) => [it.address.text, it.allowAnonymous, it.passwordFile, it.loginSources]),
    [
      ["127.0.0.1:1883", true, undefined, undefined],
      [":8883", false, "/etc/saguin/users.passwd", ["users"]],
    ],
  );
  assert.equal(changedSite(siteText(PLAIN, { hasDefaults: false }), { ...PLAIN, tls: true }), text);
});

Deno.test("a change that does not fit is refused with its lines", () => {
  const text = `${PAGE}    listen: {tcp: {address: "127.0.0.1:9443"}}\n`;
  assert.throws(() => changedSite(text, ALL), /no safe place.*":9443"/s);
  const inMemory = "broker: {storage: {providers: {ram: {type: memory}}}}";
  assert.throws(() => changedSite(inMemory, ALL), /SQLite provider.*backup_dir: "\/c"/s);
});

Deno.test("a URL of ntfy gets its template, unless it chooses the text itself", () => {
  const TEMPLATE = "tpl=1&m={{.text}}";
  assert.equal(phoneUrl("https://ntfy.sh/mine", ""), `https://ntfy.sh/mine?${TEMPLATE}`);
  assert.equal(phoneUrl("ntfy", "https://ntfy.sh/mine"), `https://ntfy.sh/mine?${TEMPLATE}`);
  assert.equal(
    phoneUrl("http://ntfy.lan:81/a?auth=b", ""),
    `http://ntfy.lan:81/a?auth=b&${TEMPLATE}`,
  );
  for (
    const kept of [
      "https://ntfy.sh/a?tpl=1&m={{.rule}}",
      "https://ntfy.sh/a?message=b",
      "http://hub/ntfy",
    ]
  ) {
    assert.equal(phoneUrl(kept, ""), kept);
  }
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
