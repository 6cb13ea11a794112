/** Copies the certificates and keys that a converted configuration names, since only mosquitto may read them. */
import { existsSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import type { MosquittoImport } from "../../../mosquitto/move.ts";
import { readNamedFile } from "../../../platform/files.ts";
import { shellWord } from "../../../platform/text/for_shell.ts";
import { NewPlaces } from "../from/places.ts";
import { isBelow } from "../from/plain_files.ts";
import type { YamlText } from "../yaml_text.ts";
import { CERTBOT, namesIn } from "./references.ts";

const FILE_KEY = /^(cert|key|chain|ca|client_ca|crl)_file$/;

/** The system keeps these authorities up to date, and every user can read them. */
const SYSTEM_AUTHORITIES =
  /^\/(etc\/ssl\/certs\/ca-certificates\.crt$|etc\/pki\/tls\/certs\/ca-bundle\.crt$|usr\/share\/ca-certificates\/)/;

const CERTBOT_FILES = ["fullchain.pem", "cert.pem", "chain.pem", "privkey.pem"];

export class TlsCopies {
  /** By their new paths. */
  readonly files = new Map<string, Uint8Array>();
  readonly notes: string[] = [];
  /** The file of certbot that each of its copies comes from. */
  readonly #renewed = new Map<string, string>();

  /** Puts the paths of the copies into `yaml`. */
  constructor(yaml: YamlText, move: MosquittoImport) {
    // A folder of their own keeps them apart from the setup's ca.pem and mqtt.pem.
    const places = new NewPlaces(`${move.directory}/tls`);
    const originals = new Map<string, string>();
    yaml.replaceValues((path, keys) => {
      if (!FILE_KEY.test(keys.at(-1)!) || !path.startsWith("/")) return undefined;
      if (move.files.has(path) || SYSTEM_AUTHORITIES.test(path)) return undefined;
      originals.set(places.of(path), path);
      return places.of(path);
    });
    for (const [copy, path] of originals) this.files.set(copy, readNamedFile(path));
    // Several certificates have the same chain.pem, so only those count whose key is in use.
    const inUse = namesIn(`${CERTBOT}/live`).filter((folder) =>
      this.files.values().some((bytes) => holds(`${folder}/privkey.pem`, bytes))
    ).flatMap((folder) => CERTBOT_FILES.map((name) => `${folder}/${name}`));
    for (const [copy, path] of originals) {
      // mosquitto may name certbot's link, a link to that, or a copy that a hook has made.
      const live = isBelow(`${CERTBOT}/live`, path)
        ? path
        : inUse.find((file) => holds(file, this.files.get(copy)!));
      if (live !== undefined) this.#renewed.set(copy, live);
      this.notes.push(
        live === undefined
          ? `${path} is copied to ${copy}. Whatever renews it must write there, and reload saguin.`
          : `${live} is copied to ${copy}, and a hook of certbot renews the copy.`,
      );
    }
  }

  get hook(): string | undefined {
    if (this.#renewed.size === 0) return undefined;
    const pairs = [...this.#renewed].map(([copy, live]) => [shellWord(live), shellWord(copy)]);
    return `#!/bin/sh -e
# saguin-setup wrote this file. It renews the copies that saguin reads, as long as they exist.
renew() {
  if [ ! -e "$2" ] || cmp -s "$1" "$2"; then return; fi
  install -m 640 -g saguin "$1" "$2.new"
  sync "$2.new"
  mv "$2.new" "$2"
}
${pairs.map(([live, copy]) => `renew ${live} ${copy}`).join("\n")}
if systemctl --quiet is-active saguin.service; then systemctl reload saguin.service; fi
`;
  }
}

function holds(path: string, bytes: Uint8Array): boolean {
  return existsSync(path) &&
    isDeepStrictEqual(new Uint8Array(readNamedFile(path)), new Uint8Array(bytes));
}
