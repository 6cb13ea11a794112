/**
 * A gateway and a centre without processes, around the two state machines of a stream's progress.
 * The rest is imitated: a reader with a window and held topics, a link, and two databases.
 */
import assert from "node:assert/strict";
import { SentProgress } from "../../src/bridge/outbound/sent_progress.ts";
import { recordPrint, shortHash } from "../../src/broker/peers/progress_format.ts";
import { findStream } from "../../src/broker/peers/progress_store.ts";
import {
  emptyNote,
  ProviderProgress,
  StreamLink,
} from "../../src/broker/peers/received_progress.ts";

/** The databases that store each topic. Another rule carries the topic `other`, at first. */
export const HOMES = { a: [0], b: [0], both: [0, 1], second: [1], nowhere: [], other: [0] };
const DATABASES = ["first", "second"];
const WINDOW = 4;

const stored = (value) => value === undefined ? undefined : JSON.parse(JSON.stringify(value));
const KEYS = Object.fromEntries(Object.keys(HOMES).map((topic) => [topic, shortHash(topic)]));

export class Centre {
  /** Each has the ids of its records, and its notes by stream. */
  disks;
  refused = new Set();
  /** A commit fails for these topics, and so leaves its note out. */
  failing = new Set();
  /** The few ids that it remembers: those which a gateway may still send for lack of an answer. */
  recentIds = new Set();
  reports = 0;
  #kept = new Map();
  #pending;
  #link;

  constructor(databases) {
    this.disks = DATABASES.slice(0, databases).map(() => ({ ids: [], notes: {} }));
    this.kill();
  }

  homesOf(topic) {
    return HOMES[topic].filter((home) => home < this.disks.length);
  }

  kill() {
    this.#kept = new Map();
    this.#pending = this.disks.map(() => []);
    this.#link = undefined;
  }

  /** @param down takes the reports and the answers for the gateway */
  judge(claim, down) {
    const notes = this.disks.map(({ notes }) => new Map(Object.entries(stored(notes)).reverse()));
    const stores = this.disks.map((_, at) => ({ provider: { name: DATABASES[at] } }));
    const kept = (id) => this.#kept.get(id)?.map(({ note }) => note);
    if (claim.resumes) return stored({ sender: "s", ...findStream(claim, stores, notes, kept) });
    const providers = this.#kept.getOrInsertComputed(
      claim.id,
      () =>
        notes.map((own, at) =>
          new ProviderProgress(at, own.get(claim.id) ?? emptyNote(DATABASES[at]))
        ),
    );
    const report = (report) => {
      this.reports++;
      down.push({ report });
    };
    const stream = new StreamLink(stored(claim), providers, [], report);
    this.#link = { stream, id: claim.id, down, answers: [] };
    return stored({ sender: "s", ...stream.verdict });
  }

  arrive(flight) {
    const link = this.#link;
    const { id, topic, step } = flight;
    const record = link.stream.arrived(step, topic, { id, receivedMs: 0 }, true);
    const answer = { flight, accepted: undefined };
    link.answers.push(answer);
    const finish = (accepted) => {
      for (const each of link.stream.answered(record, accepted)) this.#writeAlone(link, each);
      answer.accepted = accepted;
      // Acknowledgements keep the order of arrival.
      while (link.answers[0]?.accepted !== undefined) link.down.push(link.answers.shift());
    };
    if (this.refused.has(topic)) return finish(false);
    // A repeat waits for the commit of the first copy.
    this.#pending.forEach((entries, at) =>
      entries.some((each) => each.id === id) && this.commit(at)
    );
    const isRepeat = (at) => this.recentIds.has(id) && this.disks[at].ids.includes(id);
    const homes = this.homesOf(topic).filter((at) => record.isMissing[at] && !isRepeat(at));
    this.recentIds.add(id);
    const outcomes = [];
    const settled = (isStored) =>
      outcomes.push(isStored) === homes.length && finish(!outcomes.includes(false));
    for (const at of homes) this.#pending[at].push({ id, topic, record, link, settled });
    if (homes.length === 0) finish(true);
  }

  #write(id, progress, records) {
    const { notes } = this.disks[progress.index];
    delete notes[id];
    return (notes[id] = stored(progress.noteWith(records))).version;
  }

  #writeAlone({ id, stream }, progress) {
    progress.committed([], this.#write(id, progress, []));
    stream.caughtUp(progress, progress.note.version);
  }

  get isBusy() {
    return this.#pending.some((entries) => entries.length > 0);
  }

  /** Commits the waiting records, or only the last, which then overtakes the others. */
  commit(at, onlyLast = false) {
    const entries = this.#pending[at]?.splice(onlyLast ? -1 : 0) ?? [];
    const disk = this.disks[at];
    const isStored = ({ topic }) => !this.failing.has(topic);
    const isWhole = entries.every(isStored);
    disk?.ids.push(...entries.filter(isStored).map(({ id }) => id));
    for (const [id, own] of Map.groupBy(entries, ({ link }) => link.id)) {
      const progress = own[0].link.stream.providers[at];
      const records = own.filter(isStored).map(({ record }) => record);
      progress.committed(records, isWhole ? this.#write(id, progress, records) : undefined);
      if (!isWhole && records.length > 0) this.#writeAlone(own.find(isStored).link, progress);
    }
    for (const entry of entries) entry.settled(isStored(entry));
  }
}

