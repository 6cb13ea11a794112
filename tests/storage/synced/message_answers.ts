/** The answers to a publish, for each place that stores a message and each way in. */
import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import type { Answer, CardSite } from "./site.ts";

const PAYLOAD = '{"n":1}';

interface Place {
  readonly name: string;
  readonly topic: string;
  readonly retain?: true;
  /** Returns the payloads that a broker has in this place. */
  has(site: CardSite): unknown[] | Promise<unknown[]>;
}

const PLACES: Place[] = [
  { name: "a channel's record", topic: "log/a", has: ({ server }) => server.payloads("log") },
  { name: "a job", topic: "jobs/a", has: async (site) => await (await site.amqp()).drain("jobs") },
  {
    name: "a table's row",
    topic: "meter/a",
    has: ({ server }) => server.sql("SELECT json_object('n', n) FROM readings"),
  },
  {
    name: "a retained message",
    topic: "state",
    retain: true,
    async has(site) {
      const client = await site.client("", "state", 0, {});
      await site.publish("state", "end");
      const { payload } = await client.expectPublish("state");
      return [new TextDecoder().decode(payload)];
    },
  },
];

/** Connects, and returns the function that publishes and tells whether that was accepted. */
type Way = (site: CardSite, place: Place) => Promise<() => Promise<boolean>>;

const WAYS: Record<string, Way> = {
  async "the PUBACK"(site, { topic, retain }) {
    const client = await site.client("office", undefined, 0, {});
    return async () => {
      await client.publish({ topic, payload: PAYLOAD, qos: 1, retain });
      return (await client.expect("puback")).reasonCode < 0x80;
    };
  },
  async "the PUBCOMP"(site, { topic, retain }) {
    const client = await site.client("office", undefined, 0, {});
    await client.publish({ topic, payload: PAYLOAD, qos: 2, retain });
    await client.expectPubrec(1);
    return async () => {
      await client.pubrel(1);
      return (await client.next()).type === "pubcomp";
    };
  },
  "HTTP's status": ({ httpPort }, { topic, retain = false }) =>
    Promise.resolve(async () => {
      const url = `http://127.0.0.1:${httpPort}/v1/topics/${topic}?qos=1&retain=${retain}`;
      const answer = await fetch(url, { method: "POST", body: PAYLOAD });
      await answer.body?.cancel();
      return answer.ok;
    }),
};

const confirm: Way = async (site, { topic }) => {
  const client = await site.amqp();
  await client.call(amqp.confirmSelect(1), "select-ok");
  return async () => {
    const key = topic.replace("/", ".");
    await client.send(amqp.publish(1, "amq.topic", key, PAYLOAD, { properties: amqp.PERSISTENT }));
    return (await client.next()).name === "ack";
  };
};

export const MESSAGE_ANSWERS: Answer[] = PLACES.flatMap((place) =>
  Object.entries(place.retain ? WAYS : { ...WAYS, "AMQP's confirm": confirm }).map((
    [name, way],
  ) => ({
    name: `${name} of ${place.name}`,
    prepare: async (site) => ({
      ask: await way(site, place),
      kept: async (after) => assert.deepEqual(await place.has(after), [PAYLOAD]),
    }),
  }))
);
