/**
 * A connection that was asked to close at shutdown, and that is closed by force if it takes too
 * long.
 */
export interface ClosingConnection {
  /** Resolves when the connection has closed. */
  readonly closed: Promise<void>;
  /** Closes the socket immediately, without sending anything. It is safe to call more than once. */
  cut(): void;
}

/**
 * Waits up to `deadlineMs` for the connections to close, and then closes the remaining ones by
 * force.
 */
export async function drain(
  connections: ReadonlySet<ClosingConnection>,
  deadlineMs: number,
): Promise<void> {
  const ends = [...connections].map(({ closed }) => closed);
  let timer: ReturnType<typeof setTimeout> | undefined;
  const deadline = new Promise<void>((resolve) => timer = setTimeout(resolve, deadlineMs));
  await Promise.race([Promise.all(ends), deadline]);
  clearTimeout(timer);
  for (const connection of connections) connection.cut();
}
