import { ROOT } from "../../manual/pages.ts";
import { Program } from "./program.ts";

export function startNodeRed(directory: string, flow: string): Program {
  Deno.writeTextFileSync(`${directory}/flows.json`, flow);
  const settings = {
    httpAdminRoot: false,
    httpNodeRoot: false,
    mqttReconnectTime: 200,
    telemetry: { enabled: false },
  };
  Deno.writeTextFileSync(
    `${directory}/settings.cjs`,
    `module.exports = ${JSON.stringify(settings)}`,
  );
  const red = `${ROOT}.interop/recipes/node_modules/node-red/red.js`;
  const args = [red, "-u", directory, "-s", `${directory}/settings.cjs`, "flows.json"];
  return new Program("node", ...args);
}
