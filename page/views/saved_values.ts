// The descriptions of values that the page has saved.
import { BARE_FIELD, isSameField } from "../../src/topics/descriptions.ts";
import { notify } from "../dialogs.ts";
import { h } from "../dom.ts";
import { savedFeed, type SavedValue, showEditForm } from "../edits.ts";

/** Returns the saved entry that has the same topic, field and `by`. */
export function savedEntry({ topic, field = BARE_FIELD, by }: SavedValue): SavedValue | undefined {
  return savedFeed().body?.values?.find((each) =>
    each.topic === topic && each.by === by && isSameField(each.field ?? BARE_FIELD, field)
  );
}

export function valueName({ topic, field, by }: SavedValue): string {
  return `${field ? `${field} of ` : ""}${by ? `${by} on ` : ""}${topic}`;
}

export function removeValue(saved: SavedValue): void {
  const { topic, field, by } = saved;
  showEditForm(`Remove the description of ${valueName(saved)}?`, () => ({
    fields: h("p", null, "The value is shown raw again, unless a wider entry covers it."),
    edit: { change: "remove-value", value: { topic, field, by } },
    done: () => notify("The description is removed."),
  }));
}
