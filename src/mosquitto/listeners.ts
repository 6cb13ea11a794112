/**
 * Translates mosquitto's listeners. If saguin cannot reproduce a listener's security settings, the
 * listener is left out rather than opened without them.
 */
import { dirname, resolve } from "node:path/posix";
import { type Address, addressFault, clash, parseAddress } from "../config/address.ts";
import { originFault } from "../config/table/listeners.ts";
import { TlsFiles } from "../listeners/tls_files.ts";
import { readNamedFile } from "../platform/files.ts";
import type { Installation, Section } from "./installation.ts";
import { freeName, type MosquittoImport, type Remark } from "./move.ts";
import { Passwords } from "./passwords.ts";

export interface MosquittoListener {
  readonly section: Section;
  readonly name: string;
  readonly kind: "tcp" | "ws" | "unix";
  /** The keys of the listener's block in saguin.yaml. */
  readonly keys: Record<string, unknown>;
  readonly aclFile: Remark | undefined;
  /**
   * True if the import cannot tell what this listener's clients were allowed to do. A mosquitto
   * plugin or an unreadable included file may have restricted them.
   */
  readonly rulesUnknown: boolean;
  /** True if at least some of the listener's clients authenticate with a user name. */
  readonly named: boolean;
}

const LEFT_OUT = "the listener is left out";

const UNSERVED: Readonly<Record<string, string>> = {
  psk_hint: "give its clients certificates or passwords",
  mount_point: "let its clients use the whole topics, and confine them in acl.yaml",
  enable_proxy_protocol: "point the proxy at a unix listener with proxy_protocol: true",
};

export class Listeners {
  readonly all: MosquittoListener[] = [];
  readonly #passwords: Passwords;
  readonly #addresses: Address[] = [];

  constructor(private readonly installation: Installation, private readonly move: MosquittoImport) {
    this.#passwords = new Passwords(move);
    for (const { options } of installation.plugins) {
      if (namesFile(options)) continue;
      move.note(
        options.head,
        mayRule(options)
          ? "cannot be loaded, and whoever it let in or permitted is refused; add users with saguin --passwd add and their roles to acl.yaml"
          : "cannot be loaded, and what it stored stays behind; a bridge to mosquitto brings retained messages over",
      );
    }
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
    const unserved = Object.entries(UNSERVED).filter(([key]) => section.get(key));
    for (const [key, remedy] of unserved) {
      section.note(key, `has no counterpart: ${LEFT_OUT}; ${remedy}`);
    }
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
    const tls = encrypted ? this.#tls(section, name) : undefined;
    if (unserved.length > 0 || (encrypted && tls === undefined)) return;
    const users = this.#users(section, tls?.client_ca_file !== undefined);
    this.all.push({
      section,
      name,
      kind,
      keys: { name, ...where, tls, ...users, ...kind === "ws" && this.#pages(section) },
      aclFile: this.#file(section, "acl_file"),
      rulesUnknown: this.installation.incomplete ||
        this.installation.pluginsOf(section).some(mayRule),
      named: users.password_file !== undefined || !users.allow_anonymous,
    });
  }

  #where(section: Section): { address: string } | { path: string } | undefined {
    const { move, installation } = this;
    const [port, written] = section === installation.defaultListener
      ? [`${section.number("port") ?? 1883}`, section.get("bind_address")?.value.split(/\s/)[0]]
      : section.head.value.replace(/\s#.*/, "").split(/\s+/);
    if (port === "0" && written !== undefined) {
      return { path: resolve(dirname(move.source), written) };
    }
    const host = written ?? this.#host(section);
    const address = `${host.includes(":") ? `[${host}]` : host}:${port}`;
    if (port === "0" || addressFault(address) !== undefined) {
      return move.note(
        section.get("port") ?? section.head,
        `names no port and host: ${LEFT_OUT}; write them as 1883 192.0.2.1`,
      );
    }
    if (this.#addresses.some((other) => clash(other, parseAddress(address)))) {
      return move.note(
        section.head,
        `has the port of an earlier one: ${LEFT_OUT}; give it another, or let one address serve IPv4 and IPv6`,
      );
    }
    this.#addresses.push(parseAddress(address));
    return { address };
  }

  #host(section: Section): string {
    const device = section.get("bind_interface")?.value;
    if (device !== undefined) {
      const host = Deno.networkInterfaces().find(({ name, family }) =>
        name === device && family === "IPv4"
      )?.address ?? "127.0.0.1";
      section.note(
        "bind_interface",
        `has no counterpart, so the address is ${host}; write the one that the interface always has`,
      );
      return host;
    }
    if (this.installation.localOnly) return "127.0.0.1";
    const domain = section.word("socket_domain", "ipv4", "ipv6");
    if (domain === "ipv6") {
      section.note("socket_domain", "does not keep IPv4 out here; write an IPv6 address for that");
    }
    return domain === "ipv4" ? "0.0.0.0" : "";
  }

