/** What a centre's list of gateways shows and stores. */
import assert from "node:assert/strict";
import { memory } from "../../src/platform/memory/account.ts";
import { findingInWords } from "../../src/operations/fleet/words.ts";
import { CRITICAL_KINDS } from "../../src/platform/problem.ts";
import { VERSION } from "../../src/version.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import { ROOT } from "../manual/pages.ts";
import { GATEWAY_CATALOGUE } from "../operations/catalogue.ts";
import { ask, basic } from "../support/http.ts";
import { DAY, HOUR, InProcessServer, MINUTE, SECOND } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { LIST, standIn, tell } from "./gateways.ts";

const rows = async (centre: InProcessServer) => (await centre.answer(LIST)).rows;
const commits = (centre: InProcessServer) =>
  centre.broker.providers.get("store")!.statistics().commits;
/** A note gets a new offset with each write. */
const stored = (centre: InProcessServer, like = "") =>
  centre.sql(
    "SELECT offset FROM latest_values WHERE channel = '$bridge/gateways' " +
      `AND CAST(payload AS TEXT) LIKE '%${like}%' ORDER BY offset`,
  );

async function untilStored(centre: InProcessServer, count: number, like = ""): Promise<void> {
  await centre.time.pass(10 * SECOND);
  await until(`${count} notes`, () => stored(centre, like).length === count);
}

for (const provider of ["sqlite", "memory"] as const) {
  Deno.test(`D18.71 an absent gateway is listed until it is forgotten or expires (${provider})`, async () => {
    await using centre = new InProcessServer({ provider, limits: "max_session_expiry: 1d" });
    centre.configure({ snapshotDir: centre.place.directory });
    await centre.start();
    await centre.publish(["of/a/device", "1"]);
    assert.equal((await centre.answer("me")).gateways, undefined);
    using north = await standIn(centre, "north/#");
    using south = await standIn(centre, "south");
    await tell(south);
    await tell(north, { waiting: 40, age: 100, problems: 2 });
    await centre.time.pass(20 * SECOND);
    const leftAt = centre.now;
    await north.disconnect();
    await centre.restart(HOUR);
    assert.equal((await rows(centre)).length, 2);
    assert.equal(await centre.act("forget-session", { client_id: "south" }), 200);
    await centre.restart();
    assert.deepEqual(await rows(centre), [{
      client_id: "north/#",
      user: "",
      state: "down",
      since_ms: leftAt,
      since_exact: true,
      trouble: "down",
      version: VERSION,
      lag_records: 40,
      lag_seconds: 3_720,
      problems: 2,
    }]);
    await centre.time.leap(DAY - HOUR);
    assert.deepEqual(await rows(centre), []);
    await until("the sweep", () => centre.broker.peers.gateways.size === 0);
    if (provider === "sqlite") assert.deepEqual(stored(centre), []);
  });
}

Deno.test("D18.71 a gateway that is connected for longer than max_session_expiry stays listed", async () => {
  await using centre = await InProcessServer.start({ limits: "max_session_expiry: 10s" });
  using north = await standIn(centre, "north");
  await tell(north);
  await centre.time.pass(20 * SECOND);
  assert.partialDeepStrictEqual(await rows(centre), [{ client_id: "north", state: "connected" }]);
});

Deno.test("D18.71 a broker that takes over a running centre's data does not know when a gateway left", async () => {
  await using centre = await InProcessServer.start();
  using north = await standIn(centre, "north");
  await tell(north);
  await untilStored(centre, 1);
  await using next = new InProcessServer();
  centre.sql(`VACUUM INTO '${next.place.database}'`);
  await next.restart(40 * DAY);
  const row = { state: "down", since_ms: next.now, since_exact: false, version: VERSION };
  assert.partialDeepStrictEqual(await rows(next), [row]);
  await next.restart(HOUR);
  assert.partialDeepStrictEqual(await rows(next), [row]);
});

Deno.test("D18.70 an unchanged or malformed report writes nothing", async () => {
  await using centre = await InProcessServer.start();
  using north = await standIn(centre, "north");
  await tell(north, { waiting: 5, age: 60, of_a_later_release: [] });
  await untilStored(centre, 1);
  const [offset] = stored(centre);
  await centre.time.pass(MINUTE);
  await tell(north, { waiting: 5, age: 131 });
  const figures = [-1, 1.5, "7", null, 1e300].map((waiting) => ({ waiting }));
  for (
    const bad of ["", "{", "null", "[]", { version: 5 }, { version: "x".repeat(600) }, ...figures]
  ) {
    await tell(north, bad);
  }
  // A change of north would be written no later than this one.
  using south = await standIn(centre, "south");
  await tell(south, { version: `\u202e${"x".repeat(400)}` });
  await untilStored(centre, 2);
  assert.equal(stored(centre, "north")[0], offset);
  assert.partialDeepStrictEqual(await rows(centre), [
    { lag_records: 5, lag_seconds: 140 },
    { version: `\\u202e${"x".repeat(63)}` },
  ]);
});

