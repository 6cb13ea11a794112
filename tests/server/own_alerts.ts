import { type InProcessServer, SECOND } from "../support/server.ts";

/** Lets the broker examine itself, and returns the texts of its firing alerts of one kind, by subject. */
export async function ownAlerts(server: InProcessServer, kind: string) {
  await server.time.pass(10 * SECOND);
  const { alerts = [] } = await server.answer("overview/status");
  return Object.fromEntries(
    alerts.filter(({ topic }) => topic.startsWith(`${kind}/`))
      .map(({ topic, value }) => [topic.slice(kind.length + 1), value]),
  );
}
