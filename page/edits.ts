// Reads and changes the file in which the page saves routes, alert rules, values and devices.
import type { SingleChange } from "../src/config/edits/change.ts";
import { closedNote, code, SAVING } from "./closed.ts";
import { closeDialog, notify } from "./dialogs.ts";
import { type Content, type FieldEvent, h } from "./dom.ts";
import { ask, change, type Feed, feed, readAllAgain, type RouteError, state } from "./state.ts";

export type RuleTextKey =
  | "table"
  | "topic"
  | "by"
  | "value"
  | "title"
  | "above"
  | "below"
  | "equals"
  | "not_equals"
  | "silent_for"
  | "for"
  | "keep_firing_for"
  | "repeat_interval";

export interface RuleKeys extends Readonly<Partial<Record<RuleTextKey, string>>> {
  readonly devices?: readonly string[];
}

export interface SavedRule {
  readonly name: string;
  readonly rule: RuleKeys;
}

/** An entry of `values`, with the keys that it has in a configuration. */
export interface SavedValue
  extends Readonly<Partial<Record<"field" | "by" | "name" | "unit" | "scale" | "kind", string>>> {
  readonly topic: string;
  readonly offset?: string | number;
  readonly labels?: Readonly<Record<string, string>>;
  readonly plausible?: readonly string[];
}

/** An entry of `devices`. */
export interface SavedDevice {
  readonly id: string;
  readonly name?: string;
  readonly hidden?: boolean;
  readonly topics?: readonly string[];
}

export interface SavedRetention {
  readonly table: string;
  /** Null if none is written. */
  readonly retention_period: string | null;
}

export interface SavedTable extends SavedRetention {
  readonly filters: readonly string[];
  readonly rollups: readonly SavedRetention[];
}

interface Saved {
  readonly file: string;
  readonly tables: readonly SavedTable[];
  readonly rules: readonly SavedRule[];
  readonly values?: readonly SavedValue[];
  readonly devices?: readonly SavedDevice[];
  /** The tables that have lost their last route, and go on storing until a restart. */
  readonly removed_at_restart: readonly string[];
  /** What the database's copy has, while the file is missing. */
  readonly waiting_copy?: Readonly<Record<"tables" | "rules", readonly string[]>>;
  readonly retained?: { readonly error?: string };
}

export type Edit =
  | { change: "add-route"; route: object }
  | { change: "remove-route"; table: string; filter: string }
  | { change: "set-retention"; table: string; retention_period: string }
  | { change: "add-rule"; name: string; rule: RuleKeys }
  | { change: "replace-rule"; name: string; rule: RuleKeys; was: RuleKeys }
  | { change: "remove-rule"; name: string }
  | { change: "set-value" | "remove-value"; value: SavedValue }
  | { change: "set-device" | "remove-device"; device: SavedDevice }
  | { change: "several"; changes: readonly (Edit | SingleChange)[] }
  | { change: "put-back" | "discard-copy" }
  | { change: "delete-table"; table: string; delete_rows: true };

/** The buttons of the changes that take something away. */
const REMOVALS: Partial<Record<Edit["change"], string>> = {
  "remove-route": "Remove",
  "remove-rule": "Remove",
  "remove-value": "Remove",
  "remove-device": "Remove",
  "discard-copy": "Discard",
  "delete-table": "Delete for good",
};

/** With these changes, a saved table gets the retained messages that it lacks. */
const WITH_RETAINED: Edit["change"][] = ["add-route", "add-rule", "replace-rule", "put-back"];

function kindsIn(edit: Edit): Edit["change"][] {
  return edit.change === "several" ? edit.changes.map(({ change }) => change) : [edit.change];
}

/** A change as a form shows it, and what follows once the broker has made it. */
interface Submission {
  readonly edit: Edit;
  readonly done: (saved: Saved) => void;
}

export function maySave(): boolean {
  return state.me.edits_file && state.me.deletes;
}

/** Polls what is saved. It has no answer for an operator who may not save. */
export function savedFeed(): Feed<Saved> {
  return maySave() ? feed<Saved>("edits", "edits", { everyMs: 5_000 }) : {};
}

/** Returns true if the table has lost its last route, and stores messages only until a restart. */
export function isRemoved(table: string): boolean {
  return savedFeed().body?.removed_at_restart.includes(table) ?? false;
}

export function isSavedTable(name: string): boolean {
  return !!savedFeed().body?.tables.some(({ table }) => table === name);
}

/** Says what turns Save on, unless it is on. */
export function howToGetSave(): Content {
  return !maySave() && h(
    "p.about",
    { key: "get-save" },
    state.me.deletes
      ? ["To get a Save button here, set ", code("broker.operations.edits_file"), "."]
      : closedNote("Save is closed to you", SAVING),
  );
}

/** Returns true if the configuration would take a part of the text for a variable, even in quotes. */
export function wouldExpand(lines: string): boolean {
  return lines.includes("${env:");
}