Deno.test("D18.71 5,000 gateways share a few commits, count as memory, and are paged", async () => {
  await using centre = await InProcessServer.start();
  const { gateways } = centre.broker.peers;
  const link = {} as never;
  const before = commits(centre);
  for (let n = 0; n < 5_000; n++) {
    gateways.connected({ clientId: `gw-${n}`, user: "" } as never, link, new Set(["health"]));
  }
  gateways.disconnected("gw-4321", link);
  await untilStored(centre, 5_000);
  assert.ok(commits(centre) - before < 20, `${commits(centre) - before} commits`);
  assert.ok(memory.holdings().holders.find(({ name }) => name === "gateways")!.bytes > 1e6);
  assert.partialDeepStrictEqual(
    await centre.answer(`${LIST}?page_size=1&filter=gw-43`),
    { total: 5_000, matched: 111, troubles: { down: 1 }, rows: [{ client_id: "gw-4321" }] },
  );
});

Deno.test("D18.71 a gateway is served and listed while storage refuses its note", async () => {
  await using centre = await InProcessServer.start();
  centre.sql(
    "CREATE TRIGGER refuse BEFORE INSERT ON latest_values WHEN new.channel = '$bridge/gateways' " +
      "BEGIN SELECT RAISE(ABORT, 'no room'); END",
  );
  using north = await standIn(centre, "north");
  await tell(north);
  await centre.time.pass(SECOND);
  await until("the warning", () => JSON.stringify(centre.log).includes("cannot keep the list"));
  await tell(north, { problems: 1 });
  assert.partialDeepStrictEqual(await rows(centre), [{ trouble: "problems" }]);
  centre.sql("DROP TRIGGER refuse");
  await centre.time.pass(MINUTE);
  await untilStored(centre, 1, '"problems":1');
});

Deno.test("D18.71 the list leaves the last eighth of max_bytes to publishers", async () => {
  await using centre = await InProcessServer.start({
    providerKeys: "max_bytes: 4MiB",
    limits: "max_message_size: 128KiB",
    channels: "log: {type: append}",
  });
  for (let n = 0; n < 36; n++) await centre.publish(["log/a", new Uint8Array(100_000)]);
  using north = await standIn(centre, "north");
  await tell(north);
  await centre.time.pass(SECOND);
  await until("the warning", () => JSON.stringify(centre.log).includes("is nearly full"));
  assert.deepEqual(stored(centre), []);
  assert.equal((await rows(centre)).length, 1);
});

Deno.test("the list of gateways needs the scope of the clients' list", async () => {
  await using centre = new InProcessServer();
  const lines = ["sessions", "overview"].map((name) =>
    `${name}:${cheapHash("secret")}:/v1/operations/${name}\n`
  );
  Deno.writeTextFileSync(`${centre.place.directory}/operators`, lines.join(""));
  await centre.start();
  assert.equal((await centre.request(LIST, "GET", "sessions")).status, 200);
  assert.equal((await centre.request(LIST, "GET", "overview")).status, 403);
});

Deno.test("D18.74 gateways in trouble are one line and a metric, and their findings outlast a restart", async () => {
  await using centre = await InProcessServer.start({ alerts: "broker: true" });
  using open = new DisposableStack();
  const add = async (name: string, report = {}) => {
    await tell(open.use(await standIn(centre, name)), report);
    await centre.time.pass(SECOND);
  };
  await add("well", { findings: "of another form" });
  await add("old", { version: "0.1.0" });
  assert.deepEqual(await centre.problems("gateways"), []);
  await add("late", { waiting: 5, age: 60 });
  await add("warned", { findings: [["dead_letters", "$&"], ["constructor", ""]], omitted: 3 });
  assert.deepEqual(await centre.problems("gateways"), [
    "warning: Of 4 gateways, 1 is behind, 1 has warnings",
  ]);
  assert.deepEqual((await rows(centre)).map(({ client_id }) => client_id), [
    "late",
    "warned",
    "old",
    "well",
  ]);
  const where = { hostname: "127.0.0.1", port: centre.operationsPort };
  const { body } = await ask(where, "/metrics", basic("operator", "secret"));
  for (const [name, type] of GATEWAY_CATALOGUE) assert.ok(body.includes(`TYPE ${name} ${type}`));
  assert.deepEqual(body.match(/(?<=^saguin_gateways\{state=")\w+(?="\} 1$)/gm), [
    "behind",
    "warnings",
    "old",
    "connected",
  ]);
  await centre.restart();
  await centre.time.pass(70 * SECOND);
  assert.deepEqual(await centre.problems("gateways"), ["warning: Of 4 gateways, 4 are down"]);
  assert.doesNotMatch(JSON.stringify(centre.log), /gateways\/process/);
  const [{ findings, findings_omitted }] = (await centre.answer(`${LIST}?filter=warned`)).rows;
  assert.match(findings[0].text, /^Queue \$& has dead letters/);
  assert.match(findings[1].text, /^It reports “constructor”/);
  assert.equal(findings_omitted, 3);
});

Deno.test("D18.74 the centre has words for every alert of the manual", () => {
  const page = Deno.readTextFileSync(`${ROOT}/rfcs/manual/reference/broker-alerts.md`);
  const kinds = page.split("\n## ")[0].match(
    /(?<=^\| `)\w+/gm,
  )!;
  for (const kind of [...kinds, ...CRITICAL_KINDS]) {
    assert.doesNotMatch(findingInWords([kind, ""]).text, /no words/);
  }
});
