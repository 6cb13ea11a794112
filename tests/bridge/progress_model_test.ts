/** Seeded bad days of a gateway and its centre. `progress_model.ts` has both ends. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { CAMPAIGN } from "../support/campaign.ts";
import { Centre, Fleet, HOMES } from "./progress_model.ts";

const SEEDED = {
  seed: Number(Deno.env.get("SAGUIN_SEED") ?? 66),
  numRuns: 500 * CAMPAIGN,
};
const TOPICS = Object.keys(HOMES);
const topicOf = (n) => TOPICS[n % TOPICS.length];
const toggle = (set, item) => set.delete(item) || set.add(item);

/** Each event gets the fleet, a number to choose by, and what the day has to remember. */
const WORK = {
  publish: (fleet, n) => fleet.publish(topicOf(n)),
  publishMany(fleet, n) {
    for (let left = 5; left > 0; left--) fleet.publish(topicOf(n >> left));
  },
  send(fleet, n) {
    fleet.connect();
    for (let left = n % 4; left >= 0; left--) fleet.gateway.read();
    for (let left = n % 3; left >= 0; left--) fleet.carryUp();
  },
  commit: ({ centre }, n) => centre.commit(n % 2, n % 3 === 0),
  answer(fleet, n) {
    for (let left = n % 3; left >= 0; left--) fleet.carryDown();
  },
  save: (fleet) => fleet.save(),
  run: (fleet) => fleet.run(),
  tick: ({ gateway }) => gateway.tick(),
};

const FAULTS = {
  cut: ({ gateway }) => gateway.cut(),
  killGateway: ({ gateway }) => gateway.start(),
  killCentre({ gateway, centre }) {
    gateway.cut();
    centre.kill();
  },
  refuse: ({ centre }, n) => toggle(centre.refused, topicOf(n)),
  failCommits: ({ centre }, n) => toggle(centre.failing, topicOf(n)),
  retry: ({ gateway }, n) => gateway.catchUp(topicOf(n)),
};

const CENTRE_LOSSES = {
  backUpCentre: ({ centre }, _, day) => day.centres.push(structuredClone(centre.disks)),
  restoreCentre(fleet, n, day) {
    const { centre } = fleet;
    const backup = day.centres[n % (day.centres.length + 1)];
    FAULTS.killCentre(fleet);
    for (const at of centre.disks.keys()) {
      if ((n >> 4) % 3 !== at) {
        centre.disks[at] = structuredClone(backup?.[at] ?? { ids: [], notes: {} });
      }
    }
  },
};

const LOST_POSITIONS = {
  losePosition({ gateway }) {
    gateway.disk.position = undefined;
    gateway.start();
  },
  losePositionAndNotes({ gateway, centre }, n) {
    // A salvage takes longer than a commit.
    for (const at of centre.disks.keys()) centre.commit(at);
    gateway.disk.position = undefined;
    gateway.disk.note = undefined;
    if (n % 2 > 0) gateway.disk.held = {};
    gateway.start();
  },
};

/**
 * Leaves out the days on which the bridge is in doubt about a refused record, and sends it again: the
 * refusal of a repeat, and a second loss after a refusal.
 */
function withoutDoubt(losses) {
  const guarded = (loss) => (fleet, n, day) => {
    if (day.hadRefusals && day.hadLoss) return;
    day.hadLoss ||= loss !== CENTRE_LOSSES.backUpCentre;
    loss(fleet, n, day);
  };
  const fromRest = (refusal) => (fleet, n, day) => {
    fleet.run();
    day.hadRefusals = true;
    refusal(fleet, n);
  };
  return {
    ...Object.fromEntries(Object.entries(losses).map(([name, loss]) => [name, guarded(loss)])),
    refuse: fromRest(FAULTS.refuse),
    failCommits: fromRest(FAULTS.failCommits),
  };
}

const GATEWAY_LOSSES = {
  backUpGateway: ({ gateway }, _, day) => day.gateways.push(structuredClone(gateway.disk)),
  restoreGateway(fleet, n, { gateways }) {
    const { gateway, centre } = fleet;
    if (gateways.length === 0) return;
    // A restore takes longer than a commit.
    for (const at of centre.disks.keys()) centre.commit(at);
    // The later backups are of a log that is now given up.
    gateways.length = 1 + n % gateways.length;
    gateway.disk = structuredClone(gateways.at(-1));
    fleet.ledger = gateway.disk.log.slice(1);
    gateway.start();
  },
  loseNote({ gateway }) {
    gateway.disk.note = undefined;
    gateway.start();
  },
};

function seekBack({ gateway }, n) {
  const lowestUnsent = Math.min(gateway.position, ...gateway.held.values());
  gateway.seek(1 + n % lowestUnsent, "operator", n % 5 === 0);
}

