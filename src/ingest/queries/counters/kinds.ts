/** The figures that give a counter's use. Each stands for what the user knows about its zeros. */
export const INCREASES = ["increase", "increase_resetting", "increase_total"] as const;
export type IncreaseFigure = typeof INCREASES[number];

export function isIncrease(figure: string): figure is IncreaseFigure {
  return INCREASES.some((each) => each === figure);
}

/** `restart` is for zeros that were counted as one, though they might have been a dropout. */
export type CounterGuess = "dropout" | "restart" | "outlier" | "double fall" | "storm";

/** Returns the note for an answer that rests on these guesses, if there are any. */
export function noteOnGuesses(guesses: ReadonlySet<CounterGuess>): string[] {
  if (guesses.size === 0) return [];
  const sentences = [
    guesses.has("dropout") && "Some zeros of a counter were skipped as a dropout.",
    guesses.has("restart") &&
    "Some zeros of a counter were taken for a restart, but may be a dropout.",
    guesses.has("outlier") && "Some readings of a counter were skipped as outliers.",
    guesses.has("storm") && "A leap of a counter was counted as use, but may be an error.",
    guesses.has("double fall") &&
    "Some readings of a counter were skipped as values on the way down to its daily restart.",
    guesses.has("dropout") || guesses.has("restart")
      ? "Declare the kind of counter: increase_resetting takes all zeros for a restart, and " +
        "increase_total takes them for failed reads if the counter goes on where it was."
      : guesses.has("outlier") &&
        "Whether a low reading is a restart depends on the kind of counter, which " +
          "increase_resetting and increase_total declare.",
  ];
  return [sentences.filter(Boolean).join(" ")];
}
