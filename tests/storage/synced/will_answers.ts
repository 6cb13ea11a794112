/** The CONNACKs that promise a Will, and the closes that promise what a DISCONNECT has changed. */
import assert from "node:assert/strict";
import { type ConnectOptions, encodeDisconnect } from "../../support/mqtt_bytes.ts";
import { HOUR, MINUTE } from "../../support/server.ts";
import { type Answer, type CardSite, DURABLE } from "./site.ts";

function will(payload: string, willDelay = 0) {
  return { will: { topic: "log/pump", payload, qos: 1, properties: { willDelay } } };
}

/** Returns the Wills that a broker publishes if the pump does not come back. */
async function willsOf({ server }: CardSite): Promise<string[]> {
  const earlier = server.payloads("log").length;
  await server.time.leap(20 * MINUTE);
  await server.publish(["log/end", "end"]);
  return server.payloads("log").slice(earlier, -1);
}

function connack(
  name: string,
  options: ConnectOptions,
  before?: (site: CardSite) => Promise<unknown>,
): Answer {
  return {
    name: `the CONNACK of ${name}`,
    isNeverRefused: options.cleanStart !== false,
    async prepare(site) {
      await before?.(site);
      const wills = options.will === undefined ? [] : [options.will.payload];
      return {
        ask: async () => (await site.connect("pump", options)).reasonCode === 0,
        kept: async (after) => assert.deepEqual(await willsOf(after), wills),
      };
    },
  };
}

const connected = (options: ConnectOptions) => (site: CardSite) =>
  site.client("pump", undefined, 0, options);

function goodbye(name: string, options: ConnectOptions): Answer {
  return {
    name: `the close after the DISCONNECT of ${name} with a Will`,
    isNeverRefused: true,
    async prepare(site) {
      const client = await connected({ ...options, ...will("old") })(site);
      return {
        ask: () => client.disconnect().then(() => true),
        kept: async (after) => assert.deepEqual(await willsOf(after), []),
      };
    },
  };
}

export const WILL_ANSWERS: Answer[] = [
  connack("a clean session with a Will", will("new")),
  connack("a clean session with a Will in protocol level 4", { ...will("new"), level: 4 }),
  connack("a clean session that replaces a Will", will("new"), connected(will("old"))),
  connack("a new durable session with a Will", { ...DURABLE, ...will("new") }),
  connack(
    "a session that returns with a Will",
    { ...DURABLE, ...will("new") },
    async (site) => await (await site.client("pump")).disconnect(),
  ),
  connack(
    "a session that is taken over with another Will",
    { ...DURABLE, ...will("new") },
    connected({ ...DURABLE, ...will("old", 60) }),
  ),
  connack(
    "a session that is taken over without its Will",
    DURABLE,
    connected({ ...DURABLE, ...will("old", 60) }),
  ),
  goodbye("a clean session", {}),
  goodbye("a durable session", DURABLE),
  {
    name: "the close after a DISCONNECT that lengthens the expiry",
    isNeverRefused: true,
    async prepare(site) {
      const client = await site.client("pump");
      return {
        async ask() {
          const properties = { sessionExpiry: 3 * DURABLE.properties.sessionExpiry };
          await client.send(encodeDisconnect({ properties }));
          await client.expectClose();
          return true;
        },
        async kept(after) {
          await after.server.time.leap(2 * HOUR);
          assert.ok((await after.connect("pump")).sessionPresent);
        },
      };
    },
  },
];
