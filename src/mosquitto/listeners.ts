/**
 * Translates mosquitto's listeners. If saguin cannot reproduce a listener's security settings, the
 * listener is left out rather than opened without them.
 */
import { dirname, resolve } from "node:path/posix";
import { type Address, addressFault, clash, parseAddress } from "../config/values/address.ts";
import { originFault } from "../config/table/listeners.ts";
import type { Installation, Section } from "./installation.ts";
import { LEFT_OUT, translateTls } from "./listener_tls.ts";
import { freeName, type MosquittoImport, type Remark } from "./move.ts";
import { Passwords } from "./passwords.ts";
import type { AccessPlugin } from "./plugins/plugin.ts";
import { Plugins } from "./plugins/plugins.ts";

export interface MosquittoListener {
  readonly section: Section;
  readonly name: string;
  readonly kind: "tcp" | "ws" | "unix";
  /** The listener's settings in saguin.yaml. */
  readonly keys: Record<string, unknown>;
  readonly aclFile: Remark | undefined;
  readonly passwordFile?: Remark | undefined;
  readonly plugin?: AccessPlugin | undefined;
  readonly namedByCertificate?: boolean;
  /**
   * True if the listener's clients get only what a rule grants, even without an ACL file. A
   * mosquitto plugin or an unreadable included file may have restricted them.
   */
  readonly rulesUnknown: boolean;
  /** True if at least some of the listener's clients authenticate with a user name. */
  readonly named: boolean;
}

/** A WebSocket listener of mosquitto 2.0 accepts the name of an interface in place of a host. */
const INTERFACE = /^(lo|(eth|wlan|br|tun|tap|wg|docker|usb|ppp)\d+|(en|wl)[ops]\d\w*)$/;

const UNSERVED: Readonly<Record<string, string>> = {
  psk_hint: "give its clients certificates or passwords",
  mount_point: "let its clients use the whole topics, and confine them in acl.yaml",
};

/** Only a Unix socket takes a certificate's name from a PROXY header. */
function proxyNote(section: Section): string {
  return section.flag("use_identity_as_username")
    ? `names users only on a socket here: ${LEFT_OUT}; point the proxy at a unix listener with proxy_protocol: true`
    : `needs the proxy's address here: ${LEFT_OUT}; add the listener with that address in trusted_proxies`;
}

export class Listeners {
  readonly all: MosquittoListener[] = [];
  readonly #passwords: Passwords;
  readonly #plugins: Plugins;
  readonly #addresses: Address[] = [];

