import { OTHER_CLIENTS } from "./clients.ts";
import { compare } from "./compare.ts";

for (const client of OTHER_CLIENTS) {
  Deno.test(`${client.name} gets what it gets from mosquitto`, (test) => compare(test, client));
}
