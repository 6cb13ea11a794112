/** A loop-mounted ext4 image, whose copy lacks what is only in the page cache, as after a power cut. */
import assert from "node:assert/strict";
import type { BrokerProcess } from "../../support/broker_process.ts";
import { until } from "../../support/wait.ts";

function run(program: string, ...args: string[]): void {
  const { success } = new Deno.Command(program, { args, stderr: "inherit" }).outputSync();
  assert.ok(success, `${program} ${args.join(" ")}`);
}

/** Mounts an image. The journal's own timer is long, so that only the broker's flushes count. */
export function mounted(image: string) {
  const path = Deno.makeTempDirSync({ prefix: "saguin-card-" });
  run("mount", "-o", "loop,commit=600", image, path);
  return {
    path,
    database: `${path}/broker.db`,
    [Symbol.dispose]() {
      run("umount", path);
      Deno.removeSync(path);
    },
  };
}

function isFrozen(pid: number): boolean {
  return [...Deno.readDirSync(`/proc/${pid}/task`)].every(({ name }) =>
    /^State:\s+T/m.test(Deno.readTextFileSync(`/proc/${pid}/task/${name}/status`))
  );
}

export function makeImage(image: string): void {
  run("mkfs.ext4", "-q", "-F", "-b", "4096", image, "256M");
}

async function freeze(broker: BrokerProcess): Promise<void> {
  broker.signal("SIGSTOP");
  await until("the broker to freeze", () => isFrozen(broker.pid));
}

/** Freezes the broker, and copies what has reached its card. The caller then kills the broker. */
export async function copyAtCut(broker: BrokerProcess, image: string, copy: string): Promise<void> {
  await freeze(broker);
  run("cp", "--sparse=always", image, copy);
}

/**
 * Imitates a cut without an image. Returns a function that puts the files of a killed broker back as
 * they are now, as if no later write had reached the card.
 */
export async function lastFlush(broker: BrokerProcess, database: string): Promise<() => void> {
  await freeze(broker);
  const files = [database, `${database}-wal`].map((path) =>
    [path, Deno.readFileSync(path)] as const
  );
  broker.signal("SIGCONT");
  return () => {
    Deno.removeSync(`${database}-shm`);
    for (const [path, bytes] of files) Deno.writeFileSync(path, bytes);
  };
}
