/** Detects a connection pooler that does not give each client its own server session. */
import { rowsOf, type Runner } from "./statement.ts";

/**
 * How many times to run the test for a connection pooler. If the pooler is busy with other clients,
 * a single run can miss it.
 */
const ROUNDS = 3;

/**
 * Returns true if the connections go through a connection pooler in transaction mode. Such a pooler
 * shares PostgreSQL backend processes between connections. It is detected if both connections
 * report the same backend, or if the backend of `first` changes.
 */
export async function shareSessions(first: Runner, second: Runner): Promise<boolean> {
  const sessionOf = async (runner: Runner) =>
    (await rowsOf(runner, "SELECT pg_backend_pid()"))[0][0];
  const own = await sessionOf(first);
  for (let round = 0; round < ROUNDS; round++) {
    if (await sessionOf(second) === own || await sessionOf(first) !== own) return true;
  }
  return false;
}
