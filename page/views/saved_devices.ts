// The names of devices that the page has saved, and the devices that it hides.
import { notify } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import { type Edit, type SavedDevice, savedFeed, showEditForm } from "../edits.ts";
import { some } from "../figures.ts";
import { entryButton, entryLine, removableList } from "./entries.ts";
import { removalOfValue } from "./saved_values.ts";

function removeDevices(devices: readonly SavedDevice[]): void {
  const topics = new Set(devices.flatMap(({ topics = [] }) => topics));
  const values = savedFeed().body?.values?.filter(({ topic }) => topics.has(topic)) ?? [];
  const changes = [
    ...devices.map(({ id }): Edit => ({ change: "remove-device", device: { id } })),
    ...values.map(removalOfValue),
  ];
  const isOne = devices.length === 1;
  const [what, its] = isOne ? [devices[0].id, "its"] : [some(devices.length, "device"), "their"];
  showEditForm(`Remove what is saved about ${what}?`, () => ({
    fields: [
      h(
        "p",
        null,
        isOne
          ? "The device is listed as the broker finds it. Its data and alerts stay."
          : "They are listed as the broker finds them, even those that you have renamed or hidden. Their data and alerts stay.",
      ),
      values.length > 0 &&
      h(
        "p",
        null,
        `This also removes the names and units of ${
          some(values.length, "value")
        } on ${its} topics.`,
      ),
    ],
    edit: { change: "several", changes },
    done: () => notify(isOne ? "The entry is removed." : "The entries are removed."),
  }));
}

function deviceItem(device: SavedDevice): Content {
  const { id, name, hidden, topics = [] } = device;
  const facts = [
    name && `It is called ${name}.`,
    hidden && "It is hidden.",
    topics.length > 0 && `Its topics are ${topics.join(", ")}.`,
  ].filter(Boolean);
  const removal = entryButton("Remove", `what is saved about ${id}`, () => removeDevices([device]));
  return h(
    "li",
    { key: id },
    h("h3", null, id),
    entryLine("device", facts.join(" ") || "Only its id is saved.", removal),
  );
}

export function savedDevices(): Content {
  const { devices } = savedFeed().body ?? {};
  return devices &&
    removableList(
      "saved-devices",
      "Devices",
      "device",
      devices.map(deviceItem),
      () => removeDevices(devices),
    );
}
