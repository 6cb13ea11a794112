// The descriptions of values that the page has saved.
import { BARE_FIELD, isSameField } from "../../src/topics/descriptions.ts";
import { notify } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import { type Edit, savedFeed, type SavedValue, showEditForm } from "../edits.ts";
import { some } from "../figures.ts";
import { entryButton, entryLine, removableList } from "./entries.ts";

/** Returns the saved entry that has the same topic, field and `by`. */
export function savedEntry({ topic, field = BARE_FIELD, by }: SavedValue): SavedValue | undefined {
  return savedFeed().body?.values?.find((each) =>
    each.topic === topic && each.by === by && isSameField(each.field ?? BARE_FIELD, field)
  );
}

function valueName({ topic, field, by }: SavedValue): string {
  return `${field ? `${field} of ` : ""}${by ? `${by} on ` : ""}${topic}`;
}

export function removalOfValue({ topic, field, by }: SavedValue): Edit {
  return { change: "remove-value", value: { topic, field, by } };
}

export function removeValue(saved: SavedValue): void {
  showEditForm(`Remove the description of ${valueName(saved)}?`, () => ({
    fields: h("p", null, "The value is shown raw again, unless a wider entry covers it."),
    edit: removalOfValue(saved),
    done: () => notify("The description is removed."),
  }));
}

function removeAll(values: readonly SavedValue[]): void {
  showEditForm(`Remove all ${some(values.length, "description")}?`, () => ({
    fields: h(
      "p",
      null,
      "The values lose their saved names, units and labels. Their data and alerts stay.",
    ),
    edit: { change: "several", changes: values.map(removalOfValue) },
    done: () => notify("The descriptions are removed."),
  }));
}

function valueItem(saved: SavedValue): Content {
  const { name, unit, scale, offset, kind, labels = {}, plausible } = saved;
  const facts = [
    ...Object.entries({ name, unit, scale, offset, kind, plausible: plausible?.join(" to ") })
      .flatMap(([key, text]) => text === undefined ? [] : `${key} ${text}`),
    ...Object.entries(labels).map(([raw, label]) => `${raw} is ${label}`),
  ];
  const removal = entryButton(
    "Remove",
    `the description of ${valueName(saved)}`,
    () => removeValue(saved),
  );
  return h(
    "li",
    { key: valueName(saved) },
    h("h3", null, valueName(saved)),
    entryLine("value", facts.join(", ") || "It is shown raw.", removal),
  );
}

export function savedValues(): Content {
  const { values } = savedFeed().body ?? {};
  return values &&
    removableList(
      "saved-values",
      "Names and units",
      "description",
      values.map(valueItem),
      () => removeAll(values),
    );
}
