/** What the tests of `saguin-setup` do to a machine, and see of it. */
import assert from "node:assert/strict";
import { CLONE, DOWNLOAD, type Machine } from "../../packaging/setup/machine.ts";
import { until } from "../../support/wait.ts";

export const CONFIG = "/etc/saguin/saguin.yaml";

export async function setUp(machine: Machine, ...flags: string[]): Promise<string> {
  const { code, said } = await machine.setup(...flags);
  assert.equal(code, 0, said);
  return said;
}

/** The setup must fail with these words, and change no file and no process. */
export async function expectRefusal(machine: Machine, words: RegExp, ...flags: string[]) {
  const before = await stateOf(machine);
  const { code, said } = await machine.setup(...flags);
  assert.match(said, words);
  assert.equal(code, 1);
  assert.equal(await stateOf(machine), before);
  return said;
}

export function stateOf(machine: Machine): Promise<string> {
  return machine.run(`systemctl show -p MainPID --value saguin; ls /var/lib /var/backups
    find /usr/bin /usr/sbin /usr/local/bin /usr/lib -maxdepth 1 -name 'saguin*' -printf '%p %i\\n'
    find /etc -type f -exec cksum {} +`);
}

export function passwordOf(user: string, report: string): string {
  const found = new RegExp(`${user} +password (\\w+)`).exec(report);
  assert.ok(found, report);
  return found[1];
}

export async function expectLogins(machine: Machine, report: string): Promise<void> {
  await machine.run(
    `mosquitto_pub -h 192.0.2.7 -p 8883 --cafile /etc/saguin/ca.pem -u device -P "$1" -q 1 -t a -m b
    curl -fsS -u "admin:$2" http://127.0.0.1:9883/metrics >/dev/null`,
    passwordOf("device", report),
    passwordOf("admin", report),
  );
}

export function eventually(machine: Machine, script: string): Promise<void> {
  return until(
    script,
    async () => (await machine.attempt(`sleep 0.2; ${script}`)).code === 0,
    120_000,
  );
}

export function edit(machine: Machine, path: string, from: string | RegExp, to: string): void {
  const text = machine.read(path);
  assert.notEqual(text.replace(from, to), text);
  machine.write(path, text.replace(from, to));
}

/**
 * Packs an archive's files with the package's scripts, and returns the path of the package.
 * @param source the tree that has those scripts
 */
export async function pack(machine: Machine, version: string, archive = DOWNLOAD, source = CLONE) {
  const path = `/tmp/saguin_${version}_all.deb`;
  await machine.run(
    `cd "$1"; tree=/tmp/package
    install -D saguin $tree/usr/bin/saguin
    install -D saguin-setup $tree/usr/sbin/saguin-setup
    install -D -m 644 -t $tree/usr/lib/systemd/system saguin.service
    install -D -m 644 -t $tree/usr/share/saguin saguin.yaml cgroup.sh
    install -D -t $tree/DEBIAN "$2"/packaging/debian/p*
    install -d $tree/etc/saguin
    printf 'Package: saguin\\nVersion: %s\\nArchitecture: all\\nMaintainer: a\\nDescription: b\\n' "$3" >$tree/DEBIAN/control
    dpkg-deb -Znone --build $tree "$4" && rm -r $tree`,
    archive,
    source,
    version,
    path,
  );
  return path;
}

/** Installs the archive's files with dpkg and the package's own scripts. */
export async function installPackage(machine: Machine): Promise<void> {
  await machine.run(`dpkg -i "$1" && rm "$1"`, await pack(machine, "1"));
  await eventually(machine, `saguin --health ${CONFIG}`);
}

/** Puts an executable at `path` that is the archive's, but names another version. */
export async function installVersion(machine: Machine, path: string, version: string) {
  await machine.run(`install -D "$1/saguin" /opt/saguin; rm -f "$2"`, DOWNLOAD, path);
  const script = `[ "$1" != --version ] || exec echo saguin ${version}\nexec /opt/saguin "$@"\n`;
  machine.write(path, `#!/bin/sh\n${script}`, 0o755);
}
