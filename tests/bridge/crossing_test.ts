/** Two changes of one topic pass each other on the link of a rule with `direction: both`. */
import assert from "node:assert/strict";
import { TwoWayLink, UnseenChange } from "../../src/broker/peers/two_way.ts";
import { retainedText } from "../../src/storage/notes/rows.ts";
import { openDatabase } from "../support/database.ts";
import { until } from "../support/wait.ts";
import { healed, retained, storedAt } from "./disks.ts";
import { BadLink } from "./peers.ts";
import { BridgeSite, CHANNELS, Ear, numbered, publish, rule, to } from "./sites.ts";

/** Waits for the next millisecond, so that the next publish is newer than the last one. */
function later(): Promise<unknown> {
  const now = Date.now();
  return until("the clock to advance", () => Date.now() > now + 1);
}

async function valuesAt(site: BridgeSite, name: string): Promise<string[]> {
  const lines = [...await storedAt(site, `state/${name}`), ...await storedAt(site, `kept/${name}`)];
  return lines.filter((line) => !line.includes("/filler/")).sort();
}

Deno.test("D18.20 the newer value wins if two changes pass each other on the link", async (t) => {
  const more = 'ingest: {routes: [{filter: "+/+/a/1", table: history}]}\n';
  await using centre = await BridgeSite.start({ more });
  using link = new BadLink(centre);
  const rules = [rule("both", "state/+/a/#"), rule("both", "kept/+/a/#")];
  const bridges = { up: to(link, rules, { receive_maximum: 8 }) };
  const channels = `${CHANNELS}\nnoted: {type: append, filter: "kept/z/a/2"}`;
  await using gateway = await BridgeSite.start({ bridges, channels, more });
  await healed(gateway);

  await t.step("the centre does not store an older value over its own change", async () => {
    using ear = await Ear.at(centre, "+/x/a/#");
    const [up, down] = [link.stall("up"), link.stall("down")];
    const topics = ["kept/x/a/1", "kept/x/a/2", "state/x/a/1", "state/x/a/2"];
    const markers = ["kept/x/a/filler/1=1", "state/x/a/filler/1=1"];
    await publish(
      gateway,
      ...[...topics.map((topic) => `${topic}=older`), ...markers].map(retained),
    );
    await later();
    const newer = ["kept/x/a/1=newer", "state/x/a/1=newer"];
    await publish(centre, ...[...newer, "kept/x/a/2=", "state/x/a/2="].map(retained));
    up();
    await ear.upTo(markers);
    const atCentre = await valuesAt(centre, "x");
    // The centre's changes are lost with the connection.
    link.cut();
    down();
    assert.deepEqual(atCentre, newer);
    await gateway.bridge(({ reconnects }) => reconnects > 0);
    await healed(gateway);
    for (const site of [gateway, centre]) assert.deepEqual(await valuesAt(site, "x"), newer);
  });

  await t.step("the gateway does not store an older value that waited at the centre", async () => {
    using far = await Ear.at(centre, "kept/y/a/1");
    using near = await Ear.at(gateway, "kept/y/a/#");
    const down = link.stall("down");
    // These values fill the bridge's window, so the centre gets the newer value before it sends the older.
    const fillers = numbered(8, (n) => `kept/y/a/filler/${n}=1`);
    const marker = "kept/y/a/filler/last=1";
    await publish(centre, ...[...fillers, "kept/y/a/1=older", marker].map(retained));
    await later();
    await publish(gateway, retained("kept/y/a/1=newer"));
    await far.upTo(["kept/y/a/1=newer"]);
    down();
    assert.ok(!(await near.upTo([marker])).includes("kept/y/a/1=older"));
    for (const site of [gateway, centre]) {
      assert.deepEqual(await valuesAt(site, "y"), ["kept/y/a/1=newer"]);
    }
  });

  await t.step("an append channel at the gateway gets the centre's older value", async () => {
    using far = await Ear.at(centre, "kept/z/a/2");
    using near = await Ear.at(gateway, "kept/z/a/2");
    const down = link.stall("down");
    const fillers = numbered(8, (n) => `kept/z/a/filler/${n}=1`);
    await publish(centre, ...[...fillers, "kept/z/a/2=older"].map(retained));
    await later();
    await publish(gateway, retained("kept/z/a/2=newer"));
    await far.upTo(["kept/z/a/2=newer"]);
    down();
    await near.upTo(["kept/z/a/2=older"]);
  });

  await t.step("the gateway keeps its unacknowledged value against an older one", async () => {
    // The earlier values must not fill the bridge's window while the link is stalled.
    await healed(gateway);
    using near = await Ear.at(gateway, "kept/w/a/#");
    const [up, down] = [link.stall("up"), link.stall("down")];
    const marker = "kept/w/a/filler/last=1";
    await publish(centre, ...["kept/w/a/1=older", marker].map(retained));
    await later();
    await publish(gateway, retained("kept/w/a/1=newer"));
    down();
    assert.ok(!(await near.upTo([marker])).includes("kept/w/a/1=older"));
    up();
    await healed(gateway);
  });

  await t.step("the tables of both brokers have the older values too", async () => {
    const wanted = ["kept/w/a/1", "kept/x/a/1", "kept/y/a/1", "state/x/a/1"];
    for (const { broker } of [gateway, centre]) {
      await broker.stop();
      using db = openDatabase(broker.database);
      const older = db.prepare("SELECT DISTINCT _topic FROM history WHERE doc LIKE '%older%'");
      assert.deepEqual(older.all().map(({ _topic }) => _topic).sort(), wanted);
    }
  });
});

Deno.test("D18.20 only a stored and unacknowledged change makes a broker drop an older value", () => {
  const total = { bytes: 0 };
  const link = new TwoWayLink(undefined!, undefined!, [], total);
  const change = new UnseenChange("a", "id", 10_000);
  link.add(change);
  link.aheadMs = 5_000;
  assert.equal(link.newerThan("a", 4_999), change);
  assert.equal(link.newerThan("a", 5_001), undefined);
  // The bridge's clock has stepped back, but the change is no longer the topic's value.
  assert.equal(link.newerThan("a", 4_999), undefined);
  link.sending({ ...retainedText("a", "x"), messageId: "id" }, 7);
  link.acknowledged(7);
  assert.equal(link.newerThan("a", 0), undefined);
  assert.equal(total.bytes, 0);

  const codes: (number | undefined)[] = [];
  change.answerOlder((refusal) => codes.push(refusal?.code));
  assert.equal(codes.length, 0);
  change.decide(false);
  assert.deepEqual(codes, [0x83]);

  for (let n = 0; n < 50_000; n++) link.add(new UnseenChange(`b/${n}`, "", 10_000));
  assert.ok(total.bytes <= 4 * 1024 * 1024);
  assert.equal(link.newerThan("b/49999", 0)?.topic, "b/49999");
  link.forgetAll();
  assert.equal(total.bytes, 0);
});
