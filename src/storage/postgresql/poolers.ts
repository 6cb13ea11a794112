/** Detects a connection pooler that does not give each client its own server session. */
import { rowsOf, type Runner } from "./statement.ts";

/** The number of tests. Other clients of a busy pooler can hide the sharing from a single test. */
const ROUNDS = 3;

/**
 * Returns true if two open connections share server sessions, as they do behind a pooler in
 * transaction mode. Such a pooler gives a free session to the next client that asks. So either the
 * second connection gets the session of the first, or the session of the first connection changes.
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
