/** How a released test may be changed before it runs against today's executable. */

/** Why the broker may answer differently today. Any other difference breaks a release's users. */
type ChangeOfTheBroker =
  | "a corrected wrong result"
  | "a reworded error"
  | "the number of the version"
  | "the page's wording or layout"
  | "input that is newly accepted"
  /** Its first line is as released, and `log_level: debug` writes all of them. */
  | "a lasting condition that is logged less often"
  /** The releases behave differently, and a key or a rule says whose users get which behaviour. */
  | "a settled difference between the releases"
  /** The later release behaves as today's executable does, and the earlier one's test fails on both. */
  | "the releases disagree";

/** Why a test is changed although the broker answers as it did. */
type ChangeOfTheTest =
  | "a step that uses the release's own source"
  /** The test lists all metrics or all fields, and would fail at a new one. */
  | "a test that forbids additions"
  | "a test that depends on the machine"
  /** Only `compiled_kind.ts` gives this reason, and only for a compiled executable. */
  | "a test of another kind of executable"
  | "fewer rounds";

/** A text that has to be in the released file, and the text that replaces each occurrence. */
export type Replacement = readonly [released: string, today: string];

/** A change to a released test. The rest of that test still runs as it was released. */
export interface Exception {
  /** The path below `tests/`. */
  readonly file: string;
  readonly reason: ChangeOfTheBroker | ChangeOfTheTest;
  /** What differs, in one sentence. */
  readonly detail: string;
  readonly replace: readonly Replacement[];
}

/** Switches off the test whose name begins with `name`. Use it only if all of that test differs. */
export function switchOff(name: string): Replacement {
  return [`Deno.test("${name}`, `Deno.test.ignore("${name}`];
}

/** Lowers the constant that says how long a load test runs. The test's assertions stay. */
export function fewer(file: string, constant: string, released: string, today: string): Exception {
  return {
    file,
    reason: "fewer rounds",
    detail: `${constant} is ${today} instead of ${released}.`,
    replace: [[`const ${constant} = ${released}`, `const ${constant} = ${today}`]],
  };
}

export const SLOW_RABBITMQ: Exception = {
  file: "support/rabbitmq.ts",
  reason: "a test that depends on the machine",
  detail: "RabbitMQ can take more than two minutes to start beside the other tests.",
  replace: [["START_MS = 120_000", "START_MS = 600_000"]],
};
