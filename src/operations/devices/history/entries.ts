/** Copies what is announced into the entries of `values` and `devices`. */
import type { SavedKeys, SingleChange } from "../../../config/edits/change.ts";
import { isSaved } from "../../../config/edits/saved.ts";
import { idOfDevice } from "../../../config/resolve/devices.ts";
import { subjectOfBlock, subjectOfEntry } from "../../../config/resolve/values.ts";
import type { Settings } from "../../../config/settings.ts";
import { pathText } from "../../../topics/descriptions.ts";
import type { DeviceIndex } from "../announced/device_index.ts";
import { isBarePath } from "../announced/formula.ts";
import { isKeepable } from "./storable.ts";
import type { LineWishes, WantedValue } from "./wishes.ts";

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
    const { id, entry, devices, sources } = line;
    const announced = devices.find((device) => device.name !== undefined)?.name;
    const had = entry?.topics ?? [];
    // Topics under another id are the user's own choice.
    const isUsers = had.length > 0 && !devices.some((device) => device.id === id);
    if (announced === undefined || isUsers || this.#ofMainFile.has(id)) return [];
    const heard = had.length > 0 ? [] : sources.slice(0, MOST_OTHER_TOPICS)
      .map(({ topic }) => this.index.filterOf(topic) ?? topic);
    const isOwn = (topic: string) =>
      this.index.devicesOf(topic).every((each) => devices.includes(each));
    const further = [...new Set([...values.map(({ topic }) => topic), ...heard])].filter((topic) =>
      !had.includes(topic) && isKeepable(topic) && isOwn(topic)
    );
    if (further.length === 0 && entry?.name !== undefined) return [];
    // Where the name is the topic, as in Zigbee2MQTT, the owner has renamed both.
    const isRenamed = had.some((topic) => topic.endsWith(`/${entry!.name}`)) &&
      further.some((topic) => topic.endsWith(`/${announced}`));
    const topics = [...had.filter(isOwn), ...further];
    const name = isRenamed ? announced : line.name;
    return [{ change: "set-device", device: { id, name, ...topics.length > 0 && { topics } } }];
  }
}
