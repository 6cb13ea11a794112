// Gives each state a colour that does not depend on the range. Its name chooses the colour. If two
// names choose the same, the later state gets a free one, and the browser remembers that.
import { soundsLikeRest } from "../../src/operations/topics/measurements.ts";
import { PAGE_PATH, storage } from "../state.ts";
import type { DrawnLine } from "./picture.ts";

const PALE = "usual";

/** The first is for a state such as "on", and the others are for any name. */
const COLOURS = [
  ...[1, 2, 3, 4, 0, 5, 6, 7].map((n) => `line-${n}`),
  ...[0, 1, 2, 3].map((n) => `state-${n}`),
];

/** These have a fixed colour, so that they stand out from the pale state at rest. */
const ACTIVE = /^(on|true|yes|open(ed)?|run(ning)?|offline|detected|unlocked)$/i;

/** The browser remembers the colours of so many plots. */
const MOST_PLOTS = 100;

/** The colours while the browser refuses to store them. */
let unstored = "";

function hashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x1000193);
  return hash >>> 0;
}

/** A label does not change the colour of its state. */
function wishOf({ data: { field }, trace }: DrawnLine, shown: string): string {
  const state = trace.description?.labels?.find(([, label]) => label === shown)?.[0] ?? shown;
  // A contact is true while its door is shut.
  if (/contact$/i.test(field) && /^(true|false)$/.test(state)) {
    return state === "true" ? PALE : COLOURS[0];
  }
  if (soundsLikeRest(state)) return PALE;
  if (ACTIVE.test(state)) return COLOURS[0];
  return /^[1-9]\d{0,8}$/.test(state)
    ? COLOURS[(Number(state) - 1) % COLOURS.length]
    : COLOURS[1 + hashOf(state) % (COLOURS.length - 1)];
}

/** Passes a plot's stored colours to `choose`, which may add to them. */
function remembering(plot: string, choose: (chosen: Map<string, string>) => void): void {
  const key = `colours${PAGE_PATH}`;
  const lines = (storage()?.getItem(key) ?? unstored).split("\n").filter(Boolean);
  const own = lines.find((line) => line.startsWith(`${plot}?`));
  const chosen = new Map(new URLSearchParams(own?.slice(plot.length)));
  choose(chosen);
  const line = `${plot}?${new URLSearchParams([...chosen])}`;
  if (line === own) return;
  unstored = [...lines.filter((each) => each !== own), line].slice(-MOST_PLOTS).join("\n");
  storage()?.setItem(key, unstored);
}

/**
 * Returns a function that gives the colour of a line's state. States beyond the colours are grey.
 * @param shown the states of one chart, with those that last longest first
 */
export function stateColours(
  lines: readonly DrawnLine[],
  shown: readonly { readonly line: DrawnLine; readonly state: string }[],
): (line: DrawnLine, state: string) => string {
  // Each source may have its own pale state. Any other colour means one name in the whole chart.
  const idOf = (line: DrawnLine, state: string) => {
    const wish = wishOf(line, state);
    return `${wish === PALE ? line.index : ""}.${hashOf(`${wish} ${state}`).toString(36)}`;
  };
  const wishes = new Map(
    shown.map(({ line, state }) => [idOf(line, state), wishOf(line, state)]),
  );
  const sources = lines.map(({ source: { table, topic, is }, data }) =>
    [table, topic, is, data.field].join()
  );
  let colours = new Map<string, string>();
  remembering(hashOf([...new Set(sources)].join()).toString(36), (chosen) => {
    const isFree = (id: string, colour: string) =>
      ![...chosen].some(([other, taken]) =>
        taken === colour && (colour !== PALE || other.split(".")[0] === id.split(".")[0])
      );
    // The order of the names holds in every browser, and that of the times would not.
    const fresh = [...wishes.keys()].filter((id) => !chosen.has(id))
      .slice(0, COLOURS.length + 1).sort();
    for (const id of fresh) if (isFree(id, wishes.get(id)!)) chosen.set(id, wishes.get(id)!);
    for (const id of fresh.filter((id) => !chosen.has(id))) {
      const free = [...COLOURS.slice(1), COLOURS[0]].find((colour) => isFree(id, colour));
      if (free) chosen.set(id, free);
    }
    colours = new Map([...chosen].filter(([id]) => wishes.has(id)));
  });
  // When all colours are given away, a further state borrows that of one which this range lacks.
  const spare = COLOURS.filter((colour) => ![...colours.values()].includes(colour));
  for (const id of wishes.keys()) if (!colours.has(id)) colours.set(id, spare.shift() ?? "quiet");
  return (line, state) => colours.get(idOf(line, state))!;
}
