/**
 * Yields the same items as `items`, but prefetches the next item while the consumer processes the current one. The
 * source is not closed if the consumer stops early, so it must not hold resources.
 */
export async function* readAhead<T>(items: AsyncGenerator<T, void, void>): AsyncGenerator<T, void, void> {
  let pending = items.next();
  for (;;) {
    const result = await pending;
    if (result.done === true) return;
    pending = items.next();
    // Prevent an unhandled rejection. The error is thrown when the loop awaits this promise.
    pending.catch(() => undefined);
    yield result.value;
  }
}
