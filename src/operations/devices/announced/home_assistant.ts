/** Reads a message of Home Assistant's MQTT discovery, about one entity or a whole device. */
import { isObject } from "../../../platform/json_object.ts";
import { BARE_FIELD } from "../../../topics/descriptions.ts";
import { HAZARDS } from "../signs.ts";
import {
  type AnnouncedKeys,
  type AnnouncedStatus,
  type AnnouncedValue,
  type Announcement,
  type Availability,
  inWords,
  itemsOf,
  macKey,
  nameIn,
  payloadValueIn,
  placed,
  surplusOf,
  topicIn,
  unitIn,
  type UnreadValue,
  zigbeeKey,
} from "./announcement.ts";
import type { Formula } from "./formula.ts";
import { recognise } from "./template.ts";

/** The keys that are read, with their abbreviations. */
const SHORT = {
  availability: "avty",
  availability_mode: "avty_mode",
  availability_template: "avty_tpl",
  availability_topic: "avty_t",
  components: "cmps",
  connections: "cns",
  current_temperature_template: "curr_temp_tpl",
  current_temperature_topic: "curr_temp_t",
  device: "dev",
  device_class: "dev_cla",
  enabled_by_default: "en",
  entity_category: "ent_cat",
  expire_after: "exp_aft",
  identifiers: "ids",
  mode_state_template: "mode_stat_tpl",
  mode_state_topic: "mode_stat_t",
  payload_available: "pl_avail",
  payload_not_available: "pl_not_avail",
  payload_off: "pl_off",
  payload_on: "pl_on",
  platform: "p",
  position_template: "pos_tpl",
  position_topic: "pos_t",
  state_class: "stat_cla",
  state_closed: "stat_clsd",
  state_locked: "stat_locked",
  state_off: "stat_off",
  state_on: "stat_on",
  state_open: "stat_open",
  state_template: "stat_tpl",
  state_topic: "stat_t",
  state_unlocked: "stat_unlocked",
  state_value_template: "stat_val_tpl",
  temperature_state_template: "temp_stat_tpl",
  temperature_state_topic: "temp_stat_t",
  temperature_unit: "temp_unit",
  topic: "t",
  unit_of_measurement: "unit_of_meas",
  value_template: "val_tpl",
} as const;

type DiscoveryKey = keyof typeof SHORT;

const read = (object: AnnouncedKeys, key: DiscoveryKey) => object[key] ?? object[SHORT[key]];

/** The keys that a component takes from its device's message. */
const SHARED: readonly DiscoveryKey[] = [
  "availability",
  "availability_mode",
  "availability_template",
  "availability_topic",
  "payload_available",
  "payload_not_available",
  "state_topic",
];

/** A plain `total` may also fall, so the page guesses how to plot it. */
const KINDS = new Map<unknown, AnnouncedValue["kind"]>([
  ["measurement", "measurement"],
  ["total_increasing", "counter"],
]);

const MOST_KEYS = 16;
const MOST_STATUSES = 8;

const WHOLE_PAYLOAD: Formula = { form: "raw", path: [BARE_FIELD] };

class Entity {
  /** @param shared the message of the whole device, or else the entity's own */
  constructor(
    private readonly platform: string,
    private readonly own: AnnouncedKeys,
    private readonly shared: AnnouncedKeys,
    private readonly prefix: string,
  ) {}