class Gateway {
  /** `log[offset]` is a record. Offset 0 is never used. */
  disk = { log: [null], floor: 1, position: undefined, note: undefined, held: {} };
  /** How often a centre has shown a loss. */
  losses = 0;
  carriesAll = false;
  link;
  #streams = 0;

  constructor(resendsLost) {
    this.resendsLost = resendsLost;
    this.start();
  }

  /** @param takenFrom set if the rule carries the topic `other` from now on */
  start(takenFrom) {
    const { disk } = this;
    this.carriesAll ||= takenFrom !== undefined;
    this.link = undefined;
    this.open = [];
    this.cursor = this.queuedTo = disk.position ?? disk.floor;
    this.held = new Map(Object.entries(disk.held));
    /** Held topics were passed over up to here before the start. */
    this.heldTo = disk.heldTo ?? 0;
    const terms = {
      name: shortHash(`rule ${this.carriesAll}`),
      resendsLost: this.resendsLost,
      newId: () => shortHash(`${this.#streams++}`),
      heldKey: (topic) => KEYS[topic],
      owedKey: (topic) => KEYS[topic],
    };
    const view = Object.defineProperties(
      {},
      {
        position: { get: () => this.position },
        stored: { get: () => this.disk.position },
        queuedTo: { get: () => this.queuedTo },
        floor: { get: () => this.disk.floor },
        end: { get: () => this.disk.log.length },
        held: { get: () => Array.from(this.held, ([topic, offset]) => ({ topic, offset })) },
      },
    );
    const start = { hasPosition: disk.position !== undefined, takenFrom };
    this.progress = new SentProgress(view, terms, stored(disk.note), start);
    this.save();
  }

  get position() {
    return this.open.find(({ done, isHeld }) => !done && !isHeld)?.offset ?? this.cursor;
  }

  #saveNote() {
    this.disk.note = stored(this.progress.note());
  }

  save() {
    this.#saveNote();
    this.disk.position = this.position;
    this.disk.held = Object.fromEntries(this.held);
    this.disk.heldTo = Math.max(this.heldTo, this.cursor);
  }

  /** @param isKilled true if the gateway dies as soon as the new position is stored */
  seek(offset, by, isKilled = false) {
    this.progress.seeking();
    this.#saveNote();
    this.#move(offset, () => this.progress.moving(offset, by), isKilled);
  }

  #move(offset, moving, isKilled) {
    this.disk.position = offset;
    if (isKilled) return this.start();
    moving();
    for (const flight of this.open) flight.done = true;
    this.open = [];
    this.held.clear();
    this.heldTo = 0;
    this.cursor = this.queuedTo = offset;
    this.save();
    this.progress.seekEnded();
  }

  connect(centre, address) {
    const link = { centre, up: [], down: [] };
    for (let asked = 0;; asked++) {
      assert.ok(asked < 5, "the gateway asks for ever");
      const verdict = centre.judge(this.progress.claim(), link.down);
      const { next, lost } = this.progress.judged(0, address, verdict);
      if (lost !== undefined) this.losses++;
      if (next === "linked") break;
      if (next !== "prove") continue;
      const isOfThisLog = ({ version, witness: [offset, print] = [] }) =>
        version === 0 && !print || offset < this.disk.floor ||
        print && recordPrint(this.disk.log[offset]?.id ?? "", 0) === print;
      const isProved = verdict.found.notes.every(isOfThisLog);
      const placement = this.progress.placement(address, verdict, isProved);
      if (placement !== undefined) this.#move(placement.offset, placement.moving);
    }
    this.#saveNote();
    this.link = link;
    this.tick();
    for (const flight of this.open) flight.isSent = false;
    // A parked topic is tried again at once.
    for (const topic of this.held.keys()) this.catchUp(topic);
    this.#send();
  }

  cut() {
    this.link = undefined;
    this.progress.unlinked();
  }

  tick() {
    this.progress.tick();
    const due = this.progress.dueSeek;
    if (due !== undefined) this.seek(due.offset, due.by);
  }

  /** Returns false if nothing can be read now. */
  read() {
    this.cursor = Math.max(this.cursor, this.disk.floor);
    if (this.cursor >= this.disk.log.length || this.open.length >= WINDOW) return false;
    const offset = this.cursor++;
    const { id, topic } = this.disk.log[offset];
    if (topic === "other" && !this.carriesAll || !this.progress.wants(topic, offset)) return true;
    const joined = this.open.find((each) => each.topic === topic && each.isHeld && !each.isLate);
    if (this.held.has(topic) && !(offset > joined?.offset)) return true;
    this.open.push({ offset, id, topic, span: offset + 1 - this.queuedTo });
    this.queuedTo = offset + 1;
    this.#send();
    return true;
  }

  catchUp(topic) {
    if (!this.held.has(topic) || this.open.some((each) => each.topic === topic)) return;
    const from = Math.max(this.held.get(topic), this.disk.floor);
    const unsent = this.disk.log.map((record, offset) => ({ ...record, offset }))
      .slice(from, Math.max(this.cursor, this.heldTo))
      .filter((each) => each.topic === topic && this.progress.wants(topic, each.offset));
    if (unsent.length > 0) {
      this.open.push({ ...unsent[0], span: 1, isHeld: true, isLate: unsent.length > 1 });
    } else this.held.delete(topic);
    this.#send();
  }

  /** Each topic has one record in flight. */
  #send() {
    if (this.link === undefined) return;
    for (const [first] of Map.groupBy(this.open, ({ topic }) => topic).values()) {
      if (first.isSent) continue;
      first.isSent = true;
      const step = this.progress.step(first.topic, first.offset, first.span, first.isLate === true);
      this.link.up.push({ ...first, step, flight: first });
    }
  }

  hear({ report, flight: sent, accepted }) {
    if (report !== undefined) return this.progress.reported(report);
    const { flight, topic, offset } = sent;
    // A seek has forgotten it.
    if (flight.done) return;
    const ended = accepted ? [flight] : this.open.filter((each) => each.topic === topic);
    if (!accepted || flight.isLate) this.held.set(topic, accepted ? offset + 1 : offset);
    else if (flight.isHeld) this.held.delete(topic);
    for (const each of ended) {
      each.done = true;
      if (accepted || !each.isHeld) this.progress.finished(each.offset, accepted);
    }
    this.open = this.open.filter(({ done }) => !done);
    this.#send();
  }
}

