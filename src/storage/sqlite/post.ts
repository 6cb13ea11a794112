/** Below this a buffer is copied: handing it over costs more. */
const HANDED_OVER_BYTES = 16 * 1024;

export interface Port {
  postMessage(message: unknown, transfer?: Transferable[]): void;
}

/** Sends a message to another thread. The runtime takes a slower way for any list, even an empty one. */
export function post(port: Port, message: unknown, buffers: Transferable[]): void {
  const large = (each: Transferable) => (each as ArrayBuffer).byteLength >= HANDED_OVER_BYTES;
  if (buffers.some(large)) port.postMessage(message, buffers);
  else port.postMessage(message);
}
