import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { BrokerProcess, configurationText, type Place } from "../../support/broker_process.ts";
import { freePort } from "../../support/ports.ts";
import { within } from "../../support/wait.ts";

export const ROOT = fileURLToPath(new URL("../../../", import.meta.url));
export const HERE = fileURLToPath(new URL("./", import.meta.url));
const CLIENT_MS = 120_000;

/** A broker with an AMQP listener, and that listener's port. */
export async function amqpBroker(): Promise<{ process: BrokerProcess; port: number }> {
  const port = freePort();
  const amqp = `amqp:\n  listen:\n    tcp:\n      address: 127.0.0.1:${port}`;
  const text = (place: Place) => configurationText(place, { broker: amqp });
  return { process: await BrokerProcess.start(text), port };
}

/** The lines that a program prints; it has to end well. */
export async function run(command: string, ...args: string[]): Promise<string[]> {
  const child = new Deno.Command(command, {
    args,
    env: { PATH: `/usr/bin:${Deno.env.get("PATH")}` },
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  try {
    const { code, stdout, stderr } = await within(
      `the end of ${command} ${args.join(" ")}`,
      child.output(),
      CLIENT_MS,
    );
    const decoder = new TextDecoder();
    assert.equal(code, 0, decoder.decode(stdout) + decoder.decode(stderr));
    return decoder.decode(stdout).trimEnd().split("\n");
  } catch (error) {
    try {
      child.kill("SIGKILL");
    } catch {
      // It ended between the deadline and here.
    }
    throw error;
  }
}
