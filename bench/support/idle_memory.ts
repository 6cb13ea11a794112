import { fileURLToPath } from "node:url";
import { sleep } from "../../tests/support/wait.ts";
import type { Running } from "./brokers.ts";
import { residentBytes } from "./measure.ts";

const HOLDER = fileURLToPath(new URL("hold.ts", import.meta.url));

/** Resident bytes of `broker` before it holds the connections, at once and idle; and how long they took. */
export async function idleMemory(
  broker: Running,
  { connections, level, settleMs, idleMs }: Record<
    "connections" | "level" | "settleMs" | "idleMs",
    number
  >,
) {
  await sleep(settleMs);
  const before = residentBytes(broker.pid);
  const start = performance.now();
  const holder = new Deno.Command(Deno.execPath(), {
    args: ["run", "--quiet", "--cached-only", "--allow-all", HOLDER].concat(
      [broker.port, connections, level].map(String),
    ),
    stdin: "piped",
    stdout: "piped",
    stderr: "inherit",
  }).spawn();
  const reader = holder.stdout.pipeThrough(new TextDecoderStream()).getReader();
  const said = (await reader.read()).value ?? "";
  if (said.trim() !== `held ${connections}`) {
    throw new Error(`${broker.name} did not admit ${connections} connections`);
  }
  const openedMs = performance.now() - start;
  await sleep(settleMs);
  const opened = residentBytes(broker.pid);
  await sleep(idleMs);
  const idle = residentBytes(broker.pid);
  await holder.stdin.close();
  await reader.cancel();
  await holder.status;
  return { before, opened, idle, openedMs };
}