/** Both ends, and a ledger of what was published. */
export class Fleet {
  ledger = [];
  #published = 0;

  constructor({ databases, resendsLost }) {
    this.gateway = new Gateway(resendsLost);
    this.centre = new Centre(databases);
    this.address = "centre";
  }

  publish(topic) {
    const record = { id: `id${this.#published++}`, topic };
    this.gateway.disk.log.push(record);
    this.ledger.push(record);
  }

  connect() {
    if (this.gateway.link === undefined) this.gateway.connect(this.centre, this.address);
  }

  carryUp() {
    const { link } = this.gateway;
    if (link?.up.length > 0) link.centre.arrive(link.up.shift());
  }

  carryDown() {
    const { link } = this.gateway;
    if (link?.down.length > 0) this.gateway.hear(link.down.shift());
  }

  /** The centre forgets each id as soon as the gateway has stored that it was answered. */
  save() {
    const { gateway, centre } = this;
    gateway.save();
    if (gateway.progress.state.name !== "current") return;
    gateway.disk.log.slice(0, gateway.disk.position).forEach((record, offset) => {
      const isHeld = offset >= gateway.disk.held[record?.topic];
      if (record && !isHeld) centre.recentIds.delete(record.id);
    });
  }

  /** Runs until nothing moves but the retries of refused topics. */
  run() {
    const { gateway, centre } = this;
    this.connect();
    for (let isMoving = true, turns = 0; isMoving; turns++) {
      assert.ok(turns < 5_000, "the bridge never comes to rest");
      while (gateway.read());
      for (const topic of [...gateway.held.keys()]) {
        if (!centre.refused.has(topic) && !centre.failing.has(topic)) gateway.catchUp(topic);
      }
      const { up, down } = gateway.link;
      isMoving = up.length + down.length > 0 || centre.isBusy;
      while (up.length > 0) this.carryUp();
      for (const at of centre.disks.keys()) centre.commit(at);
      while (down.length > 0) this.carryDown();
    }
    this.save();
    gateway.tick();
  }

  /** Ends all faults, and does what the problems say. */
  recover() {
    const { gateway, gateway: { progress }, centre } = this;
    centre.refused.clear();
    centre.failing.clear();
    this.run();
    if (progress.state.name === "waiting") gateway.seek(progress.refillFrom, "operator");
    this.run();
    assert.equal(progress.state.name, "current");
  }

  /** Returns each record that a database should have, with the number of its copies there. */
  copies(centre = this.centre) {
    const carried = this.ledger.filter(({ topic }) => topic !== "other" || this.gateway.carriesAll);
    return carried.flatMap(({ id, topic }) =>
      centre.homesOf(topic).map((at) => ({
        id,
        at,
        copies: centre.disks[at].ids.filter((each) => each === id).length,
      }))
    );
  }
}
