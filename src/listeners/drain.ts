import { endsWithin } from "../platform/async/waiting.ts";

/** A connection that was asked to close at shutdown. */
export interface ClosingConnection {
  readonly closed: Promise<void>;
  /** It is safe to call more than once. */
  cut(): void;
}

export async function drain(
  connections: ReadonlySet<ClosingConnection>,
  deadlineMs: number,
): Promise<void> {
  const ends = [...connections].map(({ closed }) => closed);
  await endsWithin(Promise.all(ends), deadlineMs);
  for (const connection of connections) connection.cut();
}