  #tls(section: Section, name: string) {
    const { move } = this;
    const [cert, key, file, folder, list] = ["certfile", "keyfile", "cafile", "capath", "crlfile"]
      .map((each) => section.get(each));
    const requireCertificate = section.flag("require_certificate") === true;
    if (cert === undefined || key === undefined || (requireCertificate && !file && !folder)) {
      return move.note(
        section.head,
        `lacks one of certfile, keyfile and cafile: ${LEFT_OUT}; write what is missing`,
      );
    }
    const clientCaFile = requireCertificate
      ? move.authorities(name, file, folder, LEFT_OUT)
      : undefined;
    if (requireCertificate && clientCaFile === undefined) return undefined;
    const version = section.word("tls_version", "tlsv1.3", "tlsv1.2", "tlsv1.1", "tlsv1");
    if (version === "tlsv1.1" || version === "tlsv1") {
      section.note("tls_version", "is at least 1.2 here; end TLS for older devices in a proxy");
    }
    const minVersion = version === "tlsv1.3" ? "1.3" : "1.2";
    const [certFile, keyFile] = [move.path(cert), move.path(key)];
    const crlFile = requireCertificate && list ? move.path(list) : undefined;
    const { faults } = new TlsFiles(
      { certFile, keyFile, clientCaFile, crlFile, minVersion, requireCertificate },
      (path) =>
        move.files.has(path) ? new TextEncoder().encode(move.files.get(path)) : readNamedFile(path),
    );
    const lines = {
      cert_file: cert,
      chain_file: file ?? folder,
      key_file: key,
      client_ca_file: file ?? folder,
      crl_file: list,
    };
    for (const fault of faults) {
      move.note(lines[fault.key]!, `cannot be used and ${LEFT_OUT}: ${fault.file} ${fault.says}`);
    }
    if (faults.length > 0) return undefined;
    return {
      cert_file: certFile,
      key_file: keyFile,
      min_version: minVersion,
      client_ca_file: clientCaFile,
      crl_file: crlFile,
    };
  }

  #users(section: Section, certified: boolean) {
    const { installation } = this;
    const idIsName = section.flag("use_username_as_clientid");
    if (idIsName) {
      section.note(
        "use_username_as_clientid",
        "has no counterpart: clients keep their own ids, and %c is written as %u; let each send its user name as its id",
      );
    }
    if (certified && section.flag("use_identity_as_username")) return { allow_anonymous: false };
    if (certified && section.flag("use_subject_as_username")) {
      section.note(
        "use_subject_as_username",
        "has no counterpart: the Common Name alone is the user; rename the users of acl.yaml",
      );
      return { allow_anonymous: false };
    }
    const anonymous = !idIsName && (section.flag("listener_allow_anonymous") ??
      installation.security(section).flag("allow_anonymous") ?? installation.localOnly);
    const original = this.#file(section, "password_file");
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

  /**
   * Returns the line that names a listener's ACL file or password file. Since mosquitto 2.1, a
   * plugin option can also name either file.
   */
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

function namesFile(plugin: Section): boolean {
  return ["plugin_opt_acl_file", "plugin_opt_password_file"].some((key) => plugin.get(key));
}

function mayRule(plugin: Section): boolean {
  return !namesFile(plugin) && !/persist.sqlite|sparkplug/.test(plugin.head.value);
}
