/** The rule for a garbled note, for every kind of note. */
import assert from "node:assert/strict";
import { globSync, rmSync } from "node:fs";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { gunzipSync } from "node:zlib";
import * as fc from "fast-check";
import { systemClock } from "../../../src/platform/time/clock.ts";
import { checkSnapshots } from "../../../src/storage/damage/check/check_snapshots.ts";
import { StorageFailure } from "../../../src/storage/contract.ts";
import { MemoryProvider } from "../../../src/storage/memory/provider.ts";
import { retainedText, storeRows } from "../../../src/storage/notes/rows.ts";
import { SENT_STREAM } from "../../../src/storage/notes/bridge_kinds.ts";
import { REFUSED_PROGRESS, RUN_TIME_USER } from "../../../src/storage/notes/broker_kinds.ts";
import {
  garbledKind,
  kindOfNote,
  NOTE_KINDS,
  SELECT_NOTES,
} from "../../../src/storage/notes/catalogue.ts";
import { parseNote } from "../../../src/storage/notes/kind.ts";
import { NoteStore } from "../../../src/storage/notes/store.ts";
import {
  ALERT_CHANGE,
  ROLLUP_PLACED,
  SPARKPLUG_BIRTH,
} from "../../../src/storage/notes/table_kinds.ts";
import { FileDirectory } from "../../../src/storage/snapshot/files/directory.ts";
import { RecordingLog } from "../../broker/rig.ts";
import { temporaryPlace } from "../../support/broker_process.ts";
import { openDatabase } from "../../support/database.ts";
import { seeded } from "../../support/random.ts";
import { type Sample, SAMPLES } from "./samples.ts";

const STORED = fileURLToPath(new URL("../../../fixtures/stored/", import.meta.url));

async function opened(kind: Sample["kind"]) {
  const log = new RecordingLog();
  const options = { name: "disk", maxBytes: undefined, reserveBytes: 0, clock: systemClock, log };
  const provider = new MemoryProvider(options);
  await provider.open([]);
  return { log, provider, notes: await NoteStore.open(provider, kind) };
}

function flipped(payload: Uint8Array, bit: number): Uint8Array {
  const copy = new Uint8Array(payload);
  copy[(bit >> 3) % copy.length] ^= 1 << (bit & 7);
  return copy;
}

Deno.test("S354 every released shape of a note is sound, and has exactly one kind", () => {
  assert.deepEqual(new Set(SAMPLES.map(({ kind }) => kind)), new Set(NOTE_KINDS));
  for (const sample of SAMPLES) {
    const { kind, topic, note } = sample;
    const kinds = NOTE_KINDS.filter((each) => each.store === kind.store && each.topics.test(topic));
    assert.deepEqual(kinds, [kind], topic);
    assert.deepEqual(parseNote(kind, sample), note, topic);
  }
});

Deno.test("S354 every note that a release has stored is known and sound", async () => {
  const { directory } = temporaryPlace();
  using _ = { [Symbol.dispose]: () => rmSync(directory, { recursive: true }) };
  for (const file of globSync("**/*.gz", { cwd: STORED })) {
    if (/\.sql\.|\.damaged-/.test(file)) continue;
    const path = `${directory}/${file.slice(0, -3)}`;
    Deno.mkdirSync(dirname(path), { recursive: true });
    Deno.writeFileSync(path, gunzipSync(Deno.readFileSync(STORED + file)));
  }
  const kinds = new Set();
  for (const file of globSync("**/*.db", { cwd: directory })) {
    using database = openDatabase(`${directory}/${file}`);
    for (const row of database.prepare(SELECT_NOTES).all()) {
      const where = `${file} ${row.channel} ${row.topic}`;
      assert.ok(kindOfNote(row.channel, row.topic), where);
      assert.equal(garbledKind(row.channel, row), undefined, where);
      kinds.add(kindOfNote(row.channel, row.topic));
    }
  }
  assert.ok(kinds.size >= 15, `only ${kinds.size} kinds`);
  const manifests = globSync("**/saguin.manifest", { cwd: directory });
  assert.ok(manifests.length > 0);
  for (const file of manifests) {
    const report = { finding: assert.fail, note() {}, progress() {} };
    await checkSnapshots(new FileDirectory(dirname(`${directory}/${file}`)), report);
  }
});

