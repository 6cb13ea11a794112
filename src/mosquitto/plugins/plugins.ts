/** Decides which of mosquitto's plugins are translated, and reports the others. */
import type { Installation, Section } from "../installation.ts";
import { keyName } from "../../config/yaml/mosquitto_format.ts";
import { KEYS } from "../keys.ts";
import type { MosquittoImport } from "../move.ts";
import { Dynsec } from "./dynsec.ts";
import { GoAuth } from "./go_auth.ts";
import { type AccessPlugin, PluginOptions } from "./plugin.ts";

const REFUSED = "whoever it let in or permitted is refused; add users with saguin --passwd add " +
  "and their roles to acl.yaml";

export class Plugins {
  readonly #translated = new Map<Section, AccessPlugin>();

  constructor(private readonly installation: Installation, private readonly move: MosquittoImport) {
    const all = installation.plugins.map(({ options }) => options);
    // Dynamic security is asked before mosquitto-go-auth, whatever their order in the file.
    this.#translate(all.filter(({ head }) => /dynamic.?security|dynsec/i.test(head.value)), Dynsec);
    this.#translate(all.filter(({ head }) => /go.?auth/i.test(head.value)), GoAuth);
    for (const plugin of all.filter((each) => !this.#translated.has(each))) {
      for (const line of plugin.lines) {
        const advice = KEYS.get(keyName(line.key))?.advice;
        if (advice !== undefined) move.note(line, advice);
      }
      if (namesFile(plugin)) continue;
      move.note(
        plugin.head,
        mayRule(plugin)
          ? `cannot be loaded, and ${REFUSED}`
          : /sparkplug/.test(plugin.head.value)
          ? "cannot be loaded; for its certificates, write broker.mqtt.sparkplug.certificates: true"
          : "cannot be loaded, and what it stored stays behind; a bridge to mosquitto brings retained messages over",
      );
    }
  }

  of(listener: Section): AccessPlugin | undefined {
    return this.installation.pluginsOf(listener).map((each) => this.#translated.get(each))
      .find((plugin) => plugin !== undefined);
  }

  /** Returns true if a plugin, translated or not, may have restricted a listener's clients. */
  rule(listener: Section): boolean {
    return this.installation.pluginsOf(listener).some(mayRule);
  }

  /**
   * Translates the first of the sections that load one kind of plugin. The broker has one login
   * source of each kind, so a further section is served only if it has the same options.
   */
  #translate(
    sections: readonly Section[],
    kind: {
      read(options: PluginOptions, move: MosquittoImport): AccessPlugin | undefined;
      /** True if the plugin is translated also where the listener has a password file. */
      readonly besidePasswordFile: boolean;
    },
  ): void {
    const { installation, move } = this;
    const settings = ({ lines }: Section) => lines.map(({ key, value }) => key + value).join("\n");
    let first: { settings: string; plugin: AccessPlugin } | undefined;
    for (const section of sections) {
      const listeners = installation.listeners
        .filter((listener) => installation.pluginsOf(listener).includes(section));
      const hasPasswordFile = (listener: Section) =>
        installation.security(listener).get("password_file") !== undefined;
      // A file plugin of mosquitto 2.1 that is asked first has the last word too.
      const isSecond = (listener: Section) => {
        const all = installation.pluginsOf(listener);
        return this.of(listener) !== undefined ||
          all.slice(0, all.indexOf(section)).some(namesFile);
      };
      if (listeners.some(isSecond)) {
        move.note(
          section.head,
          "is a listener's second plugin for logins or topics; only one is translated",
        );
      } else if (!kind.besidePasswordFile && listeners.some(hasPasswordFile)) {
        move.note(
          section.head,
          "stands beside a password_file, which is followed instead; to have the plugin translated, remove that line and run the command again",
        );
      } else if (!kind.besidePasswordFile && installation.incomplete) {
        move.note(
          section.head,
          "is not translated, because an included file could not be read, and a password_file or acl_file there would outrank the plugin; copy that file too and run the command again",
        );
      } else if (first?.settings === settings(section)) this.#translated.set(section, first.plugin);
      else if (first !== undefined) {
        move.note(section.head, "has other options than before; only the first are translated");
      } else {
        const options = new PluginOptions(section);
        const plugin = kind.read(options, move);
        if (plugin === undefined) continue;
        first = { settings: settings(section), plugin };
        this.#translated.set(section, plugin);
        for (const line of options.unread) move.note(line, "has no counterpart and is passed over");
      }
    }
  }
}

function namesFile(plugin: Section): boolean {
  return ["plugin_opt_acl_file", "plugin_opt_password_file"].some((key) => plugin.get(key));
}

function mayRule(plugin: Section): boolean {
  return !namesFile(plugin) && !/persist.sqlite|sparkplug/.test(plugin.head.value);
}
