// The buttons that rename a device and hide its line.
import { closedButton, SAVING } from "../closed.ts";
import { notify } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import { maySave, showEditForm, textField } from "../edits.ts";
import type { Device } from "./route.ts";

function rename({ id, name }: Device): void {
  showEditForm("Rename the device", () => ({
    edit: { change: "set-device", device: { id, name: name.trim() } },
    fields: [
      textField("name", "Name", name, (text) => name = text),
      h(
        "p.about",
        null,
        "Its topics stay as they are. Leave the name empty to get the first one back.",
      ),
    ],
    done: () => notify("The name is saved."),
  }));
  document.querySelector<HTMLInputElement>("dialog [name=name]")?.select();
}

function hideOrShow({ id, name, hidden }: Device): void {
  showEditForm(hidden ? `Show ${name} again?` : `Hide ${name}?`, () => ({
    edit: { change: "set-device", device: { id, hidden: !hidden } },
    label: hidden ? "Show" : "Hide",
    fields: h(
      "p",
      null,
      hidden
        ? "Its line returns to the overview."
        : "The overview then lists it only under Hidden. Its history and its alerts go on.",
    ),
    done: () => notify(hidden ? "The device is shown again." : "The device is hidden."),
  }));
}

export function namingButtons(device: Device): Content {
  const button = (key: string, label: string, act: (device: Device) => void) =>
    maySave()
      ? h("button", { key, id: key, onclick: () => act(device) }, label)
      : closedButton(label, SAVING);
  return [
    button("rename-device", "Rename", rename),
    button("hide-device", device.hidden ? "Show again" : "Hide", hideOrShow),
  ];
}
