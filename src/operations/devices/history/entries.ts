/** Copies what is announced into the entries of `values` and `devices`. */
import type { SavedKeys, SingleChange } from "../../../config/edits/change.ts";
import { isSaved } from "../../../config/edits/saved.ts";
import { idOfDevice } from "../../../config/resolve/devices.ts";
import { subjectOfBlock, subjectOfEntry } from "../../../config/resolve/values.ts";
import type { Settings } from "../../../config/settings.ts";
import { pathText } from "../../../topics/descriptions.ts";
import type { DeviceIndex } from "../announced/device_index.ts";
import { isBarePath } from "../announced/formula.ts";
import { isKeepable, type LineWishes, type WantedValue } from "./wishes.ts";

/** Beyond the saved topics, so many others stay with a device if its announcement goes. */
const MOST_OTHER_TOPICS = 20;

function entryOf({ topic, path, description }: WantedValue): SavedKeys {
  const { labels, scale, ...others } = description!;
  const keys = {
    topic,
    field: isBarePath(path) ? undefined : pathText(path),
    ...others,
    scale: scale && scaleText(scale),
    labels: labels && Object.fromEntries(labels),
  };
  return Object.fromEntries(Object.entries(keys).filter(([, each]) => each !== undefined));
}

function scaleText(scale: number): string {
  const divisor = Math.round(1 / scale);
  return `${scale}`.length > 8 && 1 / divisor === scale ? `1/${divisor}` : `${scale}`;
}

export class EntryPlan {
  /** An entry that only says what is plausible stays as it is. */
  readonly #subjects: Set<string>;
  readonly #ofMainFile: ReadonlySet<string | undefined>;

  constructor(settings: Settings, private readonly index: DeviceIndex) {
    this.#subjects = new Set(settings.list("values").map(subjectOfBlock));
    const own = settings.list("devices").filter((entry) => !isSaved(settings, entry));
    this.#ofMainFile = new Set(own.map(idOfDevice));
  }

  valuesOf({ values }: LineWishes): SingleChange[] {
    return values.filter(({ description }) => description).map(entryOf).flatMap((value) => {
      const subject = subjectOfEntry(value.topic, value.field);
      if (this.#subjects.has(subject)) return [];
      this.#subjects.add(subject);
      return { change: "set-value", value };
    });
  }

  deviceOf({ line, values }: LineWishes): SingleChange[] {
    const { id, name, entry, devices, sources } = line;
    const isNamed = devices.some((device) => device.name !== undefined);
    if (!isNamed || entry?.topics.length || this.#ofMainFile.has(id)) return [];
    const heard = sources.slice(0, MOST_OTHER_TOPICS)
      .map(({ topic }) => this.index.filterOf(topic) ?? topic);
    const topics = [...new Set([...values.map(({ topic }) => topic), ...heard])].filter((topic) =>
      isKeepable(topic) && this.index.devicesOf(topic).every((each) => devices.includes(each))
    );
    if (topics.length === 0 && entry?.name !== undefined) return [];
    return [{ change: "set-device", device: { id, name, ...topics.length > 0 && { topics } } }];
  }
}
