// The dialogs that show the details of a row and confirm an action, and the notices after them.
import { closedButton, DELETING } from "./closed.ts";
import { type Content, type FieldEvent, h } from "./dom.ts";
import { exact } from "./figures.ts";
import { ask, change, fetchBody, readAllAgain, type RouteError, state } from "./state.ts";

const NOTICE_MS = 8_000;

export function closeDialog(): void {
  change({ dialog: undefined });
}

export type Facts = readonly (readonly [label: string, value: Content])[];

/** Draws labelled values. A fact without a value is left out. */
export function factList(facts: Facts): Content {
  const told = facts.filter(([, value]) => value !== "" && value !== undefined);
  return h("dl", null, told.map(([label, value]) => [h("dt", null, label), h("dd", null, value)]));
}

/**
 * Opens a dialog with the details of a row.
 * @param content is called at every redraw
 */
export function showDetails(
  title: Content,
  content: () => { facts?: Facts; more?: Content; buttons?: Content },
): void {
  change({
    dialog() {
      const { facts, more, buttons } = content();
      return [
        h("h2", { id: "dialog-title" }, title),
        facts && factList(facts),
        more,
        h(
          "footer",
          { key: "buttons" },
          h("button", { onclick: closeDialog, autofocus: true }, "Close"),
          buttons,
        ),
      ];
    },
  });
}

export type ActionBody = Record<string, string | number | boolean | undefined>;

/** An input of an action's dialog. The type of the body's value decides the kind of input. */
interface ActionField {
  readonly name: string;
  readonly label: string;
  readonly lines?: number;
  readonly choices?: readonly (string | number)[];
}

export interface Action {
  /** The last segment of the action's path. */
  readonly name: string;
  /** A route to send DELETE to, in place of an action. */
  readonly deletes?: string;
  readonly label: string;
  readonly body: Readonly<ActionBody>;
  /** The values of the body that the user can change before confirming. */
  readonly fields?: readonly ActionField[];
  /** Draws inputs of its own, which change the body. The action waits until they are `ready`. */
  readonly form?: (body: ActionBody) => { readonly content: Content; readonly ready: boolean };
  readonly question: string;
  readonly consequence: string;
  readonly danger?: boolean;
  /** True for an action that is rarely the right one, whose button is only a quiet word. */
  readonly isQuiet?: boolean;
  /** Buttons that confirm in the place of `label`, each with what it adds to the body. */
  readonly answers?: Readonly<Record<string, ActionBody>>;
  /** Turns the number of changed items into a message. */
  readonly done: (count: number) => string;
}

/** Returns the button for an action. If the operator may not use it, it says what opens it. */
export function actionButton(action: Action): Content {
  const { name, deletes, label, danger, isQuiet } = action;
  const isOpen = deletes ? state.me.deletes : state.me.actions.includes(name);
  const look = isQuiet ? "plain aside" : danger && "danger";
  return isOpen
    ? h("button", { key: label, class: look, onclick: () => askFirst(action) }, label)
    : closedButton(label, deletes ? DELETING : { scope: `/v1/actions/${name}`, actions: true });
}

interface DeletionAnswer {
  readonly done: boolean;
  readonly rows?: number;
  readonly skipped?: readonly {
    readonly channel?: string;
    readonly provider: string;
    readonly reason: string;
  }[];
}

async function send({ name, deletes }: Action, body: ActionBody) {
  if (deletes === undefined) {
    return await ask<{ done: number; running?: boolean }>(`/v1/actions/${name}`, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify(body),
    });
  }
  const { done, rows = 0, skipped = [] } = await ask<DeletionAnswer>(deletes, { method: "DELETE" });
  if (skipped.length > 0) {
    const names = skipped.map(({ channel, provider, reason }) =>
      `${channel === undefined ? `provider ${provider}` : `former channel ${channel}`} (${reason})`
    );
    const error = new Error(`the rest is deleted, but not the data in ${names.join(", ")}`);
    throw Object.assign(error, { status: 409 });
  }
  return { done: rows, running: !done };
}

function fieldInput({ name, label, lines, choices }: ActionField, body: ActionBody): Content {
  const value = body[name];
  const oninput = ({ target }: FieldEvent) => {
    body[name] = choices?.find((each) => String(each) === target.value) ??
      (typeof value === "boolean" ? target.checked : target.value);
  };
  const text = { name, value, oninput, autocapitalize: "off", spellcheck: "false" };
  return h(
    "label.field",
    { key: name },
    h("span", null, label),
    choices
      ? h("select", text, choices.map((each) => h("option", { value: each }, each)))
      : typeof value === "boolean"
      ? h("input", { name, type: "checkbox", checked: value, oninput })
      : h(lines ? "textarea" : "input", { ...text, rows: lines }),
  );
}