function losePositionAndHeld(fleet) {
  fleet.gateway.disk.held = {};
  LOST_POSITIONS.losePosition(fleet);
}

/** The other rule goes, and has sent some records. Its position is inherited unless that is lost too. */
function mergeRules(fleet, n) {
  const { gateway, gateway: { disk }, centre } = fleet;
  if (gateway.carriesAll) return;
  for (const at of centre.disks.keys()) centre.commit(at);
  const sentTo = n % 2 === 0 ? 1 : 1 + (n >> 1) % disk.log.length;
  const sent = disk.log.slice(1, sentTo).filter(({ topic }) => topic === "other");
  fleet.ledger = fleet.ledger.filter((record) => !sent.includes(record));
  disk.position &&= Math.min(disk.position, sentTo);
  gateway.start(sentTo);
}

function retain({ gateway: { disk } }, n) {
  disk.floor += n % (disk.log.length - disk.floor + 1);
}

/** Runs days of these events, recovers from each, and has `judge` look at the result. */
async function afterDays(events, judge) {
  const all = { ...WORK, ...FAULTS, ...events };
  const event = fc.tuple(fc.constantFrom(...Object.keys(WORK), ...Object.keys(all)), fc.nat(1_023));
  const setUp = fc.record({ databases: fc.constantFrom(1, 2), resendsLost: fc.boolean() });
  await fc.assert(
    fc.property(setUp, fc.array(event, { maxLength: 120, size: "max" }), (options, day) => {
      const [fleet, memory] = [new Fleet(options), { centres: [], gateways: [] }];
      for (const [name, n] of day) all[name](fleet, n, memory);
      fleet.recover();
      judge(fleet);
    }),
    SEEDED,
  );
}

const missing = (fleet) => fleet.copies().filter(({ copies }) => copies === 0);
const eachOnce = (fleet) =>
  assert.deepEqual(fleet.copies().filter(({ copies }) => copies !== 1), []);

Deno.test("D18.32 cuts, kills and refusals of either end are no loss, and double nothing", () =>
  afterDays({}, (fleet) => {
    eachOnce(fleet);
    assert.equal(fleet.gateway.losses, 0);
  }));

Deno.test("a centre that goes back gets exactly what it lacks", () =>
  afterDays(withoutDoubt(CENTRE_LOSSES), eachOnce));

Deno.test("D18.53 a gateway that loses its position, or its note too, doubles nothing", () =>
  afterDays(withoutDoubt(LOST_POSITIONS), (fleet) => {
    eachOnce(fleet);
    assert.equal(fleet.gateway.losses, 0);
  }));

Deno.test("D18.53 nothing is missing if a lost position meets a centre that has gone back", () =>
  afterDays(
    { ...CENTRE_LOSSES, losePosition: LOST_POSITIONS.losePosition, losePositionAndHeld },
    (fleet) => assert.deepEqual(missing(fleet), []),
  ));

Deno.test("D18.53 a restored gateway skips no record for the one that had its offset", () =>
  afterDays({ ...GATEWAY_LOSSES, ...LOST_POSITIONS, losePositionAndHeld }, (fleet) => {
    assert.deepEqual(missing(fleet), []);
    assert.equal(fleet.gateway.losses, 0);
  }));

Deno.test("D18.53 a lost position does not cut a seek short", () =>
  afterDays(
    { seekBack, losePosition: LOST_POSITIONS.losePosition, losePositionAndHeld },
    (fleet) => assert.deepEqual(missing(fleet), []),
  ));

Deno.test("a rule that has taken topics over refills them, or says where it cannot", () =>
  afterDays({ ...CENTRE_LOSSES, mergeRules }, (fleet) => {
    const { progress, disk: { log } } = fleet.gateway;
    const doubted = log.slice(1, progress.notices.unknownBelow ?? 1).map(({ id }) => id);
    assert.deepEqual(missing(fleet).filter(({ id }) => !doubted.includes(id)), []);
  }));

Deno.test("a rule that takes topics over during a refill sends them all", () => {
  const fleet = new Fleet({ databases: 1, resendsLost: true });
  for (const topic of ["other", "a"]) fleet.publish(topic);
  fleet.run();
  CENTRE_LOSSES.restoreCentre(fleet, 64, { centres: [] });
  WORK.send(fleet, 1);
  mergeRules(fleet, 0);
  fleet.recover();
  assert.deepEqual(missing(fleet), []);
});

Deno.test("a backup from after a merge of rules with nothing unsent raises no doubt", () => {
  const fleet = new Fleet({ databases: 1, resendsLost: true });
  fleet.publish("a");
  fleet.run();
  fleet.gateway.start(2);
  const backup = structuredClone(fleet.centre.disks);
  fleet.publish("other");
  fleet.run();
  CENTRE_LOSSES.restoreCentre(fleet, 64, { centres: [backup] });
  fleet.recover();
  eachOnce(fleet);
  assert.equal(fleet.gateway.progress.notices.unknownBelow, undefined);
});

