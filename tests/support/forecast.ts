import assert from "node:assert/strict";
import { type BrokerProcess, type Outcome, runToEnd } from "./broker_process.ts";

export function check(broker: BrokerProcess, ...flags: string[]): Promise<Outcome> {
  return runToEnd(["--check-config", broker.configurationPath, ...flags]);
}

/** Returns the reason that a check gives, with the lines of configuration that it offers. */
export function reasonOf({ stderr }: Outcome): string | undefined {
  return /^warning: the broker will not start: (.*(\n {2}.*)*)/m.exec(stderr)?.[1];
}

/** Starts the stopped broker, and expects it to fail for the reason that the check gave. */
export async function assertRefused(broker: BrokerProcess, checked: Outcome): Promise<void> {
  const { code, stderr } = await runToEnd(["--config", broker.configurationPath]);
  assert.equal(code, 1, stderr);
  assert.ok(stderr.includes(`saguin: ${reasonOf(checked)}\n`), `${checked.stderr}\n${stderr}`);
}
