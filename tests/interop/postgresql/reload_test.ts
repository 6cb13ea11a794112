import { reloadScenario } from "../../cli/reload_scenario.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("a reload adds to a broker on postgresql", (t) => reloadScenario(t, { url: server.url }));
