import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { executable, temporaryPlace } from "../support/broker_process.ts";
import { freePort } from "../support/ports.ts";

const SCRIPT = fileURLToPath(new URL("paused_terminal.py", import.meta.url));
const SCENARIOS = ["terminal", "terminal that hangs up", "full pipe"];

for (const scenario of SCENARIOS) {
  Deno.test(`the start, clients and the stop go on while output is paused (${scenario})`, async () => {
    const { directory, port } = temporaryPlace();
    const { success, stderr } = await new Deno.Command("python3", {
      args: [SCRIPT, scenario, `${port}`, executable(), "--port", `${port}`, "--data", directory],
      // The misspelt variable causes a warning before the log begins.
      env: { SAGUIN_HTTP_PORT: `${freePort()}`, SAGUIN_BROKER__LOG_LEVL: "info" },
    }).output();
    Deno.removeSync(directory, { recursive: true });
    assert.ok(success, new TextDecoder().decode(stderr));
  });
}
