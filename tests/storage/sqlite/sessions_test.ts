import assert from "node:assert/strict";
import {
  BROADCAST_LOG,
  type Provider,
  type SessionRecord,
  type StoreSpec,
} from "../../../src/storage/contract.ts";
import { appendRow, inTempDir, message, publish, withProvider } from "./support/provider.ts";
import { until } from "../../support/wait.ts";
import { openDatabase } from "../../support/database.ts";

const SPECS: StoreSpec[] = [
  { channel: BROADCAST_LOG, kind: "append" },
  { channel: "readings", kind: "append" },
];

function session(clientId: string, more: Partial<SessionRecord> = {}): SessionRecord {
  return {
    clientId,
    expiry: 60,
    awaySince: 0n,
    subscriptions: [],
    will: undefined,
    willDue: 0n,
    window: 10,
    ...more,
  };
}

/** A subscription whose filter alone fills pages. */
function large(bytes: number): Pick<SessionRecord, "subscriptions"> {
  return {
    subscriptions: [{
      filter: "x".repeat(bytes),
      qos: 1,
      noLocal: false,
      retainAsPublished: false,
      retainHandling: 0,
      logOffset: 1,
    }],
  };
}

async function outcomes(...writes: Promise<unknown>[]): Promise<string> {
  const settled = await Promise.allSettled(writes);
  return settled.map((outcome) =>
    outcome.status === "fulfilled" ? "stored" : (outcome.reason as { kind: string }).kind
  ).join(" ");
}

async function fillUp(provider: Provider): Promise<void> {
  const store = provider.append("readings");
  while (
    await publish(provider, appendRow(store, message("t", new Uint8Array(3000)))) === undefined
  );
}

function change(file: string, ...statements: string[]): void {
  const database = openDatabase(file);
  for (const statement of statements) database.exec(statement);
  database.close();
}

Deno.test("S138 a session write that finds no room is answered alone, its neighbours are stored", () =>
  inTempDir((file) =>
    withProvider(file, SPECS, async ({ provider }) => {
      const sessions = provider.sessions();
      await fillUp(provider);
      await outcomes(...["a", "b", "c"].map((id) => sessions.begin(session(id), 1, "answering")));
      // The writer also commits when its turn has taken a few milliseconds.
      await until("one commit for all four", async () => {
        const { commits } = provider.statistics();
        assert.equal(
          await outcomes(
            sessions.save(session("a", { expiry: 61 }), "answering"),
            sessions.begin(session("big", large(200_000)), 1, "answering"),
            sessions.save(session("b", { expiry: 62 }), "answering"),
            sessions.save(session("c", { expiry: 63 }), "answering"),
          ),
          "stored full stored stored",
        );
        return provider.statistics().commits === commits + 1;
      });
      const { sessions: held } = await sessions.load();
      assert.deepEqual(held.map(({ record }) => [record.clientId, record.expiry]).sort(), [
        ["a", 61],
        ["b", 62],
        ["c", 63],
      ]);
    }, { maxBytes: 60 * 4096, reserveBytes: 8 * 4096 })
  ));

Deno.test("S138 two that find no room: the others are stored each alone", () =>
  inTempDir((file) =>
    withProvider(file, SPECS, async ({ provider }) => {
      const sessions = provider.sessions();
      await fillUp(provider);
      await outcomes(...["a", "b"].map((id) => sessions.begin(session(id), 1, "answering")));
      assert.equal(
        await outcomes(
          sessions.begin(session("big", large(200_000)), 1, "answering"),
          sessions.save(session("a", { expiry: 61 }), "answering"),
          sessions.begin(session("huge", large(200_000)), 1, "answering"),
          sessions.save(session("b", { expiry: 62 }), "answering"),
        ),
        "full stored full stored",
      );
    }, { maxBytes: 60 * 4096, reserveBytes: 8 * 4096 })
  ));

Deno.test("S185 endings and acknowledgements of a full provider go into the reserve", () =>
  inTempDir((file) =>
    withProvider(file, SPECS, async ({ provider }) => {
      const sessions = provider.sessions();
      await sessions.begin(session("a", { window: 1000 }), 1, "answering");
      await sessions.begin(session("b"), 1, "answering");
      await fillUp(provider);
      for (let i = 0; i < 50; i++) {
        const reader = "bridge:" + "r".repeat(200) + i;
        const position = { reader, offset: 1, expiry: 0, lastSeen: 0n };
        await provider.append("readings").savePosition(position, "connected");
      }
      await sessions.change({ clientId: "a", put: [], drop: [], cursor: 2 }, "connected");
      await sessions.end("b", "departed");
      assert.equal(
        await publish(
          provider,
          appendRow(provider.append("readings"), message("t", new Uint8Array(3000))),
        ).then((failure) => failure?.kind),
        "full",
      );
    }, { maxBytes: 60 * 4096, reserveBytes: 8 * 4096 })
  ));

Deno.test("a full file takes no room from the broadcast log", () =>
  inTempDir((file) =>
    withProvider(file, SPECS, async ({ provider }) => {
      const log = provider.append(BROADCAST_LOG);
      const sessions = provider.sessions();
      await sessions.begin(session("a"), 1, "answering");
      for (let i = 0; i < 30; i++) {
        await publish(provider, appendRow(log, message("t", new Uint8Array(2500))));
      }
      const store = provider.append("readings");
      let kept = 0;
      const bytes = new Uint8Array(2500);
      while (await publish(provider, appendRow(store, message("t", bytes))) === undefined) kept++;
      assert.deepEqual([log.floor(), log.next(), log.bytes()], [1, 31, 30 * (2500 + 37)]);
      assert.equal(store.next(), kept + 1);
    }, { maxBytes: 68 * 4096, reserveBytes: 8 * 4096 })
  ));

