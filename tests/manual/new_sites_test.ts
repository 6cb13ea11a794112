/** However a new site is begun, it runs with the defaults of 2027. */
import assert from "node:assert/strict";
import { parse, parseAllDocuments, stringify } from "yaml";
import { asJson } from "../../src/config/values/kinds.ts";
import { KEYS_OF_2027, LINE, loaded } from "../config/year.ts";
import { FirstHour } from "../support/first_hour.ts";
import { furnished } from "./configuration.ts";
import { leadOf } from "./merging.ts";
import { example, examples, pages, ROOT } from "./pages.ts";
import { STARTING_FILES } from "./starting_site.ts";

const read = (path: string) => Deno.readTextFileSync(ROOT + path);
const IMAGE = read("packaging/oci/saguin.yaml");
const ADMIN = { userName: "admin", password: "change-me" };

/** Gives every site the block `ingest`, so that all have the same keys. */
const TABLE = { SAGUIN_INGEST: "garden/#:garden" };

/** Does what `make run` does before it starts the broker, and returns the file. */
async function madeForRun(site: FirstHour): Promise<string> {
  await site.type(`ln -sf '${ROOT}Makefile' '${ROOT}packaging' '${ROOT}fixtures' .`);
  await site.type("make run/saguin.yaml");
  return await site.type("cat run/saguin.yaml");
}

/** Each returns the site's file, and its `SAGUIN_DEFAULTS` if it has that variable. */
const WAYS: Record<string, (site: FirstHour) => unknown> = {
  // The Debian file is also the archive's sample.
  ...Object.fromEntries(
    Object.entries(STARTING_FILES).map((
      [name, file],
    ) => [name, async ({ directory }) => [await file(directory)]]),
  ),
  "make run": async (site) => [await madeForRun(site)],
  "the README": async (site) => {
    const [first] = example("README.md", "Publish, kill, replay", "console").split("\n");
    await site.type(first.slice("$ ".length));
    return [await site.type("cat saguin.yaml")];
  },
  "docker run": () => {
    const command = example("rfcs/manual/install.md", "Docker, Compose and Kubernetes", "sh");
    return [IMAGE, /-e SAGUIN_DEFAULTS=(\S+)/.exec(command)?.[1]];
  },
  "Compose": () => {
    const { services } = parse(read("fixtures/containers/compose.yaml"));
    return [IMAGE, services.saguin.environment.SAGUIN_DEFAULTS];
  },
  "Kubernetes": () => {
    const [files] = parseAllDocuments(read("fixtures/containers/kubernetes.yaml"));
    return [files.toJS().data["saguin.yaml"]];
  },
  ...Object.fromEntries(
    pages().flatMap((page) => examples(page))
      .filter((it) => it.language === "yaml" && /^broker:/m.test(it.text))
      .filter((it) => leadOf(it).includes("a file of its own"))
      .map(({ page, line, text }) => [`${page}:${line}`, () => [text]]),
  ),
};

/** Starts the file on free ports of this machine, and asks the broker for its settings. */
async function valuesInForce(site: FirstHour, file: string, year = "") {
  const whole = parse(file);
  // Bridges and storage may name other machines, and channels may name that storage.
  const broker = { ...whole.broker, storage: undefined };
  const alone = stringify({ ...whole, broker, bridges: undefined, channels: undefined });
  site.write("saguin.yaml", furnished(alone, site.directory));
  await site.start("-c saguin.yaml", {
    ...TABLE,
    SAGUIN_DEFAULTS: year,
    SAGUIN_BROKER__MQTT__LISTEN: "{}",
    SAGUIN_BROKER__OPERATIONS: "{}",
    SAGUIN_USER: ADMIN.userName,
    SAGUIN_PASSWORD: ADMIN.password,
  });
  const answer = await site.ask(ADMIN, "/v1/operations/config");
  assert.match(answer, /^200 /);
  const inForce = JSON.parse(answer.slice("200 ".length));
  return KEYS_OF_2027.map((
    { path },
  ) => [path, path.split(".").reduce((block, key) => block[key], inForce)]);
}

Deno.test("each way to begin a site gives the same values for the keys of the line", async (t) => {
  const { settings } = loaded(LINE, TABLE);
  const expected = KEYS_OF_2027.map(({ path }) => [path, asJson(settings.at(path)!)]);
  for (const [name, begin] of Object.entries(WAYS)) {
    await t.step(name, async () => {
      await using site = new FirstHour();
      const wanted = new Map(expected);
      // The conversion writes `session_queue_bytes`, which takes the place of borrowing.
      if (name === "--from-mosquitto") wanted.set("broker.limits.borrow_queue_room", false);
      assert.deepEqual(await valuesInForce(site, ...await begin(site)), [...wanted]);
    });
  }
});

Deno.test("each example file has the line, but the image's has not, since old containers get it too", () => {
  for (const { name } of Deno.readDirSync(`${ROOT}fixtures`)) {
    if (/^[\w-]+\.yaml$/.test(name)) {
      assert.equal(parse(read(`fixtures/${name}`)).defaults, 2027, name);
    }
  }
  assert.equal(parse(IMAGE).defaults, undefined);
  assert.doesNotMatch(read("packaging/oci/Containerfile"), /^[^#\n]*SAGUIN_DEFAULTS/m);
});

Deno.test("make run keeps an edited file when the fixture is newer, and when the clone has moved", async () => {
  await using site = new FirstHour();
  const edited = (await madeForRun(site)).replace(/^defaults.*/m, "").replace(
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
