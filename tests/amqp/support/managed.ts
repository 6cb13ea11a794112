import { cheapHash } from "../../auth/support.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { basic } from "../../support/http.ts";
import { freePort } from "../../support/ports.ts";

/** A broker with AMQP and `/api`. Its operators are `guest`, and `watcher` with the scope `/api`. */
export async function managedBroker(actions: boolean) {
  const [port, http] = [freePort(), freePort()];
  const listen = (port: number) => `listen: {tcp: {address: "127.0.0.1:${port}"}}`;
  const process = await BrokerProcess.start((place) => {
    const file = `${place.directory}/operators`;
    Deno.writeTextFileSync(file, `guest:${cheapHash("guest")}\nwatcher:${cheapHash("w")}:/api\n`, {
      mode: 0o600,
    });
    const operations = `operations: {${listen(http)}, password_file: ${file}, actions: ${actions}}`;
    return configurationText(place, { broker: `amqp: {${listen(port)}}\n${operations}` });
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
