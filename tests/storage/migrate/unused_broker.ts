/** A broker that no client has used, with the features that keep notes about the broker. */
import { BrokerProcess } from "../../support/broker_process.ts";
import { freePort } from "../../support/ports.ts";

/** @param provider the keys of its only provider. A database gets AMQP, users and tables too. */
export async function leaveOnlyNotes(provider: string): Promise<void> {
  const isDatabase = !provider.includes("type: memory");
  await using broker = await BrokerProcess.start(({ port }) => `
broker:
  mqtt: {listen: {tcp: {address: "127.0.0.1:${port}"}}}
  operations: {listen: {tcp: {address: "127.0.0.1:${freePort()}"}}}
  ${isDatabase ? `amqp: {listen: {tcp: {address: "127.0.0.1:${freePort()}"}}}` : ""}
  ${isDatabase ? "auth: {users: {}}" : ""}
  storage: {providers: {store: ${provider}}}
channels: {events: {type: append}, state: {type: latest}, jobs: {type: queue}}
bridges:
  up:
    peer: tcp://127.0.0.1:${freePort()}
    client_id: north
    topics: [{direction: both, filter: "events/#"}, {direction: both, filter: "state/#"}]
alerts: {broker: true}
${isDatabase ? 'ingest: {routes: [{filter: "spBv1.0/#", table: plant, payload: sparkplug}]}' : ""}
`);
  await broker.stop();
}