Deno.test("at the start half-kept sessions are put right", () =>
  inTempDir(async (file) => {
    await withProvider(file, SPECS, async ({ provider }) => {
      const sessions = provider.sessions();
      const log = provider.append(BROADCAST_LOG);
      for (let i = 0; i < 6; i++) await publish(provider, appendRow(log, message("t", "x")));
      await sessions.begin(session("a"), 3, "answering");
      await sessions.begin(session("cursorless"), 3, "answering");
      const sent = (packetId: number, offset: number, group = "") =>
        ({ packetId, offset, qos: 1, state: "sent", group }) as const;
      await sessions.change({
        clientId: "a",
        put: [sent(1, 2), sent(2, 2, "$share/g/t"), sent(3, 4), sent(4, 5)],
        drop: [],
      }, "connected");
      await log.removeMany([4]);
    });
    change(
      file,
      "DELETE FROM positions WHERE reader = 'mqtt:cursorless'",
      "INSERT INTO positions VALUES ('$saguin/broadcast', 'mqtt:nobody', 1, 60, 1, NULL, NULL, NULL, NULL)",
    );
    await withProvider(file, SPECS, async ({ provider }) => {
      const { sessions } = await provider.sessions().load();
      assert.deepEqual(sessions.map(({ record }) => record.clientId), ["a"]);
      assert.ok(sessions[0].record.awaySince > 0n);
      // Passed by the cursor: dropped, unless a group handed it over. Gone from the log: acknowledged.
      assert.deepEqual(sessions[0].inFlight.map(({ packetId }) => packetId), [2, 4]);
      assert.equal(provider.append(BROADCAST_LOG).lowestPosition(), 3);
    });
    change(file, "SELECT 1");
    const database = openDatabase(file, { readOnly: true });
    assert.deepEqual(
      database.prepare("SELECT reader FROM positions").all().map((row) => row.reader),
      ["mqtt:a"],
    );
    database.close();
  }));

for (
  const [what, statement, sentence] of [
    [
      "a message the log never held",
      "INSERT INTO session_inflight VALUES ('a', 1, 9, 1, 'sent', NULL)",
      /session "a" has message 9 in flight, which the broadcast log \(next 3\) never held/,
    ],
    [
      "more messages than the window",
      "INSERT INTO session_inflight VALUES ('a', 1, 1, 1, 'sent', NULL), ('a', 2, 2, 1, 'sent', NULL)",
      /session "a" has 2 messages in flight in a window of 1/,
    ],
  ] as const
) {
  Deno.test(`sessions with ${what} are refused by name`, () =>
    inTempDir(async (file) => {
      await withProvider(file, SPECS, async ({ provider }) => {
        const log = provider.append(BROADCAST_LOG);
        for (let i = 0; i < 2; i++) await publish(provider, appendRow(log, message("t", "x")));
        await provider.sessions().begin(session("a", { window: 1 }), 1, "answering");
      });
      change(file, statement);
      await withProvider(file, SPECS, async ({ provider }) => {
        await assert.rejects(provider.sessions().load(), sentence);
      });
    }));
}

Deno.test("in-flight rows without a broadcast log are refused by name", () =>
  inTempDir(async (file) => {
    await withProvider(file, SPECS, async ({ provider }) => {
      await publish(provider, appendRow(provider.append(BROADCAST_LOG), message("t", "x")));
      await provider.sessions().begin(session("a"), 1, "answering");
      const put = [{ packetId: 1, offset: 1, qos: 1 as const, state: "sent" as const, group: "" }];
      await provider.sessions().change({ clientId: "a", put, drop: [] }, "connected");
    });
    await withProvider(file, [{ channel: "readings", kind: "append" }], async ({ provider }) => {
      await assert.rejects(
        provider.sessions().load(),
        /plant\.db: holds messages in flight for session "a" and no broadcast log/,
      );
    });
  }));

Deno.test("what others hold is read once for a session that is replaced, whatever it shares", () =>
  inTempDir((file) =>
    withProvider(file, SPECS, async ({ provider }) => {
      const sessions = provider.sessions();
      const [plain] = large(1).subscriptions;
      const holding = (count: number, prefix: string) => ({
        subscriptions: Array.from({ length: count }, (_, i) => ({
          ...plain,
          filter: `${prefix}${i}`,
        })),
      });
      const replaced = async (groups: number) => {
        let least = Infinity;
        for (let round = 0; round < 3; round++) {
          await sessions.begin(session("a", holding(groups, "$share/mine/")), 1, "answering");
          const before = performance.now();
          await sessions.begin(session("a"), 1, "answering");
          least = Math.min(least, performance.now() - before);
        }
        return least;
      };
      const alone = await replaced(500);
      await Promise.all(
        Array.from(
          { length: 100 },
          (_, i) =>
            sessions.begin(session(`other ${i}`, holding(100, "$share/theirs/")), 1, "answering"),
        ),
      );
      const one = await replaced(1);
      const many = await replaced(500);
      assert.ok(many < 30 * (alone + one), `500 groups take ${many} ms, and ${alone} ms alone`);
    })
  ));
