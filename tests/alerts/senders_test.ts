import assert from "node:assert/strict";
import { INT32, sparkplug } from "../ingest/sparkplug.ts";
import { openDatabase } from "../support/database.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { DEAD, HOT, said, siteWith } from "./sparkplug_site.ts";

const HOUR = 3_600_000;

Deno.test("K17 the births, data and deaths of a Sparkplug sender have one alert", async () => {
  await using site = await siteWith({
    hot: HOT,
    data: { ...HOT, topic: "spBv1.0/g/DDATA/#" },
    born: { ...HOT, topic: "spBv1.0/g/DBIRTH/#" },
    dead: DEAD,
    kind: { ...DEAD, topic: undefined },
  });
  await site.publish(said("NBIRTH", "n", 7), said("NBIRTH", "n", 0), said("DBIRTH", "n/vat", 95));
  await site.expect("hot/spBv1.0/g/DDATA/n/vat firing 95", "born/spBv1.0/g/DBIRTH/n/vat firing 95");
  // The values are dated by a clock that is behind that of the birth.
  await site.publish(said("DDATA", "n/vat", 96, Date.now() - 30_000));
  await site.expect("data/spBv1.0/g/DDATA/n/vat firing 96");

  await site.publish(said("NDEATH", "n", 7), said("DCMD", "n/vat", 0));
  await site.restart("kill");
  assert.deepEqual(await site.retained("$SYS/alerts/dead/#"), {});
  const last = async (query: string) => (await site.get(`ingest/edge/last?${query}`)).rows;
  assert.deepEqual(await last("topic=spBv1.0/g/NDEATH/n"), []);
  await site.publish(said("NDEATH", "n", 0, Date.now() - HOUR));
  await site.expect(
    "dead/spBv1.0/g/NDEATH/n firing NDEATH",
    "kind/spBv1.0/g/NDATA/n firing NDEATH",
  );
  assert.equal((await last("by=node&values=kind"))[0].kind, "NDEATH");

  // The node has lost two hours of its clock.
  await site.restart("kill");
  const back = Date.now() - 2 * HOUR;
  await site.publish(said("NBIRTH", "n", 1, back), said("DBIRTH", "n/vat", 20, back));
  await site.expect(
    "dead/spBv1.0/g/NDEATH/n resolved NBIRTH",
    "kind/spBv1.0/g/NDATA/n resolved NBIRTH",
    "hot/spBv1.0/g/DDATA/n/vat resolved 20",
    "data/spBv1.0/g/DDATA/n/vat resolved 20",
    "born/spBv1.0/g/DBIRTH/n/vat resolved 20",
  );
  assert.equal((await last("by=device&device=vat&values=temp"))[0].temp, 20);
  await site.publish(said("DDATA", "n/vat", 81, back + 1));
  await site.expect("hot/spBv1.0/g/DDATA/n/vat firing 81", "data/spBv1.0/g/DDATA/n/vat firing 81");
});

Deno.test("K17 a new rule judges a sender's last row, but no outdated NDEATH", async () => {
  await using site = await siteWith({ other: { table: "zigbee", silent_for: "1d" } });
  const others = Array.from({ length: 300 }, () => said("DDATA", "n/cooled"));
  await site.publish(
    said("NBIRTH", "n", 2),
    said("NBIRTH", "n", 3),
    ...["hot", "cooled", "reborn"].map((name) => said("DBIRTH", `n/${name}`, 90)),
    said("DDATA", "n/cooled", 20),
    ...others,
    said("DDATA", "n/reborn", 91),
    said("DBIRTH", "n/reborn", 21),
    said("NDEATH", "n", 2),
    said("NBIRTH", "m", 0),
    said("NDEATH", "m", 0, Date.now() - HOUR),
  );
  site.document.alerts.rules = { hot: HOT, dead: DEAD };
  await site.reload();
  await site.expect("hot/spBv1.0/g/DDATA/n/hot firing 90", "dead/spBv1.0/g/NDEATH/m firing NDEATH");
});

