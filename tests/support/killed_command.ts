/** Kills a command at a chosen step of its work, whatever the speed of the machine. */
import assert from "node:assert/strict";
import { programCommand } from "./bundled.ts";
import { CAMPAIGN } from "./campaign.ts";
import type { Random } from "./random.ts";

async function stepped(args: readonly string[], fatal: number) {
  const [deno, ...program] = programCommand("tests/support/stepping_main.ts");
  const { code, signal, stdout, stderr } = await new Deno.Command(deno, {
    args: [...program, `${fatal}`, ...args],
  }).output();
  const [printed, errors] = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes));
  return { code, signal, printed, errors };
}

/** Runs the command to a good end, and returns the kind of each of its steps. */
export async function stepsOf(args: readonly string[]): Promise<string[]> {
  const { code, errors } = await stepped(args, -1);
  assert.equal(code, 0, errors);
  return JSON.parse(errors.trimEnd().split("\n").at(-1)!);
}

/** Draws from the earlier and the later steps of each kind, so that rare kinds get their share. */
export function drawSteps(steps: readonly string[], random: Random): number[] {
  const kinds = Map.groupBy(steps.keys(), (step) => steps[step]);
  return [...kinds.values()].flatMap((all) => {
    const halves = [all.slice(0, all.length >> 1), all.slice(all.length >> 1)];
    return halves.flatMap((half) => random.shuffled(half).slice(0, CAMPAIGN));
  });
}

/** Returns what the command had printed on standard output. */
export async function killedAt(step: number, args: readonly string[]): Promise<string> {
  const { signal, printed, errors } = await stepped(args, step);
  assert.equal(signal, "SIGKILL", `step ${step} was not reached: ${errors}`);
  return printed;
}
