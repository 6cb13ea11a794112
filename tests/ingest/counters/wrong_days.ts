/**
 * Prints the wrong days of each simulated kind, for the commit in SAGUIN_BASELINE and for today's code.
 * It fails if a kind that is read hourly or oftener got worse, or a day changed without a note.
 */
import { execFileSync } from "node:child_process";
import { Random } from "../../support/random.ts";
import { ask, differ, oneDay, wrongDays } from "./answers.ts";
import { KINDS, MISLEADING, simulate } from "./devices.ts";

const FIRST_SEED = Number(Deno.env.get("SAGUIN_SEED") ?? 1);
const SEEDS = 5;

/** Each history has a number of days, and of minutes between readings. */
const OFTEN = [[365, 60], [40, 15], [12, 5], [14, 60], [8, 30], [4, 60]];
const SELDOM = [3, 6, 10, 24].flatMap((hours) => [4, 14, 90].map((days) => [days, 60 * hours]));
const COLUMNS = [
  { title: "Guessed", sizes: OFTEN },
  { title: "Declared", sizes: OFTEN, isDeclared: true },
  { title: "Guessed, day by day", sizes: [[30, 60]], isByDay: true },
  { title: "Guessed, read seldom", sizes: SELDOM },
];

const commit = Deno.env.get("SAGUIN_BASELINE") ?? "391b364c";
const folder = `${Deno.cwd()}/run/counters/${commit}`;
Deno.mkdirSync(folder, { recursive: true });
execFileSync("git", ["archive", `--output=${folder}.tar`, commit, "src"]);
execFileSync("tar", ["-xf", `${folder}.tar`, "-C", folder]);
const { Increases: Version } = await import(`${folder}/src/ingest/queries/increases.ts`);

const kinds = [
  ...KINDS,
  ...MISLEADING.map((device) => ({ device, declared: "increase_resetting" as const })),
];
const faults: string[] = [];

/** Returns the wrong days of the baseline and of today's code. */
async function compare({ device, declared }: typeof kinds[0], column: typeof COLUMNS[0]) {
  const figure = column.isDeclared ? declared : "increase";
  if (figure === undefined) return [];
  const name = `${column.title}: ${JSON.stringify(device)}`;
  const wrong = [0, 0];
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    const random = new Random(seed);
    for (const [days, minutes] of column.sizes) {
      const history = simulate({ ...device, minutes }, days, () => random.fraction());
      for (const day of column.isByDay ? history.days.keys() : [undefined]) {
        const range = day === undefined ? {} : oneDay(day);
        const before = await ask(history, figure, { ...range, Version });
        const now = await ask(history, figure, range);
        [before, now].forEach(({ days }, i) =>
          wrong[i] += wrongDays(history, days).filter((each) => each === (day ?? each)).length
        );
        const hasChanged = now.days.some((use, i) => differ(use, before.days[i]));
        if (hasChanged && !column.isDeclared && now.guesses.size === 0) {
          faults.push(`No note. ${name}, seed ${seed}, ${days} days, every ${minutes} minutes`);
        }
      }
    }
  }
  if (wrong[1] > wrong[0] && column.sizes !== SELDOM) faults.push(`Worse. ${name}`);
  return wrong;
}

const print = (...cells: string[]) => console.log(`| ${cells.join(" | ")} |`);
const totals = COLUMNS.map(() => [0, 0]);
print("Kind", ...COLUMNS.map(({ title }) => title));
print("---", ...COLUMNS.map(() => "--:"));
for (const kind of kinds) {
  const cells: string[] = [];
  for (const [i, column] of COLUMNS.entries()) {
    const wrong = await compare(kind, column);
    wrong.forEach((days, version) => totals[i][version] += days);
    cells.push(wrong.join(" / "));
  }
  const traits = Object.entries(kind.device).map(([key, value]) => {
    const words = key.replace(/[A-Z]/g, " $&").toLowerCase().replace(/^is /, "");
    return key === "habit" ? value : value === true ? words : `${words} ${value}`;
  });
  print(traits.join(", "), ...cells);
}
print("**All**", ...totals.map((wrong) => wrong.join(" / ")));
for (const fault of faults) console.error(fault);
Deno.exitCode = faults.length > 0 ? 1 : 0;