Deno.test("K17 a birth counts whatever its time is, but no repeat or restart undoes later data", async () => {
  await using site = await siteWith({ hot: HOT });
  const now = Date.now();
  const [birth, data] = [
    said("DBIRTH", "n/a", 20, now - 1_000),
    said("DDATA", "n/b", 21, now - 1_000),
  ];
  await site.publish(
    ...[birth, said("DDATA", "n/a", 90), said("DDEATH", "n/a"), birth, birth],
    ...[data, said("DDEATH", "n/b"), said("DBIRTH", "n/b", 91), data],
    ...[said("DDATA", "n/c", 22), said("DBIRTH", "n/c", 92, now - HOUR)],
    said("DBIRTH", "n/d", 23),
  );
  await site.publish(
    said("DDATA", "n/d", 93, now - 60_000),
    ...Array.from({ length: 200 }, () => said("DDATA", "n/d")),
    said("DDATA", "n/b", 7, now - HOUR, 1),
  );
  const names = ["a", "b", "c", "d"];
  await site.expect(...names.map((name, n) => `hot/spBv1.0/g/DDATA/n/${name} firing ${90 + n}`));
  const temps = async (path: string) => (await site.get(path)).rows.map(({ temp }) => temp);
  assert.deepEqual(await temps("ingest/edge/last?topic=%2B/g/DDATA/n/b"), [21]);
  assert.deepEqual(await temps("ingest/edge/last?by=device&device=a&values=temp"), [90]);
  for (const query of ["devices?", "last?values=temp&"]) {
    assert.deepEqual(
      await temps(`ingest/edge/${query}by=_sender&topic=%2B/g/DDATA/n/a`),
      [90],
      query,
    );
  }

  // A changed rule judges the stored rows again.
  site.document.alerts.rules.hot = { ...HOT, above: 81 };
  await site.restart("kill");
  await site.publish(birth, said("DDATA", "n/marker", 99));
  await site.expect("hot/spBv1.0/g/DDATA/n/marker firing 99");
});

Deno.test("K17 a new rule on silence knows a repeated birth", async () => {
  await using site = await siteWith({ hot: HOT });
  const birth = said("DBIRTH", "n/vat", 1, Date.now() - 1_000);
  await site.publish(birth, said("DDATA", "n/vat", 2));
  site.document.alerts.rules.silent = { table: "edge", silent_for: "1s" };
  await site.reload();
  await site.expect("silent/spBv1.0/g/DDATA/n/vat firing null");
  await site.restart("kill");
  await site.publish(birth, said("DDATA", "n/marker", 99));
  assert.equal((await site.retained())["silent/spBv1.0/g/DDATA/n/vat"], "firing");
  assert.ok((await site.told()).every(({ state }) => state === "firing"));
});

Deno.test("K17 deaths and commands end no silence, and have none of their own", async () => {
  await using site = await siteWith({ silent: { table: "edge", silent_for: "1s" } });
  await site.publish(
    said("DBIRTH", "n/vat", 1),
    said("DCMD", "n/other", 1),
    said("NDEATH", "m", 1),
  );
  await site.expect("silent/spBv1.0/g/DDATA/n/vat firing null");
  await site.publish(said("DCMD", "n/vat", 1), said("DDEATH", "n/vat"), said("NDEATH", "n", 0));
  site.document.alerts.rules.silent.silent_for = "1h";
  await site.restart("kill");
  await site.publish(said("DBIRTH", "n/marker", 1));
  assert.deepEqual(await site.retained(), { "silent/spBv1.0/g/DDATA/n/vat": "firing" });
  await site.publish(said("DBIRTH", "n/vat", 1));
  await site.expect("silent/spBv1.0/g/DDATA/n/vat resolved null");
});

