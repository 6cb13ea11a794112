import { FUSESOURCE, OTHER_CLIENTS, PAHO_C, PAHO_PYTHON } from "./clients.ts";
import { compare } from "./compare.ts";
import { holdIdentifiers } from "./forgotten_ids.ts";

for (const client of OTHER_CLIENTS) {
  Deno.test(`${client.name} gets what it gets from mosquitto`, (test) => compare(test, client));
}

for (const client of [...PAHO_PYTHON, PAHO_C, FUSESOURCE]) {
  Deno.test(`D8.60 ${client.name} holds forgotten identifiers, loses nothing and stays connected`, (test) =>
    holdIdentifiers(test, client));
}
