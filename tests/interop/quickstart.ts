/** The broker of `make run` on ports of its own, and commands that are typed beside it. */
import { furnished, overQuickstart } from "../manual/configuration.ts";
import type { Place } from "../support/broker_process.ts";
import { within } from "../support/wait.ts";

/** The quickstart with its files in `place`, its page on `pagePort`, and `more` laid over it. */
export function quickstart(place: Place, pagePort = 0, more = "{}"): string {
  const on = (port: number) => `{listen: {tcp: {address: "127.0.0.1:${port}"}}}`;
  const ports = `broker: {mqtt: ${on(place.port)}, operations: ${on(pagePort)}}`;
  return furnished(overQuickstart(ports, more), place.directory);
}

/** Runs a command to its end; Debian's Python comes first, since that is where its paho is. */
export async function run(
  command: string,
  args: readonly string[],
  options: { cwd: string; port: number; timeoutMs: number },
): Promise<{ code: number; stdout: string; stderr: string }> {
  // The mosquitto clients read defaults from files of their name: this is how "no -p" means our port.
  const defaults = `-p ${options.port}\n`;
  for (const name of ["mosquitto_pub", "mosquitto_sub", "mosquitto_rr"]) {
    await Deno.writeTextFile(`${options.cwd}/${name}`, defaults);
  }
  const child = new Deno.Command(command, {
    args: [...args],
    cwd: options.cwd,
    env: {
      PATH: `${options.cwd}/bin:/usr/bin:${Deno.env.get("PATH")}`,
      XDG_CONFIG_HOME: options.cwd,
      MQTT_PORT: String(options.port),
    },
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  try {
    const output = await within(
      `the end of ${command} ${args.join(" ")}`,
      child.output(),
      options.timeoutMs,
    );
    const decoder = new TextDecoder();
    return {
      code: output.code,
      stdout: decoder.decode(output.stdout),
      stderr: decoder.decode(output.stderr),
    };
  } catch (error) {
    child.kill("SIGKILL");
    throw error;
  }
}
