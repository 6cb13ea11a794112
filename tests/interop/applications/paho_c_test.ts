import { PAHO_C } from "./clients.ts";
import { compare } from "./compare.ts";

Deno.test("Paho C gets what it gets from mosquitto", (test) => compare(test, PAHO_C));
