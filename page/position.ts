// The fields with which an operator chooses a place in a channel.
import { type Content, type FieldEvent, h } from "./dom.ts";
import { localZone } from "./figures.ts";
import { state } from "./state.ts";

const KINDS = { time: "A time", offset: "An offset", start: "The start", end: "The end" };

/** What has been typed. `time` is in the browser's time zone. */
export interface PositionChoice {
  kind: keyof typeof KINDS;
  time: string;
  offset: string;
}

/** Returns the position as the routes take it, or undefined while it is incomplete. */
export function positionText({ kind, time, offset }: PositionChoice): string | undefined {
  if (kind === "start" || kind === "end") return kind === "start" ? "0" : "-1";
  // The page prints offsets with commas, so a copied one has them.
  if (kind === "offset") return /^\d+$/.exec(offset.replace(/[\s,]/g, ""))?.[0];
  return new Date(time).toJSON() ?? undefined;
}

/** Draws the fields, which change `choice` in place. */
export function positionFields(
  choice: PositionChoice,
  kinds: readonly PositionChoice["kind"][],
): Content {
  const field = (name: keyof PositionChoice, label: string) => ({
    key: name,
    name,
    value: choice[name],
    "aria-label": label,
    oninput({ target }: FieldEvent) {
      Object.assign(choice, { [name]: target.value });
      state.draw();
    },
  });
  return [
    h(
      "select",
      field("kind", "Kind of position"),
      kinds.map((kind) => h("option", { value: kind }, KINDS[kind])),
    ),
    choice.kind === "time" && h("input", {
      ...field("time", `Time in ${localZone}`),
      title: `Time in ${localZone}`,
      type: "datetime-local",
      step: 1,
    }),
    choice.kind === "offset" &&
    h("input", { ...field("offset", "Offset"), inputmode: "numeric", autocomplete: "off" }),
  ];
}
