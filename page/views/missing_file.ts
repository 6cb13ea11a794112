// The buttons for the database's copy of the page's file, while that file is missing.
import { closedButton, code, SAVING } from "../closed.ts";
import { notify } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import { maySave, savedFeed, showEditForm } from "../edits.ts";

function contents(): Content {
  const { tables = [], rules = [] } = savedFeed().body?.waiting_copy ?? {};
  return [
    tables.length > 0 && h("p", null, `The copy has these tables: ${tables.join(", ")}.`),
    rules.length > 0 && h("p", null, `It has these alerts: ${rules.join(", ")}.`),
  ];
}

function putBack(): void {
  showEditForm("Put back the saved tables and alerts?", () => ({
    fields: [contents(), h("p", null, "They run again at once. What you have saved since stays.")],
    edit: { change: "put-back" },
    label: "Put back",
    done: () => notify("The saved tables and alerts are back."),
  }));
}

function discard(): void {
  showEditForm("Discard the copy of the page's file?", () => ({
    fields: [
      contents(),
      h(
        "p",
        null,
        "Its alerts are resolved, and gone for good. Its tables keep their rows, but get no new ones.",
      ),
    ],
    edit: { change: "discard-copy" },
    done: () => notify("The copy is discarded."),
  }));
}

export function copyButtons(): Content {
  const button = (label: string, tone: string, onclick: () => void) =>
    maySave() ? h("button", { class: tone, onclick }, label) : closedButton(label, SAVING);
  return [button("Put back", "primary", putBack), button("Discard", "danger", discard)];
}

export function missingFile(): Content {
  const saved = savedFeed().body;
  return saved?.waiting_copy && h(
    "section.panel.advice",
    { key: "missing-file", id: "missing-file" },
    h("h2", null, "The page's file is missing"),
    h("p", null, "The database has a copy of what ", code(saved.file), " held."),
    contents(),
    h("div.buttons", null, copyButtons()),
  );
}
