/**
 * Merges each YAML block of the manual into each file that a user starts from. Every pair is judged
 * in this process, by the broker's own check and loader. Real brokers then run as many blocks
 * together as fit into one file, which takes a few starts instead of hundreds.
 *
 * `SAGUIN_MANUAL_PAGE=alerts.md` tries only the blocks of that page.
 */
import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { parse } from "yaml";
import type { Configuration } from "../../src/config/configuration.ts";
import type { ConfigurationPair } from "../../src/config/in_force.ts";
import { loadConfiguration } from "../../src/config/load.ts";
import { writeOut } from "../../src/config/output.ts";
import { isLoopback } from "../../src/config/values/address.ts";
import { DEFAULT_LOAD_OPTIONS } from "../../src/config/walk.ts";
import { hasStartLink } from "../../src/operations/start_link.ts";
import { command } from "../cli/checked.ts";
import { subscribed } from "../support/clients.ts";
import { openDatabase } from "../support/database.ts";
import { WireClient } from "../support/wire.ts";
import { type Block, blockOf, blocksFor, isMapping, type Mapping, merged } from "./merging.ts";
import { LOGIN, RETAINED, STARTING_FILES, StartingSite } from "./starting_site.ts";

/** A block may grant each of these rights only if it spells it out like this. */
const SAID: Record<string, RegExp> = {
  "clients without a login": /"allow_anonymous":true/,
  "clients of other machines": /"address":":\d+"/,
  "the page": /"operations":/,
  "the page for other machines": /"operations":.*"address":":\d+"/,
  "actions": /"actions":true/,
};

function listenersOf({ mqtt, amqp, http, operations }: Configuration) {
  return Object.entries({ mqtt, amqp, http, operations }).flatMap(([service, block]) =>
    (block?.listeners ?? []).map((listener) => ({
      ...listener,
      service,
      isLocal: listener.address === undefined || isLoopback(listener.address),
    }))
  );
}

function rightsOf({ configuration, settings }: ConfigurationPair): string[] {
  const rights = listenersOf(configuration).flatMap((listener) => {
    const { service, isLocal, allowAnonymous, passwordFile } = listener;
    return service === "operations"
      ? [
        "the page",
        !isLocal && "the page for other machines",
        passwordFile === undefined && `the page without a login${isLocal ? "" : ", for all"}`,
      ]
      : [
        !isLocal && "clients of other machines",
        allowAnonymous && `clients without a login${isLocal ? "" : ", from everywhere"}`,
      ];
  });
  rights.push(
    hasStartLink({ configuration, settings }, true) && "the link with the token",
    configuration.operations?.actions && "actions",
    configuration.mqtt.aclFile === undefined && "every topic",
  );
  return [...new Set(rights)].filter((right) => typeof right === "string").sort();
}

/** Returns where each kind of data is kept. */
function placesOf({ storage, session, retained, channels }: Configuration): string[] {
  const users = [{ ...session, name: "sessions" }, { ...retained, name: "retained" }, ...channels];
  return users.map(({ name, storage: provider }) => {
    const { filePath, snapshotDir, type } = storage.providers.get(provider)!;
    return `${name} in ${filePath ?? snapshotDir ?? type}`;
  });
}

function loaded(site: StartingSite): ConfigurationPair | string {
  const overrides = { variables: site.variables };
  const loading = loadConfiguration(site.path, { ...DEFAULT_LOAD_OPTIONS, overrides });
  return "findings" in loading ? loading.findings : loading;
}

/** Returns the keys of a block that the settings in force lack. */
function missingKeys(block: unknown, inForce: unknown, path: string): string[] {
  if (Array.isArray(block) && block.every(isMapping)) {
    return block.flatMap((item) =>
      [inForce].flat().some((other) => missingKeys(item, other, "").length === 0) ? [] : [path]
    );
  }
  if (isMapping(block)) {
    return Object.entries(block)
      .flatMap(([key, value]) => missingKeys(value, inForce?.[key], `${path}.${key}`));
  }
  // The output has its own spelling of units and short forms, and hides secrets.
  const isLiteral = typeof inForce === typeof block && /(address|file|path|dir|name)$/.test(path);
  return block === undefined || (isLiteral ? inForce === block : inForce !== undefined)
    ? []
    : [path];
}

/** Returns the faults of the site's file with the block. */
async function faultsOf(site: StartingSite, before: ConfigurationPair, block: Block) {
  const { whole, copied } = merged(site.file, block);
  site.write(whole);
  const { code, stderr } = await command(["--check-config", site.path], site.variables);
  const faults = stderr.split("\n").filter(Boolean);
  const after = loaded(site);
  if (code !== 0 || typeof after === "string") return faults;
  const places = placesOf(after.configuration);
  for (const place of placesOf(before.configuration)) {
    if (!places.includes(place)) faults.push(`leaves behind: ${place}`);
  }
  for (const old of listenersOf(before.configuration)) {
    const now = listenersOf(after.configuration).find(({ service, kind, address }) =>
      service === old.service && kind === old.kind && address?.port === old.address?.port
    );
    if (now === undefined || now.isLocal && !old.isLocal) faults.push(`closes ${old.path}`);
    else if (old.passwordFile !== undefined && old.passwordFile !== now.passwordFile) {
      faults.push(`locks out the users of ${old.path}`);
    }
  }
  const had = rightsOf(before);
  for (const right of rightsOf(after)) {
    if (had.includes(right) || SAID[right]?.test(JSON.stringify(copied))) continue;
    faults.push(`grants unsaid: ${right}`);
  }
  const inForce = parse(writeOut(after.settings));
  for (const key of missingKeys(site.moved(copied), inForce, "")) faults.push(`ignores ${key}`);
  return faults;
}

