// The dialogs that show the details of a row and confirm an action.
import { h } from "./dom.js";
import { exact } from "./figures.js";
import { ask, change, readAllAgain, state } from "./state.js";

const NOTICE_MS = 8_000;

export function closeDialog() {
  change({ dialog: undefined });
}

/**
 * Opens a dialog with the details of a row.
 * @param content returns `{ facts, more, buttons }`, and is called at every redraw
 */
export function showDetails(title, content) {
  change({
    dialog() {
      const { facts, more, buttons } = content();
      const told = facts.filter(([, value]) => value !== "" && value !== undefined);
      return [
        h("h2", { id: "dialog-title" }, title),
        h("dl", null, told.map(([label, value]) => [h("dt", null, label), h("dd", null, value)])),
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

/**
 * Returns the button for an action, or false if the operator may not use it. `action.done` turns
 * the number of changed items into a message.
 */
export function actionButton(action) {
  const { name, label, danger } = action;
  return state.me.actions.includes(name) &&
    h("button", { key: name, class: danger && "danger", onclick: () => askFirst(action) }, label);
}

function askFirst({ name, label, body, question, consequence, done, danger }) {
  let busy = false;
  let failure;
  const dialog = () => [
    h("h2", { id: "dialog-title" }, question),
    h("p", null, consequence),
    failure && h("p.failure", { role: "alert" }, failure),
    h(
      "footer",
      { key: "buttons" },
      h("button", { onclick: closeDialog, autofocus: true }, busy || failure ? "Close" : "Cancel"),
      h("button.primary", {
        id: "confirm",
        class: danger && "danger",
        disabled: busy,
        onclick: act,
      }, busy ? "Working…" : label),
    ),
  ];
  async function act() {
    busy = true;
    state.draw();
    try {
      const headers = { "Content-Type": "application/json" };
      const answer = await ask(`actions/${name}`, {
        method: "POST",
        headers,
        body: JSON.stringify(body),
      });
      if (state.dialog === dialog) state.dialog = undefined;
      notify(
        answer.running
          ? `${exact(answer.done)} done so far. The broker continues in the background.`
          : done(answer.done),
      );
    } catch (error) {
      failure = failureText(error);
      state.dialog = dialog;
    }
    busy = false;
    readAllAgain();
    state.draw();
  }
  change({ dialog });
}

function failureText({ status, done, message }) {
  if (status === undefined || status >= 500 && done === undefined) {
    return `${message}. The action may have been done or may still be running. Check before you repeat it.`;
  }
  return done > 0
    ? `Done for ${exact(done)}, but not for the rest: ${message}.`
    : `Not done: ${message}.`;
}

let noticeTimer;

function notify(notice) {
  state.notice = notice;
  clearTimeout(noticeTimer);
  noticeTimer = setTimeout(() => change({ notice: undefined }), NOTICE_MS);
}
