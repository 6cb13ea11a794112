/** What the broker takes of disk and memory. */
import { parse, stringify } from "yaml";
import { sleep } from "../../tests/support/wait.ts";
import { WireClient } from "../../tests/support/wire.ts";
import { APPEND, contenders, load, type Running, saguin } from "../support/brokers.ts";
import { idleMemory } from "../support/idle_memory.ts";
import type { LoadResult } from "../support/load.ts";
import { alternating, median, whole, writtenBytes } from "../support/measure.ts";
import type { Plan, Target } from "./report.ts";
import { openDatabase } from "../../tests/support/database.ts";

const PACED_MS = 100;

/** A broker whose provider has the keys of the default provider of a configuration that is shipped. */
function shipped(path: string) {
  const { storage } =
    parse(Deno.readTextFileSync(new URL(`../../${path}`, import.meta.url))).broker;
  const keys = { ...storage.providers[storage.default], type: undefined, file_path: undefined };
  return saguin(path, { channels: APPEND, providerKeys: stringify(keys) });
}

/** Bytes written a message, of a publisher that waits for each PUBACK or keeps its own pace. */
async function written({ pid, port }: Running, waits: boolean, ms: number): Promise<number> {
  using client = await WireClient.connected(port, { clientId: "sensor" });
  const before = writtenBytes(pid);
  let sent = 0;
  for (const end = performance.now() + ms; sent === 0 || performance.now() < end;) {
    await client.publish({
      topic: "bench/0",
      payload: "20.5",
      qos: 1,
      packetId: sent++ % 60_000 + 1,
    });
    await (waits ? client.expect("puback") : sleep(PACED_MS));
  }
  for (let i = 0; !waits && i < sent; i++) await client.expectPuback(i + 1);
  return (writtenBytes(pid) - before) / sent;
}

export async function diskRows({ rounds, smoke }: Plan): Promise<Target[]> {
  const cases = ["packaging/saguin.yaml", "fixtures/home-hub.yaml"]
    .flatMap((path) => [true, false].map((waits) => ({ path, waits })));
  // Bytes are counted by process, so these can run side by side.
  const rows = await Promise.all(
    (smoke ? cases.slice(0, 1) : cases).map(async ({ path, waits }): Promise<Target> => {
      await using broker = await shipped(path).start();
      const [runs] = await alternating(
        rounds,
        [broker],
        () => written(broker, waits, smoke ? 30 : 1_950),
      );
      return {
        what: `written a message of 4 bytes, \`${path}\``,
        from: waits ? "each sent upon the last PUBACK" : `${1000 / PACED_MS} sent a second`,
        value: median(runs),
        wanted: ["at most", 3_000, "B"],
      };
    }),
  );
  const [sizes] = await alternating(
    rounds,
    [saguin("saguin", { channels: APPEND })],
    async (contender) => {
      await using broker = await contender.start();
      await load<LoadResult>(broker, "load.ts", {
        connections: 8,
        window: 64,
        warmup: 0,
        measure: smoke ? 30 : 700,
      });
      await broker.process.stop();
      const database = openDatabase(broker.process.database);
      const { records } = database.prepare("SELECT count(*) AS records FROM records").get()!;
      database.close();
      return Deno.statSync(broker.process.database).size / Number(records);
    },
  );
  return [...rows, {
    what: "disk a stored record of 128 bytes",
    from: "the whole file, pages of 4096 bytes",
    value: median(sizes),
    wanted: ["at most", 228, "B"],
  }];
}

export async function idleRows({ rounds, smoke }: Plan): Promise<Target[]> {
  const connections = smoke ? 100 : 10_000;
  const [ours, theirs] = await alternating(
    rounds,
    contenders(["committed", "mosquitto"]),
    async (contender) => {
      await using broker = await contender.start();
      return await idleMemory(broker, {
        connections,
        level: 4,
        settleMs: 0,
        idleMs: smoke ? 0 : 1_000,
      });
    },
  );
  const mib = (runs: typeof ours, when: "before" | "idle") =>
    median(runs.map((run) => run[when])) / 2 ** 20;
  return [{
    what: `${whole(connections)} idle connections, resident`,
    from: `${whole(mib(ours, "before"))} MiB without any; mosquitto ${
      whole(mib(theirs, "idle"))
    } with them`,
    value: mib(ours, "idle"),
    wanted: ["at most", 120, "MiB"],
  }];
}