export function whyNoLines(): Content {
  return h(
    "p.about",
    { key: "no-lines" },
    ["There are no lines to copy, because the configuration file would take ", code("${env:…}")],
    " for a variable. Save keeps it as text.",
  );
}

function refusalText({ code, message, status = 0 }: RouteError): string {
  const reason = message.replace(/\.$/, "");
  // Without a code, the failure is that of the link or of a proxy.
  if (code === undefined) return `${reason}. Look under Settings whether the change was made.`;
  if (code === "deletes_rows") return `If you save this, ${reason}.`;
  return `${status < 500 ? "Not saved" : "Saving failed"}: ${reason}.`;
}

/** Sends the changes of one form, and remembers why the last one was refused. */
export class Saving {
  #isBusy = false;
  #refused?: Submission & { readonly error: RouteError };

  get wasRefused(): boolean {
    return this.#refused !== undefined;
  }

  async send({ edit, done }: Submission, deletesRows = false): Promise<void> {
    if (this.#isBusy) return;
    this.#isBusy = true;
    this.#refused = undefined;
    state.draw();
    const saved = await ask<Saved>("edits", {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify({
        ...edit,
        ...kindsIn(edit).some((kind) => WITH_RETAINED.includes(kind)) && { retained: true },
        ...deletesRows && { delete_rows: true },
      }),
    }).catch((error: RouteError) => void (this.#refused = { edit, done, error }));
    this.#isBusy = false;
    readAllAgain();
    if (saved) {
      savedFeed().body = saved;
      done(saved);
      const error = saved.retained?.error;
      if (error) notify(`Saved, but not all retained messages became rows: ${error}.`);
    }
    state.draw();
  }

  /** A busy button is not disabled, because it would lose the keyboard's focus. */
  button(label: string, attributes: Readonly<Record<string, unknown>>): Content {
    const busy = { "aria-disabled": this.#isBusy && "true" };
    return h("button.primary", { key: "save", ...busy, ...attributes }, label);
  }

  /**
   * Draws the refusal, or the question before rows are deleted. That has a button of its own, so
   * that a double click deletes nothing, and it goes when the form no longer shows its change.
   */
  refusal(shown: Edit): Content {
    const refused = this.#refused;
    if (refused === undefined) return undefined;
    const { error, edit } = refused;
    const box = { key: "refusal", role: "alert" };
    if (error.code !== "deletes_rows") return h("p.failure", box, refusalText(error));
    const onclick = () => this.send(refused, true);
    return JSON.stringify(edit) === JSON.stringify(shown) && h(
      "div.failure.question",
      box,
      h("p", null, refusalText(error)),
      h(
        "button.danger",
        { id: "delete-rows", type: "button", onclick },
        "Delete the rows and save",
      ),
    );
  }
}

export function textField(
  name: string,
  label: string,
  value: string,
  set: (text: string) => void,
  tag: "input" | "textarea" = "input",
): Content {
  const oninput = ({ target }: FieldEvent) => {
    set(target.value);
    state.draw();
  };
  const asTyped = { autocapitalize: "off", autocomplete: "off", spellcheck: "false" };
  return h(
    "label.field",
    { key: name },
    h("span", null, label),
    h(tag, { name, value, oninput, ...asTyped }),
  );
}

interface EditForm extends Submission {
  readonly fields: Content;
  /** Says what Save will do. It stays in view with the buttons while the fields scroll. */
  readonly summary?: Content;
  /** Stands on the button in place of Save. */
  readonly label?: string;
  /** True while Save waits for a choice. */
  readonly isIncomplete?: boolean;
  /** A button that stands beside Save. */
  readonly beside?: Content;
  readonly below?: Content;
}

/**
 * Opens a dialog that makes one change. After a refusal it stays open as it is.
 * @param form is called at every redraw
 */
export function showEditForm(title: string, form: () => EditForm, saving = new Saving()): void {
  const dialog = (): Content => {
    const { edit, done, fields, summary, isIncomplete, beside, below, label } = form();
    const removal = REMOVALS[kindsIn(edit)[0]];
    const onsubmit = async (event: Event) => {
      event.preventDefault();
      await saving.send({
        edit,
        done(saved) {
          if (state.dialog === dialog) closeDialog();
          done(saved);
        },
      });
      // The user may have closed the dialog meanwhile.
      if (saving.wasRefused) change({ dialog });
    };
    return [
      h("h2", { id: "dialog-title" }, title),
      h(
        "form",
        { key: "edit", onsubmit },
        fields,
        h(
          "footer",
          { key: "buttons", class: summary && "in-view" },
          saving.refusal(edit),
          summary,
          h("button", { type: "button", onclick: closeDialog }, "Cancel"),
          beside,
          saving.button(label ?? removal ?? "Save", {
            id: "confirm",
            class: removal && "danger",
            disabled: isIncomplete,
          }),
        ),
      ),
      below,
    ];
  };
  change({ dialog });
}
