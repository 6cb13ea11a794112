/**
 * Buffers of at least this size are transferred to the other thread. Smaller ones are cheaper to
 * copy.
 */
const HANDED_OVER_BYTES = 16 * 1024;

export interface Port {
  postMessage(message: unknown, transfer?: Transferable[]): void;
}

/**
 * Passes a transfer list only for large buffers, because any list, even an empty one, makes the
 * runtime take a slower path.
 */
export function post(port: Port, message: unknown, buffers: Transferable[]): void {
  const large = (each: Transferable) => (each as ArrayBuffer).byteLength >= HANDED_OVER_BYTES;
  if (buffers.some(large)) port.postMessage(message, buffers);
  else port.postMessage(message);
}
