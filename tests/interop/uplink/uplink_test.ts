import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";

Deno.test("M30 outages of the uplink, in a network namespace of their own", async () => {
  const scenario = fileURLToPath(new URL("./scenario.ts", import.meta.url));
  const root = Deno.uid() === 0 ? [] : ["--map-root-user"];
  const test = [Deno.execPath(), "test", "--allow-all", "--cached-only", "--no-check", scenario];
  const { success, stdout, stderr } = await new Deno.Command("unshare", {
    args: [...root, "--mount", "--net", ...test],
    env: { PATH: `${Deno.env.get("PATH")}:/usr/sbin:/sbin` },
  }).output();
  assert.ok(success, new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr));
});
