import { cheapHash } from "../../auth/support.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { basic } from "../../support/http.ts";
import { freePort } from "../../support/ports.ts";

/** A broker with AMQP and `/api`. Its operators are `guest`, and `watcher` with the scope `/api`. */
export async function managedBroker(
  actions: boolean,
  guarded: "operations" | "amqp" | "both" | "nothing" = "operations",
) {
  const [port, http] = [freePort(), freePort()];
  const listen = (port: number, more = "") =>
    `listen: {tcp: {address: "127.0.0.1:${port}"${more}}}`;
  const process = await BrokerProcess.start((place) => {
    const watcher = guarded === "operations" ? `watcher:${cheapHash("w")}:/api\n` : "";
    const guest = `guest:${cheapHash("guest")}`;
    const files = { operations: `${place.directory}/operators`, amqp: `${place.directory}/users` };
    Deno.writeTextFileSync(files.operations, `${guest}:all\n${watcher}`, { mode: 0o600 });
    Deno.writeTextFileSync(files.amqp, `${guest}\n`, { mode: 0o600 });
    const guard = (listener: keyof typeof files) =>
      [listener, "both"].includes(guarded) ? `, password_file: ${files[listener]}` : "";
    const operations = `operations: {${listen(http)}${guard("operations")}, actions: ${actions}}`;
    const amqp = `amqp: {${listen(port, guard("amqp"))}}`;
    return configurationText(place, { broker: `${amqp}\n${operations}` });
  });
  /** `request` is a method and a path below `/api/`. */
  const api = async (request: string, body?: unknown, headers: Record<string, string> = {}) => {
    const [method, path] = request.split(" ");
    const response = await fetch(`http://127.0.0.1:${http}/api/${path}`, {
      method,
      headers: { ...basic("guest", "guest"), ...headers },
      body: typeof body === "string" ? body : JSON.stringify(body),
    });
    const isJson = response.headers.get("content-type") === "application/json";
    return { status: response.status, json: await (isJson ? response.json() : response.text()) };
  };
  return { process, port, http, api, [Symbol.asyncDispose]: () => process[Symbol.asyncDispose]() };
}
