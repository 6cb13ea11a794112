/**
 * Like `push`, but makes the list if there is none, and returns it. V8 reserves 17 places at the first
 * push onto an empty array, which the garbage collector then copies for each waiting message.
 */
export function appended<T>(list: T[] | undefined, item: T): T[] {
  if (list === undefined || list.length === 0) return [item];
  list.push(item);
  return list;
}