  constructor(private readonly installation: Installation, private readonly move: MosquittoImport) {
    this.#passwords = new Passwords(move);
    this.#plugins = new Plugins(installation, move);
    for (const section of installation.listeners) this.#add(section);
    if (this.all.length > 0) return;
    // Without any listener, saguin would open its default one to all clients. Write a loopback
    // listener without usable accounts instead.
    const section = installation.defaultListener;
    const keys = { address: "127.0.0.1:1883", password_file: this.#passwords.copy(undefined) };
    move.note(section.head, "is written with no user, since no other is left; fix the others");
    this.all.push({
      section,
      name: "tcp",
      kind: "tcp",
      keys,
      aclFile: undefined,
      rulesUnknown: false,
      named: true,
    });
  }

  #add(section: Section): void {
    if (this.installation.ambiguous.has(section)) return;
    const unserved = Object.entries(UNSERVED).filter(([key]) => section.get(key));
    for (const [key, remedy] of unserved) {
      section.note(key, `has no counterpart: ${LEFT_OUT}; ${remedy}`);
    }
    const proxied = section.get("enable_proxy_protocol") !== undefined;
    if (proxied) section.note("enable_proxy_protocol", proxyNote(section));
    const protocol = section.word("protocol", "mqtt", "websockets", "http_api");
    if (protocol === "http_api") {
      return section.note(
        "protocol",
        `http_api has no counterpart: ${LEFT_OUT}; write broker.operations`,
      );
    }
    const where = this.#where(section);
    if (where === undefined) return;
    const kind = "path" in where ? "unix" : protocol === "websockets" ? "ws" : "tcp";
    const wanted = "path" in where ? kind : `${kind}-${parseAddress(where.address).port}`;
    const name = freeName(wanted, new Set(this.all.map((other) => other.name)));
    const encrypted = ["certfile", "keyfile"].some((key) => section.get(key)) ||
      section.flag("require_certificate");
    if (kind === "unix" && (encrypted || protocol === "websockets")) {
      return this.move.note(
        section.head,
        `is a socket with TLS or WebSocket: ${LEFT_OUT}; use a port`,
      );
    }
    const tls = encrypted ? translateTls(section, name, this.move) : undefined;
    if (unserved.length > 0 || proxied || (encrypted && tls === undefined)) return;
    const users = this.#users(section, tls?.client_ca_file !== undefined, !!tls?.name_from);
    const plugin = this.#plugins.of(section);
    const pages = kind === "ws" && this.#pages(section);
    this.all.push({
      section,
      name,
      kind,
      keys: { name, ...where, tls, ...users, ...this.#connectRules(section), ...pages },
      aclFile: this.#file(section, "acl_file"),
      passwordFile: this.#file(section, "password_file"),
      plugin,
      namedByCertificate: !!tls?.name_from,
      rulesUnknown: this.installation.incomplete || this.#plugins.rule(section),
      named: users.password_file !== undefined || !users.allow_anonymous || plugin !== undefined,
    });
  }

  #where(section: Section): { address: string; ipv6_only?: true } | { path: string } | undefined {
    const { move, installation } = this;
    const [port, written] = section === installation.defaultListener
      ? [`${section.number("port") ?? 1883}`, section.get("bind_address")?.value.split(/\s/)[0]]
      : section.head.value.replace(/\s#.*/, "").split(/\s+/);
    if (port === "0" && written !== undefined) {
      return { path: resolve(dirname(move.source), written) };
    }
    const host = this.#host(section, written);
    const address = `${host.includes(":") ? `[${host}]` : host}:${port}`;
    if (port === "0" || addressFault(address) !== undefined) {
      return move.note(
        section.get("port") ?? section.head,
        `names no port and host: ${LEFT_OUT}; write them as 1883 192.0.2.1`,
      );
    }
    if (this.#joinsOtherFamily(section, address)) return undefined;
    if (this.#addresses.some((other) => clash(other, parseAddress(address)))) {
      return move.note(
        section.head,
        `has the port of an earlier one: ${LEFT_OUT}; give it another, or let one address serve IPv4 and IPv6`,
      );
    }
    this.#addresses.push(parseAddress(address));
    // mosquitto never serves IPv4 on an IPv6 socket.
    return /^[0:]+$/.test(host) && host.includes(":") ? { address, ipv6_only: true } : { address };
  }

  /**
   * Merges a listener on all IPv4 addresses with one on all IPv6 addresses, if both have the same
   * port and settings. saguin serves both families with one socket. Returns true after a merge.
   */
  #joinsOtherFamily(section: Section, address: string): boolean {
    const { port } = parseAddress(address);
    const pair = [`0.0.0.0:${port}`, `[::]:${port}`];
    const settings = ({ lines }: Section) =>
      lines.filter(({ key }) => !/^(socket_domain|port|bind_address)$/.test(key))
        .map(({ key, value }) => `${key} ${value}`).join("\n");
    const other = this.all.find(({ keys, section: earlier }) =>
      [keys.address, address].sort().join() === pair.join() &&
      settings(earlier) === settings(section)
    );
    if (other !== undefined) {
      Object.assign(other.keys, { address: `:${port}`, ipv6_only: undefined });
    }
    return other !== undefined;
  }

  #host(section: Section, written: string | undefined): string {
    const domain = section.word("socket_domain", "ipv4", "ipv6");
    const interfaces = Deno.networkInterfaces();
    const isDevice = written !== undefined &&
      (INTERFACE.test(written) || interfaces.some(({ name }) => name === written));
    const line = section.get("bind_interface");
    const device = line?.value.split(/\s/)[0] ?? (isDevice ? written : undefined);
    if (device === undefined) {
      if (written === "localhost" && domain) return domain === "ipv4" ? "127.0.0.1" : "::1";
      if (written !== undefined) return written;
      if (this.installation.localOnly) return "127.0.0.1";
      return domain === undefined ? "" : domain === "ipv4" ? "0.0.0.0" : "::";
    }
    // If the line has a host too, the interface outranks it. A loopback host is stricter and stays.
    if (written !== undefined && /^(127\.[\d.]+|::1|localhost)$/.test(written)) return written;
    const six = domain === "ipv6" || written?.includes(":");
    const own = interfaces.filter(({ name, family, address }) =>
      name === device && family === (six ? "IPv6" : "IPv4") && !address.startsWith("fe80")
    ).map(({ address }) => address);
    const host = own.find((address) => address === written) ?? own[0] ??
      (six ? "::1" : "127.0.0.1");
    this.move.note(
      line ?? section.head,
      `names an interface, which has no counterpart, so the address is ${host}; write the one that the interface always has`,
    );
    return host;
  }