/** Merges as many of the blocks into one file as go together. */
function together(
  site: StartingSite,
  blocks: readonly Block[],
): { whole: Mapping; names: string }[] {
  const files: { whole: Mapping; names: string }[] = [];
  for (const block of blocks) {
    const fits = files.find(({ whole }) => {
      site.write(merged(whole, block).whole);
      return typeof loaded(site) !== "string";
    });
    const file = fits ?? files[files.push({ whole: site.file, names: "" }) - 1];
    file.whole = merged(file.whole, block).whole;
    file.names += ` ${block.name}`;
  }
  return files;
}

/** Starts the file, and compares the running broker with what its configuration promises. */
async function assertRuns(site: StartingSite, whole: Mapping): Promise<void> {
  site.write(whole);
  const { configuration, settings } = loaded(site) as ConfigurationPair;
  const broker = await site.start();
  try {
    await broker.line(/the broker is running/);
    for (const listener of listenersOf(configuration)) {
      const { service, kind, address, tls, socket, allowAnonymous, passwordFile } = listener;
      const hostname = "127.0.0.1";
      (await Deno.connect(
        address ? { hostname, port: address.port } : { transport: "unix", path: socket },
      ))
        .close();
      if (kind !== "tcp" || tls !== undefined) continue;
      if (service === "operations") {
        const { status, body } = await fetch(`http://${hostname}:${address.port}/metrics`);
        await body?.cancel();
        assert.equal(status, passwordFile === undefined ? 200 : 401);
      } else if (service === "mqtt") {
        using stranger = await WireClient.open(address.port);
        await stranger.connect();
        assert.equal((await stranger.expect("connack")).reasonCode === 0, allowAnonymous);
        if (!allowAnonymous && passwordFile === undefined) continue;
        using reader = await WireClient.connected(address.port, LOGIN);
        await subscribed(reader, RETAINED.topic);
        await reader.expectPublish(RETAINED.topic, RETAINED.payload);
      }
    }
  } finally {
    await broker.stop();
  }
  const log = broker.lines.join("\n");
  assert.equal(log.includes("#token="), hasStartLink({ configuration, settings }, false));
  assert.doesNotMatch(log, /level=ERROR|starts empty|stores nothing/);
  const { filePath, fileMode = 0o600 } = configuration.storage.providers.get(
    configuration.retained.storage,
  )!;
  assert.equal(Deno.statSync(filePath).mode! & 0o777, fileMode);
  using database = openDatabase(filePath);
  const stored = database.prepare(
    "SELECT name FROM sqlite_schema UNION SELECT name FROM channels UNION SELECT topic FROM latest_values",
  ).all().map(({ name }) => name);
  const channels = configuration.channels.filter(({ storage }) =>
    storage === configuration.retained.storage
  );
  for (
    const { name } of [{ name: RETAINED.topic }, ...channels, ...configuration.ingest?.tables ?? []]
  ) {
    assert.ok(stored.includes(name), name);
  }
}

/** Other tests run the blocks that connect to a server, with a stand-in for that server. */
const needsServer = ({ value }: Block) =>
  /"\w+:\/\/|"peer":/.test(JSON.stringify(value).replaceAll(/"allowed_origins":\[.*?\]/g, ""));

for (const name of Object.keys(STARTING_FILES)) {
  Deno.test(`each block of the manual can be merged into ${name}`, async (t) => {
    using site = await StartingSite.withData(name);
    const before = loaded(site) as ConfigurationPair;
    const page = Deno.env.get("SAGUIN_MANUAL_PAGE");
    const blocks = blocksFor(name).filter((block) => !page || block.name.includes(`/${page}:`));
    const all: string[] = [];
    for (const block of blocks) {
      const faults = await faultsOf(site, before, block);
      all.push(...faults.map((fault) => `${block.name} ${fault}`));
    }
    assert.equal(all.join("\n"), "");
    // The setup fills in the same template, so its starts stand for both.
    if (name === "--init") return;
    const { filePath } = before.configuration.storage.providers.get("disk")!;
    cpSync(filePath, `${filePath}.before`);
    for (const { whole, names } of together(site, blocks.filter((block) => !needsServer(block)))) {
      cpSync(`${filePath}.before`, filePath);
      await t.step(`a broker runs with${names}`, () => assertRuns(site, whole));
    }
  });
}

Deno.test("each kind of harmful block is found", async () => {
  using site = await StartingSite.withData("--init");
  const before = loaded(site) as ConfigurationPair;
  for (
    const [text, fault] of [
      ["storage: {providers: {shared: {file_path: shared.db}}}", /starts empty.*leaves behind/],
      ["storage: {providers: {disk: {}, card: {acknowledge: committed}}}", /stores nothing/],
      ["mqtt: {listen: {tcp: {address: '127.0.0.1:1883'}}}", /closes/],
      ["mqtt: {password_file: other.passwd}", /locks out/],
      ["mqtt: {allow_anonymous: true}", /grants unsaid: clients without a login, from everywhere/],
    ] as const
  ) {
    const block = blockOf({ page: "new.md", line: 1, text: `broker: {${text}}` });
    assert.match((await faultsOf(site, before, block)).join(" "), fault);
  }
});