Deno.test("S350 S351 the broker and the check judge any garbling alike, and only a user's throws", async () => {
  const encoded = (value: unknown) => new TextEncoder().encode(JSON.stringify(value));
  const garblings = fc.oneof(
    fc.nat().map((bit) => ({ payload }: Sample) => flipped(payload, bit)),
    fc.nat().map((at) => ({ payload }: Sample) => payload.slice(0, 1 + at % payload.length)),
    fc.uint8Array({ minLength: 1 }).map((bytes) => () => bytes),
    fc.jsonValue().map((value) => () => encoded(value)),
    fc.constantFrom(...SAMPLES).map(({ payload }) => () => payload),
    fc.tuple(fc.nat(), fc.jsonValue()).map(([at, value]) => ({ note }: Sample) => {
      const changed = typeof note === "object" && note !== null ? structuredClone(note) : [note];
      const keys = Object.keys(changed);
      changed[keys[at % keys.length]] = value;
      return encoded(changed);
    }),
  );
  const property = fc.asyncProperty(
    fc.constantFrom(...SAMPLES),
    garblings,
    async (sample, garble) => {
      const { kind, topic } = sample;
      const { log, provider, notes } = await opened(kind);
      const message = { ...retainedText(topic, ""), payload: garble(sample) };
      await storeRows(provider, [{ kind: "set", store: notes.values, message, offset: 0 }]);
      if (garbledKind(kind.store, message) === undefined) {
        assert.ok(kind.shape(await notes.read(topic)));
        assert.deepEqual(log.lines, []);
      } else if (kind.guards === "rights") {
        await assert.rejects(notes.read(topic), /holds a damaged user/);
        await assert.rejects(Array.fromAsync(notes.sound("#")), /holds a damaged user/);
      } else {
        assert.equal(await notes.read(topic), undefined);
        const { warning, critical } = provider.garbled;
        const told = [[...warning.effects], [...critical.effects]];
        const losesData = [ALERT_CHANGE, REFUSED_PROGRESS, SPARKPLUG_BIRTH].some((each) =>
          each === kind
        );
        if (kind === SENT_STREAM) assert.deepEqual(told, [[], []]);
        else assert.deepEqual(told, losesData ? [[], [kind.effect]] : [[kind.effect], []]);
        assert.deepEqual(log.lines.map(({ level, fields }) => [level, fields.note]), [[
          "warn",
          topic,
        ]]);
        assert.equal(await notes.values.get(topic) !== undefined, kind.guards === "unsent");
      }
    },
  );
  await fc.assert(property, { seed: seeded("garbled notes").below(2 ** 31), numRuns: 3_000 });
});

Deno.test("S351 no flipped bit renames or enables a user, or takes a restriction away", () => {
  const restrictions = ({ name, disabled, roles, hash, clientId }) =>
    JSON.stringify([name, disabled, roles?.length, typeof hash, typeof clientId]);
  for (const { kind, topic, note, payload } of SAMPLES) {
    for (let bit = 0; kind === RUN_TIME_USER && bit < 8 * payload.length; bit++) {
      const read = parseNote(kind, { topic, payload: flipped(payload, bit) });
      if (read !== undefined) assert.equal(restrictions(read), restrictions(note), `bit ${bit}`);
    }
  }
});

Deno.test("S353 a failed read is repeated, and a second failure is thrown", async () => {
  const { notes } = await opened(ROLLUP_PLACED);
  for (const topic of ["a", "b", "c"]) await notes.write(topic, true);
  const { values } = notes;
  const [get, scan] = [values.get.bind(values), values.scan.bind(values)];
  let fails: boolean[] = [];
  /** Fails after the store has done the read, so that a scan has moved on. */
  const failing = async (read: Promise<unknown>) => {
    const result = await read;
    if (fails.shift()) throw new StorageFailure("failed", "the connection broke");
    return result;
  };
  values.get = (topic) => failing(get(topic));
  values.scan = (...terms) => {
    const pages = scan(...terms);
    return { next: (most) => failing(pages.next(most)) };
  };
  const topics = () => Array.fromAsync(notes.sound("#", 1), ({ topic }) => topic);

  fails = [true];
  assert.equal(await notes.read("a"), true);
  fails = [false, true];
  assert.deepEqual((await topics()).sort(), ["a", "b", "c"]);
  fails = [true, true];
  await assert.rejects(notes.read("a"), StorageFailure);
  fails = [false, true, true];
  await assert.rejects(topics(), StorageFailure);
});
