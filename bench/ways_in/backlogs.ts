/** The ways in which a known number of records enters a new database. */
import assert from "node:assert/strict";
import { subscribed } from "../../tests/support/clients.ts";
import { WireClient } from "../../tests/support/wire.ts";
import { mqttPublisher } from "../support/publishers.ts";
import { publishing } from "./clients.ts";
import { Site, type Storage, type Taken } from "./site.ts";

/**
 * The flushes are those of both brokers. The time runs from the reload that adds the bridge until
 * a reader at the far end has the last record.
 */
export function bridge(direction: "out" | "in") {
  return async (storage: Storage, records: number): Promise<Taken> => {
    await using source = await Site.start(storage);
    await using target = await Site.start(storage);
    const connect = () => mqttPublisher(source.broker.port, "device");
    await publishing(source, connect, [1, 256], (sent) => sent < records - 1);
    await publishing(source, connect, [1, 1], (sent) => sent < 1, "events/last");
    using reader = await WireClient.connected(target.broker.port);
    await subscribed(reader, "events/last");

    const [near, far] = direction === "out" ? [source, target] : [target, source];
    const peer = `tcp://127.0.0.1:${far.broker.port}`;
    const link = {
      peer,
      client_id: "bridge",
      topics: [{ direction, filter: "events/#", topic: "events/$#" }],
    };
    near.broker.configure(near.configuration(`bridges: {far: ${JSON.stringify(link)}}\n`));
    return await near.timed(async () => {
      await near.broker.reload();
      await reader.expectPublish("events/last");
      return records;
    });
  };
}

const FIRST_TIME = Date.UTC(2026, 0);

const FILES = {
  table: {
    target: "rooms",
    head: ["time,topic,value"],
    line: (n: number) =>
      `${new Date(FIRST_TIME + 1_000 * n).toISOString()},rooms/${n % 50},${n % 97}`,
  },
  channel: {
    target: "events",
    head: [],
    line: (n: number) => JSON.stringify({ topic: `events/${n % 50}`, payload: `${n}` }),
  },
};

/** The time and the flushes include the command's start and end. */
export function imported(into: keyof typeof FILES) {
  return async (storage: Storage, records: number): Promise<Taken> => {
    await using site = await Site.start(storage);
    await site.broker.stop();
    const { target, head, line } = FILES[into];
    const file = `${site.broker.directory}/history`;
    const lines = Array.from({ length: records }, (_, n) => line(n));
    Deno.writeTextFileSync(file, [...head, ...lines, ""].join("\n"));
    const [program, ...args] = site.command;
    args.push("--import", file, `--${into}`, target, "--config", site.broker.configurationPath);
    return await site.timed(async () => {
      const { success, stderr } = await new Deno.Command(program, { args }).output();
      assert.ok(success, new TextDecoder().decode(stderr));
      return records;
    });
  };
}