Deno.test("a centre that starts empty and is then restored gets what its backup owed", () => {
  const fleet = new Fleet({ databases: 1, resendsLost: false });
  const { centre } = fleet;
  centre.refused.add("b");
  for (const topic of ["b", "a"]) fleet.publish(topic);
  fleet.run();
  const backup = structuredClone(centre.disks);
  centre.refused.clear();
  fleet.run();
  CENTRE_LOSSES.restoreCentre(fleet, 64, { centres: [] });
  fleet.run();
  CENTRE_LOSSES.restoreCentre(fleet, 64, { centres: [backup] });
  fleet.publish("b");
  fleet.recover();
  eachOnce(fleet);
});

Deno.test("D18.53 a rule that takes topics over does not count what it has passed as sent", () =>
  afterDays({ mergeRules, ...LOST_POSITIONS }, (fleet) => assert.deepEqual(missing(fleet), [])));

Deno.test("only what retention has deleted stays missing", () =>
  afterDays({ ...CENTRE_LOSSES, retain }, (fleet) => {
    const { log, floor } = fleet.gateway.disk;
    const deleted = new Set(log.slice(1, floor).map(({ id }) => id));
    assert.deepEqual(missing(fleet).filter(({ id }) => !deleted.has(id)), []);
  }));

function sendEach(fleet, ...topics) {
  for (const topic of topics) {
    fleet.publish(topic);
    fleet.run();
  }
}

Deno.test("a parked topic that has caught up since the backup is refilled", () => {
  for (const parkedAtBackup of [true, false]) {
    for (const laterTopic of "ab") {
      const fleet = new Fleet({ databases: 1, resendsLost: false });
      const { centre } = fleet;
      sendEach(fleet, "a");
      let backup = structuredClone(centre.disks);
      centre.refused.add("b");
      sendEach(fleet, "b", "b");
      if (parkedAtBackup) {
        sendEach(fleet, "a");
        backup = structuredClone(centre.disks);
      }
      fleet.recover();
      CENTRE_LOSSES.restoreCentre(fleet, 16, { centres: [backup] });
      // Later records overtake the lost ones while the bridge waits for a seek, and are parked too.
      centre.refused.add("b");
      sendEach(fleet, laterTopic, laterTopic);
      fleet.recover();
      eachOnce(fleet);
    }
  }
});

Deno.test("a refusal during the refill of one database doubles nothing in the other", () => {
  const fleet = new Fleet({ databases: 2, resendsLost: true });
  // The first database stores its last note while a record that it does not need is on its way.
  for (const topic of ["second", "both", "second", "both"]) fleet.publish(topic);
  fleet.run();
  fleet.centre.refused.add("both");
  CENTRE_LOSSES.restoreCentre(fleet, 0, { centres: [] });
  fleet.connect();
  FAULTS.killCentre(fleet);
  fleet.run();
  fleet.recover();
  eachOnce(fleet);
});

Deno.test("a refill that ends after a restart leaves no loss in the note", () => {
  for (const resendsLost of [true, false]) {
    const fleet = new Fleet({ databases: 1, resendsLost });
    const { gateway } = fleet;
    sendEach(fleet, "a", "a");
    CENTRE_LOSSES.restoreCentre(fleet, 16, { centres: [] });
    fleet.connect();
    const { id, loss } = gateway.disk.note;
    gateway.start();
    assert.equal(gateway.progress.state.name, resendsLost ? "resending" : "waiting");
    assert.partialDeepStrictEqual(gateway.disk.note, { id, loss });
    fleet.recover();
    fleet.save();
    assert.equal(gateway.disk.note.loss, undefined);
    gateway.start();
    assert.equal(gateway.progress.state.name, "current");
    eachOnce(fleet);
  }
});

Deno.test("lost records that retention has deleted are counted", () => {
  const fleet = new Fleet({ databases: 1, resendsLost: true });
  sendEach(fleet, "a", "a", "a", "a", "a");
  fleet.gateway.disk.floor = 4;
  CENTRE_LOSSES.restoreCentre(fleet, 16, { centres: [] });
  fleet.recover();
  assert.equal(fleet.gateway.progress.notices.deleted, 3);
  assert.deepEqual(fleet.centre.disks[0].ids, ["id3", "id4"]);
});