  #connectRules(section: Section) {
    const { installation } = this;
    const emptyIds = installation.security(section).flag("allow_zero_length_clientid");
    const levels = section.get("accept_protocol_versions")?.value.replace(/#.*/, "").match(
      /[345]/g,
    );
    return {
      client_id_from_user: section.flag("use_username_as_clientid") || undefined,
      require_client_id: emptyIds === false || undefined,
      client_id_prefix: installation.broker.get("clientid_prefixes")?.value,
      protocol_versions: levels?.map((level) => ["3.1", "3.1.1", "5"][Number(level) - 3]),
    };
  }

  /**
   * If `certified`, every client needs a certificate. If `named`, the certificate gives the user
   * name.
   */
  #users(section: Section, certified: boolean, named: boolean) {
    const { installation } = this;
    if (named) return { allow_anonymous: false };
    const anonymous = !section.flag("use_username_as_clientid") &&
      (section.flag("listener_allow_anonymous") ??
        installation.security(section).flag("allow_anonymous") ?? installation.anonymousByDefault);
    const original = this.#file(section, "password_file");
    const plugin = this.#plugins.of(section);
    if (plugin !== undefined) {
      if (anonymous && !plugin.admitsAnonymous) {
        this.move.note(section.head, "admits no anonymous client, because its plugin refused them");
      }
      return {
        user_from_certificate: certified ? false : undefined,
        password_file: plugin.passwordFile(this.#passwords, original),
        allow_anonymous: anonymous && plugin.admitsAnonymous,
      };
    }
    const copy = original === undefined && anonymous ? undefined : this.#passwords.copy(original);
    if (original === undefined && !anonymous) {
      this.move.note(
        section.head,
        `has no password file and admits nobody; add users with saguin --passwd add ${copy} NAME`,
      );
    }
    return {
      user_from_certificate: certified ? false : undefined,
      password_file: copy,
      allow_anonymous: anonymous,
    };
  }

  /** Since mosquitto 2.1, a plugin option can also name either file. */
  #file(section: Section, key: "acl_file" | "password_file"): Remark | undefined {
    const [first, ...others] = [
      this.installation.security(section).get(key),
      ...this.installation.pluginsOf(section).map((plugin) => plugin.get(`plugin_opt_${key}`)),
    ].filter((line) => line !== undefined);
    for (const line of others) {
      this.move.note(
        line,
        "is a listener's second file and is passed over; merge it into the first",
      );
    }
    return first;
  }

  #pages(section: Section) {
    const written = section.all("websockets_origin");
    const origins = written.flatMap((line) => {
      const fault = originFault(line.value);
      return (fault === undefined ? line.value : this.move.note(line, fault)) ?? [];
    });
    if (origins.length > 0) return { same_origin: false, allowed_origins: [...new Set(origins)] };
    return { same_origin: written.length > 0 };
  }
}
