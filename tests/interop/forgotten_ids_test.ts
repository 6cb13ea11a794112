/** The night has the same test with further clients, in applications/. */
import { MOSQUITTO_SUB, MQTT_JS } from "./applications/clients.ts";
import { holdIdentifiers } from "./applications/forgotten_ids.ts";

for (const client of [MOSQUITTO_SUB, MQTT_JS]) {
  Deno.test(`D8.60 ${client.name} holds forgotten identifiers, loses nothing and stays connected`, (test) =>
    holdIdentifiers(test, client));
}
