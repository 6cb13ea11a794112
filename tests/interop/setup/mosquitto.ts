/** Gives a machine Debian's mosquitto, as its package leaves it. */
import type { Machine } from "../../packaging/setup/machine.ts";

const STOCK_FILE = `pid_file /run/mosquitto/mosquitto.pid
persistence true
persistence_location /var/lib/mosquitto/
log_dest file /var/log/mosquitto/mosquitto.log
include_dir /etc/mosquitto/conf.d
`;

/**
 * Enables and starts the service. /etc/mosquitto/passwd has `meter` and `panel`, each with the
 * password `secret`.
 * @param files by their paths below /etc/mosquitto
 */
export async function installMosquitto(machine: Machine, files: Record<string, string> = {}) {
  await machine.run(`useradd --system --user-group mosquitto
    install -d -o mosquitto /var/lib/mosquitto /var/log/mosquitto /run/mosquitto
    mkdir -p /etc/mosquitto/conf.d; cd /etc/mosquitto
    mosquitto_passwd -c -b passwd meter secret; mosquitto_passwd -b passwd panel secret
    chown mosquitto passwd`);
  for (const [name, text] of Object.entries({ "mosquitto.conf": STOCK_FILE, ...files })) {
    machine.write(`/etc/mosquitto/${name}`, text, 0o644);
  }
  await machine.run("systemctl enable --now mosquitto");
}

/** Enables and starts a unit that requires mosquitto, as that of Zigbee2MQTT often does. */
export async function installDependent(machine: Machine, name = "zigbee2mqtt") {
  machine.write(
    `/etc/systemd/system/${name}.service`,
    "[Unit]\nRequires=mosquitto.service\nAfter=mosquitto.service\n[Service]\nExecStart=/bin/sleep infinity\n",
  );
  await machine.run(`systemctl enable --now ${name}`);
}

/** Stops every service, and starts those that are enabled. */
export async function reboot(machine: Machine): Promise<void> {
  await machine.run(`for pid in /run/units/*.pid; do systemctl stop "$(basename "$pid" .pid)"; done
    systemctl default`);
}

export const FROM_MOSQUITTO = ["--from", "/etc/mosquitto"];

/** Returns the names of the brokers that run, and of those that are enabled. */
export async function brokers(machine: Machine) {
  const names = async (verb: string) =>
    (await machine.run(
      `for name in mosquitto saguin; do if systemctl ${verb} $name >/dev/null; then echo $name; fi; done`,
    )).trim();
  return { running: await names("is-active"), enabled: await names("is-enabled") };
}

export function only(name: "mosquitto" | "saguin") {
  return { running: name, enabled: name };
}
