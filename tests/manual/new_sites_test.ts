/** However a new site is begun, it runs with the safe defaults. */
import assert from "node:assert/strict";
import { parse, parseAllDocuments, stringify } from "yaml";
import { FirstHour } from "../support/first_hour.ts";
import { furnished } from "./configuration.ts";
import { leadOf } from "./merging.ts";
import { example, examples, pages, ROOT } from "./pages.ts";
import { STARTING_FILES } from "./starting_site.ts";

const read = (path: string) => Deno.readTextFileSync(ROOT + path);
const IMAGE = read("packaging/oci/saguin.yaml");
const ADMIN = { userName: "admin", password: "change-me" };

const SAFE = {
  "broker.mqtt.control_characters": "refuse",
  "broker.mqtt.single_identifier_for": ["nodered*", "node-red*"],
  "broker.mqtt.announce_stop": false,
  "broker.mqtt.wait_for_storage": true,
  "broker.limits.borrow_queue_room": true,
  "broker.session.store_after": "50ms",
  "broker.storage.delay_deletions": true,
};

/** Does what `make run` does before it starts the broker, and returns the file. */
async function madeForRun(site: FirstHour): Promise<string> {
  await site.type(`ln -sf '${ROOT}Makefile' '${ROOT}packaging' '${ROOT}fixtures' .`);
  await site.type("make run/saguin.yaml");
  return await site.type("cat run/saguin.yaml");
}

/** Each returns the site's file. */
const WAYS: Record<string, (site: FirstHour) => unknown> = {
  // The Debian file is also the archive's sample.
  ...Object.fromEntries(
    Object.entries(STARTING_FILES).map((
      [name, file],
    ) => [name, async ({ directory }) => await file(directory)]),
  ),
  "make run": madeForRun,
  "the README": async (site) => {
    const [first] = example("README.md", "Publish, kill, replay", "console").split("\n");
    await site.type(first.slice("$ ".length));
    return await site.type("cat saguin.yaml");
  },
  "the container": () => IMAGE,
  "an empty file": () => "{}",
  "Kubernetes": () => {
    const [files] = parseAllDocuments(read("fixtures/containers/kubernetes.yaml"));
    return files.toJS().data["saguin.yaml"];
  },
  ...Object.fromEntries(
    pages().flatMap((page) => examples(page))
      .filter((it) => it.language === "yaml" && /^broker:/m.test(it.text))
      .filter((it) => leadOf(it).includes("a file of its own"))
      .map(({ page, line, text }) => [`${page}:${line}`, () => text]),
  ),
};

/** Starts the file on free ports of this machine, and asks the broker for its settings. */
async function valuesInForce(site: FirstHour, file: string) {
  const whole = parse(file);
  // Bridges and storage may name other machines, and channels may name that storage.
  const broker = { ...whole.broker, storage: undefined };
  const alone = stringify({ ...whole, broker, bridges: undefined, channels: undefined });
  site.write("saguin.yaml", furnished(alone, site.directory));
  await site.start("-c saguin.yaml", {
    SAGUIN_BROKER__MQTT__LISTEN: "{}",
    SAGUIN_BROKER__OPERATIONS: "{}",
    SAGUIN_USER: ADMIN.userName,
    SAGUIN_PASSWORD: ADMIN.password,
  });
  const answer = await site.ask(ADMIN, "/v1/operations/config");
  assert.match(answer, /^200 /);
  const inForce = JSON.parse(answer.slice("200 ".length));
  const valueOf = (path: string) => path.split(".").reduce((block, key) => block[key], inForce);
  return Object.fromEntries(Object.keys(SAFE).map((path) => [path, valueOf(path)]));
}

Deno.test("each way to begin a site gives the same safe values, without a retired line", async (t) => {
  for (const [name, begin] of Object.entries(WAYS)) {
    await t.step(name, async () => {
      await using site = new FirstHour();
      const file = await begin(site);
      assert.doesNotMatch(file, /^defaults:/m);
      // The conversion writes `session_queue_bytes`, which takes the place of borrowing.
      const own = name === "--from-mosquitto" ? { "broker.limits.borrow_queue_room": false } : {};
      assert.deepEqual(await valuesInForce(site, file), { ...SAFE, ...own });
    });
  }
});

Deno.test("make run keeps an edited file when the fixture is newer, and when the clone has moved", async () => {
  await using site = new FirstHour();
  const edited = (await madeForRun(site)).replace(
    "  mqtt:\n",
    "$&    password_file: users\n",
  );
  for (const folder of [site.directory, "/former/clone"]) {
    site.write("run/saguin.yaml", edited.replaceAll(`path: ${site.directory}`, `path: ${folder}`));
    await site.type("touch -t 197101010000 run/saguin.yaml");
    await site.type("chmod 600 run/saguin.yaml");
    assert.equal(await madeForRun(site), edited);
    assert.equal(Deno.statSync(`${site.directory}/run/saguin.yaml`).mode! & 0o777, 0o600);
  }
});
