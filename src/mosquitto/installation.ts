/**
 * Reads mosquitto.conf and its included files, and groups the lines by broker, listener, bridge and
 * plugin.
 */
import { join } from "node:path/posix";
import { nearestName } from "../config/unknown.ts";
import { keyName, type Scope } from "../config/mosquitto_format.ts";
import { KEYS } from "./keys.ts";
import { linesOf, type MosquittoImport, readText, type Remark } from "./move.ts";

/**
 * The lines of mosquitto.conf that configure one listener, one bridge, one plugin, or the broker.
 * If a key is repeated, its last line applies.
 */
export class Section {
  readonly lines: Remark[] = [];

  /**
   * @param head the line of mosquitto.conf that starts the section, such as a `listener` line
   * @param move the running import, which collects the notes for the user
   */
  constructor(readonly head: Remark, private readonly move: MosquittoImport) {}

  all(key: string): Remark[] {
    return this.lines.filter((line) => keyName(line.key) === key);
  }

  get(key: string): Remark | undefined {
    return this.all(key).at(-1);
  }

  /**
   * Returns the value of a mosquitto.conf key that must be one of `words`. Any other value is
   * reported to the user and gives undefined. As in mosquitto, only the first word of the value
   * counts, because people often write comments after it.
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
   * Returns the numeric limit that the mosquitto.conf setting `key` sets, but no more than `most`.
   * Returns undefined for "unlimited", which mosquitto assumes if the setting is absent, 0 or
   * negative.
   */
  bound(key: string, most = 2 ** 31 - 1): number | undefined {
    const number = this.number(key) ?? 0;
    return number > 0 ? Math.min(number, most) : undefined;
  }

  /**
   * Adds a note to the import's report for each mosquitto.conf line that sets `key`. Only the lines
   * of this section (for example, one listener or one bridge) are considered.
   * @param says the text of the note
   */
  note(key: string, says: string): undefined {
    for (const line of this.all(key)) this.move.note(line, says);
  }
}

/**
 * Matches the mosquitto.conf keys that enable mosquitto's default listener. They have this effect
 * only before the first `listener` line. The default listener uses the `port` setting, or port
 * 1883.
 */
const OPENS_DEFAULT =
  /^(port|bind_address|ca(file|path)|certfile|password_file|psk_hint|mount_point)$/;

/**
 * Matches the listener settings in mosquitto.conf that can only restrict access, such as
 * `require_certificate true`.
 */
const RESTRICTS =
  /^(ca(file|path)|(cert|key|crl)file|tls_version|acl_file|max_(qos|connections)|socket_domain|accept_protocol_versions|websockets_origin|require_certificate (true|1)|(listener_)?allow_(anonymous|zero_length_clientid) (false|0))(\s|$)/;

export class Installation {
  readonly broker: Section;
  readonly listeners: Section[] = [];
  readonly bridges: Section[] = [];
  /**
   * The settings of mosquitto's default listener: those that come before the first `listener` line
   * of mosquitto.conf.
   */
  readonly defaultListener: Section;
  /**
   * True if mosquitto.conf has none of `listener`, `port` and `bind_address`. mosquitto 2.0.20 and
   * later then listen only on loopback.
   */
  readonly localOnly: boolean;
  /**
   * True if mosquitto.conf has no `listener` line and no key that enables the default listener. In
   * that case, mosquitto allows anonymous clients by default.
   */
  readonly anonymousByDefault: boolean;
  /**
   * The listeners that the import skips, because mosquitto 2.0 and 2.1 read their settings
   * differently.
   */
  readonly ambiguous = new Set<Section>();
  /**
   * The latest `port` or `bind_address` line of mosquitto.conf. These keys configure the default
   * listener. The field is cleared at each `listener` line.
   */
  #defaultLine: Remark | undefined;
  /**
   * The mosquitto.conf lines whose meaning depends on the mosquitto version. mosquitto 2.0 applies
   * such a line to the listener in the field `listener`. mosquitto 2.1 applies it to the default
   * listener instead.
   */
  readonly #disputed: { readonly line: Remark; readonly listener: Section }[] = [];
  /**
   * True if a file that mosquitto.conf includes could not be read. The import may then miss access
   * restrictions from that file.
   */
  incomplete = false;
  /**
   * The plugins that mosquitto.conf loads. `owner` says where a plugin applies: in the whole broker
   * or on one listener. If `owner` is undefined, the plugin applies only to the listeners that name
   * it in a `plugin_use` line.
   */
  readonly plugins: { readonly options: Section; readonly owner: Section | undefined }[] = [];

  /**
   * Reads the main file and its included files.
   * @throws the operating system's error if the main file cannot be read
   */
  constructor(private readonly move: MosquittoImport) {
    const top = { file: move.source, line: 1, key: "the default listener", value: "" };
    this.broker = new Section(top, move);
    this.defaultListener = new Section(top, move);
    for (const line of linesOf(readText(move.source), move.source)) this.#take(line, false);
    for (const { line, listener } of this.#disputed) this.#settle(line, listener);
    const { lines } = this.defaultListener;
    const opens = lines.find(({ key }) => OPENS_DEFAULT.test(key));
    this.anonymousByDefault = !opens && this.listeners.length === 0;
    this.localOnly = this.listeners.length === 0 &&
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

  /** Returns the plugins that apply to a listener's clients. */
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
      // Hide the text after `=` or `:`, because it may be a password.
      const shown = { ...line, key: line.key.replace(/(?<=[=:]).+/, "...") };
      return move.note(shown, `is no key of mosquitto and is passed over; ${remedy}`);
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
      else {move.note(
          line,
          `stands before any ${key.scope} of its file and is passed over; move it below one`,
        );}
    }
  }

  /**
   * Handles a mosquitto.conf setting whose meaning depends on the mosquitto version. For example, a
   * file has `listener 8883`, then `port 1883`, then the setting. mosquitto 2.0 applies the setting
   * to port 8883, but 2.1 applies it to port 1883.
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

  /**
   * Returns the section of mosquitto.conf that a line belongs to. For example, a listener setting
   * belongs to the most recent `listener` line. A section does not continue into another file.
   */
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
 * Returns the sort key for an included file's name. mosquitto reads these files in alphabetical
 * order, with each capital letter just before its lowercase letter.
 */
function sortKey(name: string): string {
  return name.replace(/./gs, (character) => character.toUpperCase() + character);
}
