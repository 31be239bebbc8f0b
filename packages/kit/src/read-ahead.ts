/** The same, and the next one is on its way while this one is looked at. For what holds nothing open: a reader that goes away ends nothing here. */
export async function* readAhead<T>(items: AsyncGenerator<T, void, void>): AsyncGenerator<T, void, void> {
  let coming = items.next();
  for (;;) {
    const found = await coming;
    if (found.done === true) return;
    coming = items.next();
    // Whoever waits for it hears it; until then nobody does.
    coming.catch(() => undefined);
    yield found.value;
  }
}
