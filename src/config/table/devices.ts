/** The configuration keys that name and hide the lines of the list of devices. */
import type { Key } from "./key.ts";
import { flag, OFF_BY_DEFAULT, shortText, text } from "./kinds.ts";

const LONGEST_NAME = 200;

function lineFault(line: string): string | undefined {
  if (line === "") return "is empty; write a text, or leave it out";
  if (/\p{Cc}/u.test(line)) return "has a control character; write one line of plain text";
}

function nameFault(name: string): string | undefined {
  return lineFault(name.trim() && name) ?? shortText(LONGEST_NAME).fault(name);
}

export const DEVICE_KEYS = [
  {
    path: "devices",
    kind: { of: "rows" },
    doc:
      "Corrects the page's list of devices. An entry here wins over one that the page has saved.",
  },
  {
    path: "devices.id",
    field: false,
    kind: { ...text, fault: lineFault },
    default: { says: "its `name`" },
    doc: "The device's `id` in that list, such as `tele/pump`. A new id makes a new device.",
  },
  {
    path: "devices.name",
    field: false,
    kind: { ...text, fault: nameFault },
    doc: `What to call the device, in up to ${LONGEST_NAME} characters.`,
  },
  {
    path: "devices.hidden",
    field: false,
    kind: flag,
    default: OFF_BY_DEFAULT,
    doc: "Leaves the device out of the list. Its tables and alerts go on.",
  },
  {
    path: "devices.topics",
    field: false,
    kind: { of: "texts" },
    doc: "The topic filters that belong to the device, whatever the broker would guess.",
  },
] as const satisfies readonly Key[];
