// Names the devices that Keep history or one of its alerts leaves out, and says why.
import type { Omission } from "../../src/operations/devices/history/answers.ts";
import { type Content, h } from "../dom.ts";
import { foldedIfLong } from "../views/entries.ts";

function omission({ reason, devices }: Omission, lead: string): Content {
  const names = devices.map(({ name, values }, i) => [
    i > 0 && ", ",
    h("bdi", null, name),
    !!values?.length && [" (", h("bdi", null, values.join(", ")), ")"],
  ]);
  return h(
    "div.omission",
    null,
    h(
      "div",
      null,
      lead && h("span.warn", null, lead),
      foldedIfLong(devices.length, "device", names),
    ),
    h("p.quiet", null, reason),
  );
}

/** @param lead stands before the devices of each reason */
export function omissions(all: readonly Omission[], lead = ""): Content {
  return all.map((each) => omission(each, lead));
}