  #get(key: DiscoveryKey): unknown {
    return read(this.own, key) ?? (SHARED.includes(key) ? read(this.shared, key) : undefined);
  }

  #topic(text: unknown): string | undefined {
    const base = this.own["~"] ?? this.shared["~"];
    if (typeof text !== "string" || typeof base !== "string") return topicIn(text, this.prefix);
    const whole = text.startsWith("~") ? base + text.slice(1) : text.replace(/~$/, () => base);
    return topicIn(whole, this.prefix);
  }

  #place(topicText: unknown, template: unknown, plain = WHOLE_PAYLOAD) {
    const topic = this.#topic(topicText);
    const formula = template === undefined || template === null || template === ""
      ? plain
      : topic !== undefined && typeof template === "string" && recognise(template);
    return topic !== undefined && formula ? placed(topic, formula) : undefined;
  }

  #at(topic: DiscoveryKey, template: DiscoveryKey) {
    return this.#place(this.#get(topic), this.#get(template));
  }

  #switch() {
    const isLight = this.platform === "light";
    const schema = isLight ? this.own.schema : undefined;
    const template = schema === "template"
      ? this.#get("state_template")
      : this.#get("state_value_template") ?? this.#get("value_template");
    const place = schema === "json"
      ? this.#place(this.#get("state_topic"), undefined, { form: "raw", path: ["state"] })
      : this.#place(this.#get("state_topic"), template);
    const word = (state: DiscoveryKey, payload: DiscoveryKey, usual: string) =>
      payloadValueIn(this.#get(state) ?? this.#get(payload)) ??
        (schema === "template" ? usual.toLowerCase() : usual);
    const binary = {
      on: word("state_on", "payload_on", "ON"),
      off: word("state_off", "payload_off", "OFF"),
    };
    return place && { ...place, binary, isSwitch: this.platform !== "binary_sensor" };
  }

  /** A lock or a cover may have its own codes for its states. */
  #inWords() {
    const place = this.#at("state_topic", "value_template");
    const words = (["locked", "unlocked", "open", "closed"] as const).flatMap((word) => {
      const raw = payloadValueIn(this.#get(`state_${word}`));
      return raw === undefined || !/^(\d+|true|false)$/i.test(`${raw}`)
        ? []
        : [[`${raw}`.toLowerCase(), word] as const];
    });
    if (place?.formula.form !== "raw" || words.length === 0) return place;
    return placed(place.topic, { form: "table", path: place.formula.path, words });
  }

  /** Returns the entity's value, with those of its properties that depend on the platform. */
  #value(): Omit<AnnouncedValue, "name"> & { name?: string } | undefined {
    switch (this.platform) {
      case "sensor": {
        const place = this.#at("state_topic", "value_template");
        const seconds = Number(payloadValueIn(this.#get("expire_after")));
        return place && {
          ...place,
          unit: unitIn(this.#get("unit_of_measurement")),
          kind: KINDS.get(this.#get("state_class")),
          expireMs: seconds > 0 && seconds < 2 ** 31 ? 1_000 * Math.ceil(seconds) : undefined,
        };
      }
      case "binary_sensor":
      case "switch":
      case "light":
      case "fan":
        return this.#switch();
      case "climate":
      case "water_heater": {
        const place = this.#at("current_temperature_topic", "current_temperature_template");
        const letter = this.#get("temperature_unit");
        const unit = letter === "C" || letter === "F" ? `°${letter}` : undefined;
        return place && { ...place, unit, kind: "measurement", class: "temperature" };
      }
      case "cover":
      case "lock":
      case "valve":
        return this.#inWords() ?? this.#at("position_topic", "position_template");
    }
  }

  #valueTopic(): string | undefined {
    switch (this.platform) {
      case "sensor":
      case "binary_sensor":
      case "switch":
      case "light":
      case "fan":
        return this.#topic(this.#get("state_topic"));
      case "climate":
      case "water_heater":
        return this.#topic(this.#get("current_temperature_topic"));
      case "cover":
      case "lock":
      case "valve":
        return this.#topic(this.#get("state_topic")) ?? this.#topic(this.#get("position_topic"));
    }
  }

  /** Call it for an entity without a value. If that has a topic for one, its template is the cause. */
  #unread(isDiagnostic: boolean, device: string | undefined): UnreadValue[] | undefined {
    const topic = this.#valueTopic();
    const own = nameIn(this.#get("device_class"));
    const isMain = !isDiagnostic || own === "battery" || HAZARDS.some((each) => each === own);
    if (topic === undefined || !isMain) return undefined;
    return [{ topic, name: this.#name({ class: own, field: BARE_FIELD }, device) }];
  }

  #name(
    { class: own, field }: Pick<AnnouncedValue, "class" | "field">,
    device: string | undefined,
  ): string {
    const name = nameIn(this.own.name);
    // Older firmware repeats the device's name.
    const short = device && name?.startsWith(`${device} `) ? name.slice(device.length + 1) : name;
    const isThermostat = this.platform === "climate" || this.platform === "water_heater";
    if (isThermostat) return nameIn(inWords(`${short ?? ""} temperature`.trim()))!;
    const isNamedByField = this.platform === "sensor" && field !== BARE_FIELD;
    return short ?? nameIn(inWords(own ?? (isNamedByField ? field : this.platform))) ?? "Value";
  }

  #status(keys: AnnouncedKeys, topic: unknown, template: unknown): AnnouncedStatus[] {
    const place = this.#place(topic, template);
    // EMS-ESP says by such a test whether one value is there.
    const isOfValue = place?.formula.form === "choice" && place.formula.test.is === "defined";
    if (place === undefined || place.formula.form === "unknown" || isOfValue) return [];
    const word = (key: DiscoveryKey) => payloadValueIn(read(keys, key) ?? this.#get(key));
    const online = word("payload_available") ?? "online";
    return [{ ...place, online, offline: word("payload_not_available") ?? "offline" }];
  }

  #availability(): Availability | undefined {
    const listed = itemsOf([this.#get("availability")].flat()).filter(isObject);
    const statuses = [
      ...this.#status({}, this.#get("availability_topic"), this.#get("availability_template")),
      ...listed.slice(0, MOST_STATUSES).flatMap((each) =>
        this.#status(each, read(each, "topic"), read(each, "value_template"))
      ),
    ];
    const mode = this.#get("availability_mode");
    if (statuses.length === 0) return undefined;
    return { statuses, mode: mode === "all" || mode === "any" ? mode : "latest" };
  }

  announce(device: Pick<Announcement, "keys" | "name" | "via">): Announcement {
    const category = this.#get("entity_category");
    const found = category === "config" ? undefined : this.#value();
    const value = found && { class: nameIn(this.#get("device_class")), ...found };
    const isOff = /^(false|no|off|0)$/i.test(`${payloadValueIn(this.#get("enabled_by_default"))}`);
    const isDiagnostic = category === "diagnostic" || isOff;
    const unread = value || category === "config"
      ? undefined
      : this.#unread(isDiagnostic, device.name);
    // Without a device or a value, nothing says whose status and settings these are.
    if (!value && device.keys.length === 0) return { ...device, values: [], unread };
    const settings = [
      !value && this.#at("state_topic", "value_template"),
      this.#at("mode_state_topic", "mode_state_template"),
      this.#at("temperature_state_topic", "temperature_state_template"),
    ].flatMap((each) => each ? { topic: each.topic, field: each.field } : []);
    const isZigbee = value && device.keys.some((key) => key.includes("id/zigbee2mqtt_0x"));
    return {
      ...device,
      ...isZigbee && { keys: [...device.keys, zigbeeKey(value.topic)] },
      values: value ? [{ ...value, name: this.#name(value, device.name), isDiagnostic }] : [],
      unread,
      settings,
      availability: this.#availability(),
    };
  }
}

function deviceIn(message: AnnouncedKeys, prefix: string) {
  const device = read(message, "device");
  if (!isObject(device)) return { keys: [] };
  const ids = itemsOf([read(device, "identifiers")].flat()).flatMap((id) => nameIn(id) ?? []);
  const connections = itemsOf(read(device, "connections")).flatMap((pair) => {
    const [type, address] = itemsOf(pair).slice(0, 2).map((each) => nameIn(each));
    // Firmware that does not know its address yet gives zeros.
    if (!type || !address || /^[0:.-]*$/.test(address)) return [];
    return type === "mac" ? macKey(address) : `${type}/${address}`;
  });
  const via = nameIn(device.via_device);
  return {
    keys: [...ids.map((id) => `id/${id}`), ...connections].slice(0, MOST_KEYS)
      .map((key) => prefix + key),
    name: nameIn(device.name),
    via: via && `${prefix}id/${via}`,
  };
}

/**
 * @param platform the level after `homeassistant`
 * @param prefix the levels before it
 */
export function* readDiscovery(
  message: AnnouncedKeys,
  platform: string,
  prefix: string,
): Iterable<Announcement> {
  const device = deviceIn(message, prefix);
  if (platform !== "device") {
    return yield new Entity(platform, message, message, prefix).announce(device);
  }
  const components = read(message, "components");
  const all = isObject(components) ? Object.values(components) : [];
  for (const own of itemsOf(all)) {
    // A component that has nothing but its platform is removed.
    if (!isObject(own) || Object.keys(own).length < 2) continue;
    yield new Entity(nameIn(read(own, "platform")) ?? "", own, message, prefix).announce(device);
  }
  if (surplusOf(all) > 0) yield { ...device, values: [], surplus: surplusOf(all) };
}
