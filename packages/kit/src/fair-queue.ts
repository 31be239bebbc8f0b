/**
 * Creates a semaphore whose waiting callers take turns by owner (round robin), so that the backlog of one owner delays
 * another owner by only one task. The callers of one owner are served in the order of their calls.
 *
 * @param limit - The number of slots.
 */
export const createFairQueue = (limit: number) => {
  const urgent: (() => void)[] = [];
  /** The owner whose turn is next comes first. */
  const waiting = new Map<string, (() => void)[]>();
  let used = 0;
  const takeNext = (): (() => void) | undefined => {
    if (urgent.length > 0) return urgent.shift();
    for (const [owner, callers] of waiting) {
      waiting.delete(owner);
      const next = callers.shift();
      if (callers.length > 0) waiting.set(owner, callers);
      if (next !== undefined) return next;
    }
    return undefined;
  };
  const release = (): void => {
    const next = takeNext();
    if (next === undefined) used -= 1;
    else next();
  };
  return {
    isFull: (): boolean => used >= limit,
    /**
     * Waits for a slot, and returns the function that releases it, which must be called exactly once. An urgent caller
     * goes ahead of all owners. Rejects with the signal's reason if the signal aborts first.
     */
    acquire: (owner: string, { signal, isUrgent }: { readonly signal: AbortSignal; readonly isUrgent?: boolean }) =>
      new Promise<() => void>((resolve, reject) => {
        signal.throwIfAborted();
        if (used < limit) {
          used += 1;
          return resolve(release);
        }
        const callers = isUrgent ? urgent : (waiting.get(owner) ?? []);
        if (!isUrgent) waiting.set(owner, callers);
        const start = (): void => {
          signal.removeEventListener('abort', leave);
          resolve(release);
        };
        const leave = (): void => {
          callers.splice(callers.indexOf(start), 1);
          reject(signal.reason);
        };
        callers.push(start);
        signal.addEventListener('abort', leave, { once: true });
      }),
  };
};
export type FairQueue = ReturnType<typeof createFairQueue>;
