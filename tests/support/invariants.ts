import { INVARIANT_FAILED } from "../../src/platform/invariant.ts";

/** Fails the running test file if a broker's output has a failed invariant. No `catch` can hide that. */
export function reportFailedInvariants(lines: readonly string[]): void {
  for (const line of lines) if (line.includes(INVARIANT_FAILED)) reportError(new Error(line));
}

/** Collects the messages of the reported errors, which would otherwise fail the test file. */
export function expectReportedErrors() {
  const messages: string[] = [];
  const collect = (event: ErrorEvent) => {
    event.preventDefault();
    messages.push(event.error.message);
  };
  addEventListener("error", collect);
  return { messages, [Symbol.dispose]: () => removeEventListener("error", collect) };
}
