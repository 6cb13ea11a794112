import assert from "node:assert/strict";
import type { BrokerOptions } from "../support/broker_process.ts";
import { published, subscribed } from "../support/clients.ts";
import { Guarded, write } from "../support/guarded.ts";
import { text } from "../support/house.ts";
import type { ConnectOptions } from "../support/mqtt_bytes.ts";
import { GREETING } from "./greeting.ts";

/** The CONNECT of a bridge whose Will must never show. */
export function asBridge(topic: string, sessionExpiry = 3_600, willDelay = 0): ConnectOptions {
  return {
    clientId: topic,
    properties: { sessionExpiry, userProperties: GREETING },
    will: { topic, payload: "chosen", qos: 1, retain: true, properties: { willDelay } },
  };
}

export async function valueAt(centre: Guarded, topic: string): Promise<string> {
  using office = await centre.client("office", { clientId: "" });
  await subscribed(office, topic, 0);
  return text(await office.expectPublish());
}

/** Removes a user with many kinds of connection, and checks the value that each leaves. */
export async function lockOut(options: BrokerOptions, how: "reload" | "stop" | "kill") {
  await using centre = await Guarded.start({ users: ["north", "office"] }, options);
  using clients = new DisposableStack();
  const say = async (
    topic: string,
    connect: ConnectOptions,
    payload = "online",
    user = "north",
  ) => {
    const client = clients.use(await centre.client(user, connect));
    await published(client, topic, payload, { retain: true });
    return client;
  };
  await say("plain", asBridge("plain"));
  await say("state/a", asBridge("state/a"));
  await say("clean", asBridge("clean", 0));
  (await say("delayed", asBridge("delayed", 3_600, 600))).close();
  await say("device", { ...asBridge("device"), properties: {} });
  await say("busy", asBridge("busy"), "busy");
  await say("other", asBridge("other"));
  await say("other", {}, "online", "office");
  await (await say("earlier", { clientId: "earlier" })).disconnect();
  await say("elsewhere", asBridge("earlier"));
  const files = { users: ["office"] };
  if (how === "reload") await centre.reload(files, /rights that were taken away/);
  else {
    await centre.broker[how]();
    write(centre.broker.place, files);
    await centre.broker.startAgain();
  }
  const expected = {
    offline: ["plain", "state/a", "clean", "delayed"],
    online: ["device", "other", "earlier", "elsewhere"],
    busy: ["busy"],
  };
  for (const [value, topics] of Object.entries(expected)) {
    for (const topic of topics) assert.equal(await valueAt(centre, topic), value, topic);
  }
}