Deno.test("D18.54 lone readings need no report", () => {
  const fleet = new Fleet({ databases: 1, resendsLost: true });
  const { gateway, centre } = fleet;
  sendEach(fleet, "a");
  const before = centre.reports;
  sendEach(fleet, ...Array(100).fill("b"));
  assert.equal(centre.reports, before);

  // Even so, a gateway that was killed misses the last of them.
  const day = { centres: [structuredClone(centre.disks)] };
  sendEach(fleet, "a");
  gateway.start();
  CENTRE_LOSSES.restoreCentre(fleet, 16, day);
  fleet.recover();
  assert.equal(gateway.losses, 1);
  eachOnce(fleet);
});

Deno.test("a seek before the loss is known refills in order, without a second one", () => {
  const fleet = new Fleet({ databases: 1, resendsLost: false });
  sendEach(fleet, "a");
  const day = { centres: [structuredClone(fleet.centre.disks)] };
  sendEach(fleet, "a", "a");
  CENTRE_LOSSES.restoreCentre(fleet, 16, day);
  fleet.publish("a");
  fleet.gateway.seek(1, "operator");
  fleet.run();
  assert.equal(fleet.gateway.progress.state.name, "current");
  assert.deepEqual(fleet.centre.disks[0].ids, ["id0", "id1", "id2", "id3"]);
});

Deno.test("D18.53 a gateway without a position sends what an empty centre lacks, without a seek", () => {
  const fleet = new Fleet({ databases: 1, resendsLost: false });
  sendEach(fleet, "other", "a", "a");
  CENTRE_LOSSES.restoreCentre(fleet, 16, { centres: [] });
  LOST_POSITIONS.losePosition(fleet);
  fleet.run();
  assert.equal(fleet.gateway.progress.state.name, "current");
  eachOnce(fleet);
});

Deno.test("D18.53 without a position, a centre that has lost a whole stream gets what came before it", () => {
  const fleet = new Fleet({ databases: 1, resendsLost: true });
  for (const topic of "aa") fleet.publish(topic);
  fleet.gateway.seek(3, "operator");
  sendEach(fleet, "a");
  CENTRE_LOSSES.restoreCentre(fleet, 16, { centres: [] });
  LOST_POSITIONS.losePosition(fleet);
  fleet.recover();
  eachOnce(fleet);
});

Deno.test("D18.53 a refused record is sent although a kill loses its held topic, and then the position is lost", () => {
  const fleet = new Fleet({ databases: 1, resendsLost: false });
  const { gateway, centre } = fleet;
  sendEach(fleet, "other");
  const before = structuredClone(gateway.disk);
  centre.refused.add("b");
  sendEach(fleet, "b");
  // Of the last save, only the stream's note has reached the disk.
  Object.assign(gateway.disk, { position: before.position, held: {}, heldTo: before.heldTo });
  gateway.start();
  FAULTS.killCentre(fleet);
  LOST_POSITIONS.losePosition(fleet);
  fleet.recover();
  assert.deepEqual(centre.disks[0].ids, ["id1"]);
});

Deno.test("D18.32 a kill within a seek forward makes the skipped records no loss", () => {
  const fleet = new Fleet({ databases: 1, resendsLost: true });
  sendEach(fleet, "a", "a");
  for (const topic of "ab") fleet.publish(topic);
  fleet.gateway.seek(5, "operator", true);
  fleet.recover();
  assert.equal(fleet.gateway.losses, 0);
  assert.deepEqual(fleet.centre.disks[0].ids, ["id0", "id1"]);
});

Deno.test("D18.55 a centre that was restored while the bridge was at another one waits for a seek", () => {
  for (const isRestored of [true, false]) {
    const fleet = new Fleet({ databases: 1, resendsLost: true });
    const { gateway, centre: first } = fleet;
    const moveTo = (centre, address) => {
      gateway.start();
      Object.assign(fleet, { centre, address });
    };
    sendEach(fleet, "a");
    const day = { centres: [structuredClone(first.disks)] };
    sendEach(fleet, "a");
    if (isRestored) CENTRE_LOSSES.restoreCentre(fleet, 16, day);
    moveTo(new Centre(1), "other");
    sendEach(fleet, "a");
    assert.equal(gateway.losses, 0);
    moveTo(first, "centre");
    sendEach(fleet, "a");
    assert.equal(gateway.progress.state.name, isRestored ? "waiting" : "current");
    fleet.recover();
    const expected = isRestored ? ["id0", "id3", "id1", "id2"] : ["id0", "id1", "id3"];
    assert.deepEqual(first.disks[0].ids, expected);
  }
});

Deno.test("D18.55 an empty centre at an address where the stream has been is no other peer", () => {
  const fleet = new Fleet({ databases: 1, resendsLost: true });
  for (const address of ["one", "two"]) {
    fleet.gateway.cut();
    fleet.address = address;
    sendEach(fleet, "a");
  }
  CENTRE_LOSSES.restoreCentre(fleet, 16, { centres: [] });
  fleet.address = "one";
  fleet.recover();
  eachOnce(fleet);
});
