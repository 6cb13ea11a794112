/** A mosquitto.conf with its included files, sorted into what each line is about. */
import { join } from "node:path/posix";
import { nearestName } from "../config/unknown.ts";
import { keyName, type Scope } from "../config/mosquitto_format.ts";
import { KEYS } from "./keys.ts";
import { linesOf, type MosquittoImport, readText, type Remark } from "./move.ts";

/** The lines about one listener, one bridge, one plugin, or the broker. The last of a key counts. */
export class Section {
  readonly lines: Remark[] = [];

  /** `head` is the line that opens it. */
  constructor(readonly head: Remark, private readonly move: MosquittoImport) {}

  all(key: string): Remark[] {
    return this.lines.filter((line) => keyName(line.key) === key);
  }

  get(key: string): Remark | undefined {
    return this.all(key).at(-1);
  }

  /** The first word of the value: mosquitto overlooks the rest, where people write comments. */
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

  /** Undefined also for 0 and -1, by which mosquitto means no bound. */
  bound(key: string, most = 2 ** 31 - 1): number | undefined {
    const number = this.number(key) ?? 0;
    return number > 0 ? Math.min(number, most) : undefined;
  }

  /** Says something of a key, if it is written. */
  note(key: string, says: string): undefined {
    for (const line of this.all(key)) this.move.note(line, says);
  }
}

/** Before the first `listener`, any of these makes mosquitto open one more, on `port` or 1883. */
const OPENS_DEFAULT =
  /^(port|bind_address|ca(file|path)|certfile|password_file|psk_hint|mount_point)$/;

export class Installation {
  readonly broker: Section;
  readonly listeners: Section[] = [];
  readonly bridges: Section[] = [];
  /** What stands before the first `listener`. */
  readonly defaultListener: Section;
  /** No listener is written: mosquitto then serves this machine alone, and asks nobody for a name. */
  readonly localOnly: boolean;
  /** An included file could not be read, so restrictions may be missing. */
  incomplete = false;
  /** `owner` is the broker or a listener; undefined for one that waits for `plugin_use`. */
  readonly plugins: { readonly options: Section; readonly owner: Section | undefined }[] = [];

  /** @throws what the system says of the main file */
  constructor(private readonly move: MosquittoImport) {
    const top = { file: move.source, line: 1, key: "the default listener", value: "" };
    this.broker = new Section(top, move);
    this.defaultListener = new Section(top, move);
    for (const line of linesOf(readText(move.source), move.source)) this.#take(line, false);
    const opens = this.defaultListener.lines.some(({ key }) => OPENS_DEFAULT.test(key));
    this.localOnly = !opens && this.listeners.length === 0;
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

  /** Where the users and permissions of a listener are written. */
  security(listener: Section): Section {
    return this.broker.flag("per_listener_settings") ? listener : this.broker;
  }

  /** The plugins that a listener's clients meet. */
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
      // What follows an = or a colon may be a password.
      const shown = { ...line, key: line.key.replace(/(?<=[=:]).+/, "...") };
      return move.note(shown, `is no key of mosquitto and is passed over; ${remedy}`);
    }
    if (name === "listener") return void this.listeners.push(new Section(line, move));
    if (name === "connection") return void this.bridges.push(new Section(line, move));
    if (line.value === "") return move.note(line, "has no value and is passed over; write one");
    if (key.advice !== undefined && line.value !== key.unless) move.note(line, key.advice);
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
      const section = name === "port" || name === "bind_address"
        ? this.defaultListener
        : this.#open(key.scope, line);
      if (section !== undefined) section.lines.push(line);
      else {move.note(
          line,
          `stands before any ${key.scope} of its file and is passed over; move it below one`,
        );}
    }
  }

  /** The section of a scope that was opened last. mosquitto begins each file outside any section. */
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

/** mosquitto reads included files by the alphabet, with a capital just before its small letter. */
function sortKey(name: string): string {
  return name.replace(/./gs, (character) => character.toUpperCase() + character);
}
