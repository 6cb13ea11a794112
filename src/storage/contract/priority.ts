/**
 * The scheduling priority of a session write, from highest to lowest:
 *
 * - `answering`: the reply to a client's packet waits for the write.
 * - `departed`: the session's client has disconnected.
 * - `connected`: the client is connected and does not wait for the write.
 */
export type Priority = "answering" | "departed" | "connected";
