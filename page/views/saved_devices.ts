// The names of devices that the page has saved, and the devices that it hides.
import { notify } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import { type SavedDevice, savedFeed, showEditForm } from "../edits.ts";
import { entryButton, entryLine, itemList } from "./entries.ts";

function removeDevice(id: string): void {
  showEditForm(`Remove what is saved about ${id}?`, () => ({
    fields: h("p", null, "The device is listed as the broker finds it. Its data and alerts stay."),
    edit: { change: "remove-device", device: { id } },
    done: () => notify("The entry is removed."),
  }));
}

function deviceItem({ id, name, hidden, topics = [] }: SavedDevice): Content {
  const facts = [
    name && `It is called ${name}.`,
    hidden && "It is hidden.",
    topics.length > 0 && `Its topics are ${topics.join(", ")}.`,
  ].filter(Boolean);
  const removal = entryButton("Remove", `what is saved about ${id}`, () => removeDevice(id));
  return h(
    "li",
    { key: id },
    h("h3", null, id),
    entryLine("device", facts.join(" ") || "Only its id is saved.", removal),
  );
}

export function savedDevices(): Content {
  const { devices } = savedFeed().body ?? {};
  return devices && itemList("saved-devices", "Devices", devices.map(deviceItem), "");
}
