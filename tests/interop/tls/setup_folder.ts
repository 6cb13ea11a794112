/** The setup's certificates, made by the real openssl in a folder that stands for /etc/saguin. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { ROOT } from "../../manual/pages.ts";
import { PublicFolder } from "../../packaging/installed.ts";
import { typed } from "../../support/shell_broker.ts";

const FUNCTIONS = ["common", "machine_names", "certificates"]
  .map((name) => Deno.readTextFileSync(`${ROOT}packaging/setup/${name}.sh`)).join("\n");
export const FILES = ["ca.key", "ca.pem", "mqtt.key", "mqtt.pem", "page.key", "page.pem"];

export class Etc extends PublicFolder {
  host = "Gateway.plant.example";
  ipv4 = "192.168.1.10";
  temporary = "1111";

  async shell(script: string): Promise<string> {
    const { output } = await typed('sh -c "$SCRIPT"', {
      cwd: this.path,
      env: { SCRIPT: script, HOST: this.host },
    });
    return output;
  }

  /** Runs the steps after the shell code `before`, with a clock that is `days` ahead. */
  setup({ before = "", days = 0 } = {}): Promise<string> {
    this.write(
      "fib_trie",
      `Main:\n |-- 127.0.0.1\n  /32 host LOCAL\n |-- ${this.ipv4}\n  /32 host LOCAL\n |-- 192.168.1.255\n  /32 link BROADCAST\n`,
    );
    this.write(
      "if_inet6",
      [
        "fd000000000000000000000000000a02 02 40 00 80 eth0",
        `fd00000000000000000000000000${this.temporary} 02 40 00 01 eth0`,
        "fd000000000000000000000000000003 02 40 00 20 eth0",
        "fe800000000000000000000000000001 02 40 20 80 eth0\n",
      ].join("\n"),
    );
    this.write(
      "script",
      `${FUNCTIONS.replaceAll("/proc/net/", "")}
      set -eu; define_paths; export LC_ALL=C
      ETC=$PWD WORK=$(mktemp -d -p "$PWD") BUILT_AT=1600000000 FROM= REMOTE_PAGE=yes RELOAD=no
      chown() { :; }; sync() { :; }; timeout() { :; }; uname() { say "$HOST"; }; note() { say "$@"; }
      ${before}
      plan_certificates
      if [ $TLS = yes ]; then make_certificates; fi
      echo "tls=$TLS page=$REMOTE_PAGE reload=$RELOAD"`,
    );
    return this.shell(`${days === 0 ? "" : `faketime '${days} days'`} sh script`);
  }

  read = (name: string) => Deno.readTextFileSync(`${this.path}/${name}`);
  write = (name: string, text: string) => Deno.writeTextFileSync(`${this.path}/${name}`, text);
  certificate = (name: string) => new X509Certificate(this.read(`${name}.pem`));
  changed = () => FILES.filter((name) => this.read(name) !== first.get(name));

  async names(name: string): Promise<string> {
    return (await this.shell(`openssl x509 -in ${name}.pem -noout -ext subjectAltName`)).split(
      "\n",
    )[1].trim();
  }

  async verify(options = ""): Promise<void> {
    assert.equal(
      await this.shell(
        `openssl verify -x509_strict -auth_level 2 -purpose sslserver -trusted ca.pem ${options} mqtt.pem page.pem`,
      ),
      "mqtt.pem: OK\npage.pem: OK\n",
    );
  }
}

/** Keys take long to make, so the tests share the files of one first run. */
export const first = new Map<string, string>();

export async function site(names = FILES): Promise<Etc> {
  if (first.size === 0) {
    using etc = new Etc();
    assert.equal(await etc.setup(), "tls=yes page=yes reload=yes\n");
    const modes = await etc.shell(`stat -c %a ${FILES.join(" ")} | xargs`);
    assert.equal(modes, "600 644 640 644 640 644\n");
    for (const name of FILES) first.set(name, etc.read(name));
  }
  const etc = new Etc();
  for (const name of names) etc.write(name, first.get(name)!);
  return etc;
}

export const withOnlyKeys = () => site(FILES.filter((name) => name.endsWith(".key")));
