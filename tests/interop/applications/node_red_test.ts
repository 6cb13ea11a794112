import { NODE_RED } from "./clients.ts";
import { compare } from "./compare.ts";

Deno.test("Node-RED gets what it gets from mosquitto", (test) => compare(test, NODE_RED));
