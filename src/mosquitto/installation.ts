/**
 * Reads mosquitto.conf and its included files, and groups the lines by broker, listener, bridge and
 * plugin.
 */
import { join } from "node:path/posix";
import { nearestName } from "../config/unknown.ts";
import { keyName, type Scope } from "../config/yaml/mosquitto_format.ts";
import { KEYS } from "./keys.ts";
import { linesOf, type MosquittoImport, readText, type Remark } from "./move.ts";

/**
 * The lines of one listener, bridge or plugin, or of the broker. A repeated key's last line
 * applies.
 */
export class Section {
  readonly lines: Remark[] = [];

  /** `head` is the line that starts the section, such as a `listener` line. */
  constructor(readonly head: Remark, private readonly move: MosquittoImport) {}

  all(key: string): Remark[] {
    return this.lines.filter((line) => keyName(line.key) === key);
  }

  get(key: string): Remark | undefined {
    return this.all(key).at(-1);
  }

  /**
   * A value that is not in `words` is reported to the user and gives undefined. As in mosquitto,
   * only the first word of the value counts, because people often write comments after it.
   */
  word<T extends string>(key: string, ...words: T[]): T | undefined {
    const line = this.get(key);
    if (line === undefined) return undefined;
    return words.find((word) => word === line.value.split(/\s/)[0]) ??
      this.move.note(line, `is passed over; write one of ${words.join(", ")}`);
  }

  flag(key: string): boolean | undefined {
    const word = this.word(key, "true", "false", "1", "0");
    return word && (word === "true" || word === "1");
  }

  number(key: string): number | undefined {
    const line = this.get(key);
    if (line === undefined) return undefined;
    if (/^-?\d{1,15}(\s|$)/.test(line.value)) return parseInt(line.value);
    return this.move.note(line, "is passed over; write a whole number");
  }

  /**
   * Returns undefined for "unlimited", which mosquitto assumes if the setting is absent, 0 or
   * negative.
   */
  bound(key: string, most = 2 ** 31 - 1): number | undefined {
    const number = this.number(key) ?? 0;
    return number > 0 ? Math.min(number, most) : undefined;
  }

  note(key: string, says: string): undefined {
    for (const line of this.all(key)) this.move.note(line, says);
  }
}

/** The keys that enable mosquitto's default listener, if they precede the first `listener` line. */
const OPENS_DEFAULT =
  /^(port|bind_address|ca(file|path)|certfile|password_file|psk_hint|mount_point)$/;

/** The listener settings that can only restrict access. */
const RESTRICTS =
  /^(ca(file|path)|(cert|key|crl)file|tls_version|acl_file|max_(qos|connections)|socket_domain|accept_protocol_versions|websockets_origin|require_certificate (true|1)|(listener_)?allow_(anonymous|zero_length_clientid) (false|0))(\s|$)/;

export class Installation {
  readonly broker: Section;
  readonly listeners: Section[] = [];
  readonly bridges: Section[] = [];
  /** The settings before the first `listener` line. */
  readonly defaultListener: Section;
  /** Without `listener`, `port` and `bind_address`, mosquitto since 2.0.20 uses loopback only. */
  readonly localOnly: boolean;
  /** mosquitto allows anonymous clients by default if the file enables no listener at all. */
  readonly anonymousByDefault: boolean;
  /** The listeners that are skipped, because mosquitto 2.0 and 2.1 read them differently. */
  readonly ambiguous = new Set<Section>();
  /** The latest `port` or `bind_address` line. It is cleared at each `listener` line. */
  #defaultLine: Remark | undefined;
  /** The lines that mosquitto 2.0 applies to `listener`, and 2.1 to the default listener. */
  readonly #disputed: { readonly line: Remark; readonly listener: Section }[] = [];
  /** An included file could not be read, so the import may miss access restrictions. */
  incomplete = false;
  /**
   * `owner` is the broker or the one listener where a plugin applies. If it is undefined, the
   * plugin applies only to the listeners that name it in a `plugin_use` line.
   */
  readonly plugins: { readonly options: Section; readonly owner: Section | undefined }[] = [];