Deno.test("K18 history after a birth is told once, and the birth's value holds again", async () => {
  await using site = await siteWith({ hot: HOT });
  const start = Date.now() - HOUR;
  const history = (name: string, ...values: number[]) =>
    values.map((value, n) => said("DDATA", `n/${name}`, value, start + 1_000 * (n + 1), 1));
  await site.publish(said("DDATA", "n/cooled", 90, start));
  await site.expect("hot/spBv1.0/g/DDATA/n/cooled firing 90");
  await site.publish(
    said("DBIRTH", "n/cooled", 20),
    ...history("cooled", 91, 21),
    said("DBIRTH", "n/hot", 92),
    ...history("hot", 22, 23),
    said("DBIRTH", "n/thawed", 24),
    ...history("thawed", 93, 25, 94),
  );
  await site.restart("kill");
  await until("the end of the history", async () => (await site.told()).length >= 7, 20_000, 250);
  await site.expect(
    "hot/spBv1.0/g/DDATA/n/cooled resolved 20",
    "hot/spBv1.0/g/DDATA/n/hot firing 92",
    ...["firing 93", "resolved 25", "firing 94", "resolved 24"]
      .map((change) => `hot/spBv1.0/g/DDATA/n/thawed ${change}`),
  );
});

Deno.test("K17 a metric that has the name of a mark is none", async () => {
  await using site = await siteWith({ hot: HOT });
  const flags = ["historical", "outdated"].map((name) => ({ name, type: 11, flag: 1 as const }));
  const early = Date.now() - HOUR;
  await site.publish(
    ...["a", "b"].map((name) => said("DBIRTH", `n/${name}`, 20)),
    said("DDEATH", "n/a"),
    ["spBv1.0/g/DDATA/n/a", sparkplug(early, { name: "T", type: INT32, int: 21 }, ...flags)],
    ["spBv1.0/g/DDEATH/n/b", sparkplug(early, ...flags)],
  );
  const rows = async (query: string) => (await site.get(`ingest/edge/${query}by=_sender`)).rows;
  assert.deepEqual((await rows("last?values=temp&")).map(({ temp }) => temp), [21, 20]);
  assert.deepEqual((await rows("devices?")).map(({ temp, _dead }) => [temp, Boolean(_dead)]), [
    [21, false],
    [20, true],
  ]);
});

Deno.test("N35 deaths, and births with the same metrics, wait for a commit", async () => {
  await using site = await siteWith({ hot: HOT }, undefined, { qos0_commit_interval: "1m" });
  await site.publish(said("NBIRTH", "n", 0), said("DBIRTH", "n/a", 20));
  using client = await WireClient.connected(site.broker.port);
  await client.subscribe({ packetId: 1, subscriptions: [{ filter: "spBv1.0/#", qos: 0 }] });
  await client.expectSuback(1, [0]);
  const send = async ([topic, payload]: ReturnType<typeof said>) => {
    await client.publish({ topic, payload, qos: 0 });
    await client.expect("publish");
  };
  const stored = () => {
    using database = openDatabase(site.broker.database);
    return database.prepare("SELECT count(*) AS n FROM edge").get()!.n as number;
  };
  let bdSeq = 0;
  // The start writes a little, which takes the first rows along.
  await until("rows that wait", async () => {
    await site.get("ingest/edge?limit=1");
    const before = stored();
    await send(said("DDEATH", "n/a"));
    await send(said("NBIRTH", "n", ++bdSeq));
    await send(said("DBIRTH", "n/a", 20));
    return stored() === before;
  });
  await send(said("DDEATH", "n/a", undefined, Date.now() - HOUR));
  const kinds = async () =>
    (await site.get("ingest/edge/last?by=device&device=a&values=kind")).rows.map(({ kind }) =>
      kind
    );
  assert.deepEqual(await kinds(), ["DDEATH"]);
  await site.restart("kill");
  assert.deepEqual(await kinds(), ["DDEATH"]);

  const before = stored();
  using node = await WireClient.connected(site.broker.port);
  const [topic, payload] = said("DBIRTH", "n/new", 1);
  await node.publish({ topic, payload, qos: 0 });
  await until("the birth", () => stored() > before);
});
