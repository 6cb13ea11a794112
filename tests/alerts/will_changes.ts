/** What a Will means to `changes` and `devices`, for either database. */
import assert from "node:assert/strict";
import { fields, INT32 } from "../ingest/sparkplug.ts";
import type { SiteOptions } from "./site.ts";
import { HOT, said, siteWith } from "./sparkplug_site.ts";
import { dies, siteWithLinks } from "./wills.ts";

const MINUTE = 60_000;

type Row = Record<string, string>;

/** Writes each row's value and its minutes from `now`, or "receipt" for a time during the test. */
function history(rows: Row[], column: string, now: number): string {
  return rows.map((row) => {
    const at = Date.parse(row.time);
    const isReceipt = at >= now && at <= Date.now();
    return `${row[column]} ${isReceipt ? "receipt" : (at - now) / MINUTE}`;
  }).join(", ");
}

export async function assertChangesEndWithWills(options?: SiteOptions) {
  const lost = { table: "links", value: "state", equals: "lost" };
  await using site = await siteWithLinks({ lost }, options);
  const now = Date.now();
  const at = (minutes: number) => now + minutes * MINUTE;
  const rows = async (query: string) => (await site.get(`ingest/links/${query}`)).rows;
  const changes = async (name: string, query = "") =>
    history(await rows(`changes?values=state&topic=links/${name}${query}`), "state", now);

  // A state that begins with "lost" is a Will. The numbers are minutes from now.
  const lives = {
    usual: ["idle -90, up -50, lost -60", "idle -90, up -50, lost receipt"],
    tied: ["up -50, lost -50", "up -50, lost receipt"],
    later: ["up -50, lost -40", "up -50, lost receipt"],
    undated: ["up -50, lost", "up -50, lost receipt"],
    future: ["up -50, lost 600", "up -50, lost receipt"],
    ahead: ["up 600, lost 590", "up 600, lost 600"],
    alone: ["lost -60", "lost receipt"],
    twice: ["up -80, lost -90, up -50, lost -60", "lost -90, up -80, lost receipt"],
    back: ["up -50, lost -60, up -20", "lost -60, up -50"],
    behind: ["up -50, lost -40, up -45", "up -50, lost -40, up receipt"],
  };
  for (const [name, [life]] of Object.entries(lives)) {
    for (const [state, minutes] of life.split(", ").map((step) => step.split(" "))) {
      const payload = { ts: minutes && at(Number(minutes)), state };
      if (state === "lost") await dies(site, `links/${name}`, payload);
      else await site.publish([`links/${name}`, payload]);
    }
  }
  await site.restart("kill");
  for (const [name, [, wanted]] of Object.entries(lives)) {
    assert.equal(await changes(name), wanted, name);
  }
  const states = async (query: string) => (await rows(query)).map(({ state }: Row) => state);
  const last = await states("last?values=state");
  assert.deepEqual(await states("devices"), last);
  for (const range of ["", `&from=${at(-55)}`, "&from=-1s", `&from=${at(5)}&to=${at(700)}`]) {
    assert.deepEqual(await states(`changes?values=state&limit=1${range}`), last, range);
    assert.deepEqual(await states(`changes?values=state&limit=1&_runs=1${range}`), last, range);
  }

  const [{ received_at: receipt }] = (await site.get("ingest/links?topic=links/usual")).rows;
  assert.equal((await rows("changes?values=state&topic=links/usual")).at(-1).time, receipt);
  const csv = await site.request("ingest/links/changes?values=state&topic=links/usual&format=csv");
  assert.equal(csv.body.trim().split(/\r?\n/).at(-1), `${receipt},links/usual,lost`);

  // A Will is in the range that holds its receipt, and in no other.
  assert.equal(await changes("usual", `&from=${at(-70)}&to=${at(-10)}`), "idle -90, up -50");
  assert.equal(await changes("usual", `&from=${at(-55)}&to=${at(-52)}`), "idle -90");
  assert.equal(await changes("usual", `&from=${at(-55)}`), lives.usual[1]);
  assert.equal(await changes("usual", `&to=${receipt}`), "idle -90, up -50");
  assert.equal(await changes("later", `&from=${at(-10)}`), "up -50, lost receipt");
  assert.equal(await changes("later", `&to=${at(-10)}`), "up -50");
  assert.equal(await changes("future", `&to=${at(300)}`), "up -50, lost receipt");
  assert.equal(await changes("usual", `&from=${at(300)}`), "lost receipt");
  assert.equal(await changes("back", `&to=${at(-55)}`), "lost -60");
  assert.equal(await changes("usual", "&state=up"), "up -50");
  assert.equal(
    await changes("usual", "&time=received_at"),
    "idle receipt, up receipt, lost receipt",
  );

  const shared = (id: string, state: string, minutes: number) => ({ ts: at(minutes), id, state });
  await site.publish(...["a", "b", "c"].map((id) => ["links/all", shared(id, "up", -50)]));
  for (const id of ["a", "b"]) await dies(site, "links/all", shared(id, "lost", -60));
  await site.publish(["links/all", shared("b", "up", -20)]);
  assert.equal(await changes("all", "&by=id"), "up -50, lost receipt, lost -60, up -50, up -50");
  assert.equal(await changes("all", `&by=id&to=${at(-10)}`), "up -50, lost -60, up -50, up -50");
}