  /**
   * Throws if the main file cannot be read.
   * @param listensEverywhere true if the running mosquitto was seen on port 1883 of all interfaces
   */
  constructor(private readonly move: MosquittoImport, listensEverywhere = false) {
    const top = { file: move.source, line: 1, key: "the default listener", value: "" };
    this.broker = new Section(top, move);
    this.defaultListener = new Section(top, move);
    for (const line of linesOf(readText(move.source), move.source)) this.#take(line, false);
    for (const { line, listener } of this.#disputed) this.#settle(line, listener);
    const { lines } = this.defaultListener;
    const opens = lines.find(({ key }) => OPENS_DEFAULT.test(key));
    this.anonymousByDefault = !opens && this.listeners.length === 0;
    this.localOnly = this.listeners.length === 0 && !(opens && listensEverywhere) &&
      !lines.some(({ key }) => key === "port" || key === "bind_address");
    if (opens && this.localOnly) {
      move.note(
        opens,
        "stands without a listener: mosquitto 2.0.11 then listens on all interfaces and 2.0.20 on loopback, so the address is 127.0.0.1; write another address to let other machines in",
      );
    }
    if (opens || this.localOnly) this.listeners.push(this.defaultListener);
    else {
      for (const line of this.defaultListener.lines) {
        move.note(
          line,
          "stands before the first listener of its file and holds for none of them; move it below one",
        );
      }
    }
  }

  /** Returns the section that holds the authentication and ACL settings for a listener. */
  security(listener: Section): Section {
    return this.broker.flag("per_listener_settings") ? listener : this.broker;
  }

  pluginsOf(listener: Section): Section[] {
    const used = listener.all("plugin_use").map(({ value }) => value);
    return this.plugins.filter(({ options, owner }) =>
      owner === undefined
        ? used.includes(options.head.value.split(/\s/)[0])
        : owner === listener || owner === this.broker
    ).map(({ options }) => options);
  }

  #take(line: Remark, included: boolean): void {
    const { move } = this;
    const name = keyName(line.key);
    const key = KEYS.get(name);
    if (key === undefined) {
      const nearest = nearestName(name, [...KEYS.keys()]);
      const remedy = nearest === undefined ? "remove the line" : `did you mean ${nearest}?`;
      return move.note(line, `is no key of mosquitto and is passed over; ${remedy}`);
    }
    if (name === "listener") {
      this.#defaultLine = undefined;
      return void this.listeners.push(new Section(line, move));
    }
    if (name === "connection") return void this.bridges.push(new Section(line, move));
    if (line.value === "") return move.note(line, "has no value and is passed over; write one");
    // Whether the option of a plugin needs advice is known only once the plugin is translated.
    if (key.advice !== undefined && line.value !== key.unless && key.scope !== "plugin") {
      move.note(line, key.advice);
    }
    if (name === "include_dir") {
      if (included) {
        move.note(line, "counts in the main file only, for mosquitto too; move it there");
      } else for (const each of this.#included(line)) this.#take(each, true);
    } else if (/^(global_plugin|plugin|plugin_load)$/.test(name)) {
      const owner = name === "plugin_load"
        ? undefined
        : this.#open(name === "plugin" ? "security" : "broker", line);
      this.plugins.push({ options: new Section(line, move), owner });
    } else {
      const ofDefault = name === "port" || name === "bind_address";
      if (ofDefault) this.#defaultLine = line;
      const section = ofDefault ? this.defaultListener : this.#open(key.scope, line);
      if (this.#defaultLine?.file === line.file && this.listeners.includes(section!)) {
        this.#disputed.push({ line, listener: section! });
      }
      if (section !== undefined) section.lines.push(line);
      else {
        move.note(
          line,
          `stands before any ${key.scope} of its file and is passed over; move it below one`,
        );
      }
    }
  }

  /**
   * Suppose that a file has `listener 8883`, then `port 1883`, then a setting. mosquitto 2.0
   * applies the setting to port 8883, but 2.1 applies it to port 1883.
   *
   * If the setting only restricts clients, the import applies it to both ports. If the setting
   * changes access in any other way, the import leaves out both listeners.
   */
  #settle(line: Remark, listener: Section): void {
    const key = keyName(line.key);
    const both = [listener, this.defaultListener];
    const differ =
      "belongs to the listener above in mosquitto 2.0, and to port or bind_address in 2.1";
    const remedy = "replace port and bind_address by a listener line";
    const repeated = listener.all(key).length > 1 || this.defaultListener.get(key) !== undefined;
    if (!repeated && RESTRICTS.test(`${key} ${line.value}`)) {
      this.defaultListener.lines.push(line);
      this.move.note(line, `${differ}, so it holds for both; ${remedy}`);
    } else if (key === "protocol" || KEYS.get(key)?.advice !== undefined) {
      this.move.note(line, `${differ}, and is read as in 2.0; ${remedy}`);
    } else {
      for (const section of both) this.ambiguous.add(section);
      this.move.note(line, `${differ}, so both listeners are left out; ${remedy}`);
    }
  }

  /** Returns the section that a line belongs to. A section does not continue into another file. */
  #open(scope: Scope, { file }: Remark): Section | undefined {
    const here = ({ head }: Section) => head.file === file;
    const listener = this.listeners.findLast(here) ?? this.defaultListener;
    switch (scope) {
      case "broker":
        return this.broker;
      case "listener":
        return listener;
      case "security":
        return this.security(listener);
      case "bridge":
        return this.bridges.findLast(here);
      case "plugin":
        return this.plugins.findLast(({ options }) => here(options))?.options;
    }
  }

  #included(at: Remark): Remark[] {
    const lost = "it may restrict clients, so nothing is granted without an ACL file";
    const missing = () => {
      this.incomplete = true;
      return [];
    };
    const paths = this.move.read(
      at,
      lost,
      (folder) =>
        [...Deno.readDirSync(folder)].map(({ name }) => name).filter((name) =>
          name.endsWith(".conf")
        )
          .sort((a, b) => sortKey(a) < sortKey(b) ? -1 : 1).map((name) => join(folder, name)),
    );
    return (paths ?? missing()).flatMap((value) =>
      this.move.read({ ...at, value }, lost, (path) => linesOf(readText(path), path)) ?? missing()
    );
  }
}

/**
 * mosquitto reads included files in alphabetical order, with each capital letter just before its
 * lowercase letter.
 */
function sortKey(name: string): string {
  return name.replace(/./gs, (character) => character.toUpperCase() + character);
}
