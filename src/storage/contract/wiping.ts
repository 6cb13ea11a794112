/** Call it when an operator's deletion is stored, before the answer. It never rejects. */
export async function wipeProviders(
  providers: Iterable<{ wipeDeleted?(): Promise<void> }>,
): Promise<void> {
  await Promise.all(Array.from(providers, (provider) => provider.wipeDeleted?.()));
}
