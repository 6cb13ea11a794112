/**
 * Who waits for a session write: `answering` a packet that is pending on the store,
 * `departed` sessions that are gone, `connected` ones that go on meanwhile.
 */
export type Priority = "answering" | "departed" | "connected";