function askFirst(action: Action): void {
  const { name, label, fields, form, question, consequence, done, danger, answers } = action;
  const body = { ...action.body };
  // After the action, a dialog with the details of a row would show old facts. A trace is the
  // exception, because its packets appear in that dialog.
  const after = name.endsWith("trace") ? state.dialog : undefined;
  let busy = false;
  let failure: string | undefined;
  const dialog = (own = form?.(body)) => [
    h("h2", { id: "dialog-title" }, question),
    h("p", null, consequence),
    fields?.map((field) => fieldInput(field, body)),
    own?.content,
    answers && h(
      "div.answers",
      { key: "answers" },
      Object.entries(answers).map(([text, more]) =>
        h("button.primary", { disabled: busy, onclick: () => act(more) }, text)
      ),
    ),
    failure && h("p.failure", { role: "alert" }, failure),
    h(
      "footer",
      { key: "buttons" },
      h("button", { onclick: closeDialog, autofocus: true }, busy || failure ? "Close" : "Cancel"),
      !answers && h("button.primary", {
        id: "confirm",
        class: danger && "danger",
        disabled: busy || own?.ready === false,
        onclick: () => act(),
      }, busy ? "Working…" : label),
    ),
  ];
  async function act(more?: ActionBody) {
    busy = true;
    state.draw();
    try {
      const answer = await send(action, { ...body, ...more });
      if (state.dialog === dialog) state.dialog = after;
      notify(
        answer.running
          ? `${
            answer.done ? `${exact(answer.done)} done so far. ` : ""
          }The broker continues in the background.`
          : done(answer.done),
      );
    } catch (error) {
      failure = failureText(error as RouteError);
      state.dialog = dialog;
    }
    busy = false;
    readAllAgain();
    state.draw();
  }
  change({ dialog });
}

export function failureText({ status, done, message }: RouteError): string {
  if (status === undefined || status >= 500 && done === undefined) {
    return `${message}. The action may have been done or may still be running. Check before you repeat it.`;
  }
  return done
    ? `Done for ${exact(done)}, but not for the rest: ${message}.`
    : `Not done: ${message}.`;
}

let noticeTimer: ReturnType<typeof setTimeout> | undefined;

export function notify(notice: string): void {
  clearTimeout(noticeTimer);
  noticeTimer = setTimeout(
    () => change({ notice: undefined }),
    Math.max(NOTICE_MS, 80 * notice.length),
  );
  change({ notice });
}

/** The form of CSV that a spreadsheet in the browser's language opens as it is. */
export const SPREADSHEET = 1.5.toLocaleString().includes(",")
  ? "spreadsheet-semicolon"
  : "spreadsheet";

/** @param notes say what the file has or lacks */
export function saveCsv(file: Blob, name: string, notes: readonly string[]): void {
  const href = URL.createObjectURL(file);
  const download = `${name.replace(/[^\p{L}\d.-]+/gu, "_").slice(0, 100)}.csv`;
  Object.assign(document.createElement("a"), { href, download }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
  notify([`Saved ${download}.`, ...notes].join(" ").trim());
}

/** Returns a button that saves the answer of a route as a CSV file. */
export function exportButton(label: string, route: string, name: string): Content {
  const save = async () => {
    notify("The export is running…");
    try {
      const { body, headers } = await fetchBody(route);
      saveCsv(body, name, [headers.get("Saguin-Note") ?? ""]);
    } catch (error) {
      notify(`The export failed: ${(error as Error).message}.`);
    }
  };
  return h("button", { key: label, onclick: save }, label);
}

export function copyButton(text: string): Content {
  const copy = () =>
    navigator.clipboard.writeText(text).then(
      () => notify("Copied."),
      () => notify("The browser refused to copy. Click the text to select it."),
    );
  // A browser offers the clipboard only to pages from localhost or with TLS.
  return isSecureContext && h("button", { type: "button", onclick: copy }, "Copy");
}

/** Draws text for the configuration file. One click selects all of the text. */
export function snippet(text: string): Content {
  return h("div.snippet", null, h("pre", null, text), copyButton(text));
}