export async function assertChangesEndWithDeaths(options?: SiteOptions) {
  await using site = await siteWith({ hot: HOT }, options);
  const now = Date.now();
  const at = (minutes: number) => now + minutes * MINUTE;
  const born = (node: string, bdSeq = 1, minutes = -50) => said("NBIRTH", node, bdSeq, at(minutes));
  const bare = (node: string, bdSeq: number) =>
    [
      `spBv1.0/g/NDEATH/${node}`,
      fields({ 2: fields({ 1: "bdSeq", 4: INT32, 10: bdSeq }) }),
    ] as const;
  const device = (type: string, node: string, minutes: number, historical?: 1) =>
    said(type, `${node}/d`, type === "DDEATH" ? undefined : 20, at(minutes), historical);
  const lives = {
    dated: [[born("dated"), said("NDEATH", "dated", 1, at(-60))], "NBIRTH -50, NDEATH receipt"],
    undated: [[born("undated"), bare("undated", 1)], "NBIRTH -50, NDEATH receipt"],
    outdated: [
      [born("outdated"), born("outdated", 2, -40), said("NDEATH", "outdated", 1, at(-30))],
      "NBIRTH -50",
    ],
    reborn: [
      [born("reborn"), said("NDEATH", "reborn", 1, at(-30)), born("reborn", 2, -40)],
      "NBIRTH -50, NDEATH -30, NBIRTH receipt",
    ],
    ordered: [
      [device("DBIRTH", "ordered", -50), device("DDEATH", "ordered", -30)],
      "DBIRTH -50, DDEATH -30",
    ],
    early: [
      [device("DBIRTH", "early", -50), device("DDEATH", "early", -60)],
      "DBIRTH -50, DDEATH receipt",
    ],
    empty: [
      [device("DBIRTH", "empty", -50), ["spBv1.0/g/DDEATH/empty/d", fields({ 3: 2 })]],
      "DBIRTH -50, DDEATH receipt",
    ],
    history: [
      [
        device("DBIRTH", "history", -50),
        device("DDEATH", "history", -30),
        device("DDATA", "history", -40, 1),
      ],
      "DBIRTH -50, DDATA -40, DDEATH -30",
    ],
  } as const;
  for (const [messages] of Object.values(lives)) await site.publish(...messages);
  for (const [node, [, wanted]] of Object.entries(lives)) {
    for (const by of ["node,device", "_sender"]) {
      const ask = async (route: string) =>
        (await site.get(`ingest/edge/${route}?by=${by}&values=kind&node=${node}`)).rows;
      const changes = await ask("changes");
      assert.equal(history(changes, "kind", now), wanted, `${node} by ${by}`);
      assert.equal((await ask("last"))[0].kind, changes.at(-1).kind, `${node} by ${by}`);
    }
    const { rows } = await site.get(
      `ingest/edge/devices?by=_sender&topic=spBv1.0/g/%2B/${node}/%23`,
    );
    assert.deepEqual(rows.map(({ _dead }: Row) => _dead), [+/DEATH \S+$/.test(wanted)], node);
  }
}
