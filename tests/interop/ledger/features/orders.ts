/** An `append` channel whose MQTT 5 publishers give their messages an expiry of an hour. */
import { addReader } from "../clients/mqtt_reader.ts";
import type { Area } from "../ledger.ts";
import type { Feature } from "../plan.ts";

const area: Area = { name: "orders", kind: "append", expirySeconds: 3_600 };

export const orders: Feature = {
  name: "orders",
  area,
  configure: (run) => run.set("channels.orders", { type: "append" }),
  async start(run) {
    const { terms } = (await addReader(run, "orders-1", [area], 1)).reading.destination;
    terms.owes = (message) => !run.hasExpired(message);
  },
};
