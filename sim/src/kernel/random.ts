/** A seeded source of randomness. */
export type Random = {
  /** Returns a number from 0 up to, but not including, 1. */
  readonly next: () => number;
  readonly between: (low: number, high: number) => number;
  /** Returns one of the items. The list must not be empty. */
  readonly pick: <T>(items: readonly T[]) => T;
};

/**
 * Creates the stream `name` of a seed. Each use has its own stream, so that a new ID in the product does not change the
 * faults of a seed. The generator is SplitMix32 with the constants of the "hash prospector" (Wellons, 2018).
 */
export const createRandom = (seed: number, name: string): Random => {
  let state = [...`${name}:${seed}`].reduce((hash, char) => Math.imul(hash ^ char.charCodeAt(0), 0x01000193), 1);
  const next = (): number => {
    state = (state + 0x9e3779b9) | 0;
    const first = Math.imul(state ^ (state >>> 16), 0x21f0aaad);
    const second = Math.imul(first ^ (first >>> 15), 0x735a2d97);
    return ((second ^ (second >>> 15)) >>> 0) / 2 ** 32;
  };
  return {
    next,
    between: (low, high) => low + next() * (high - low),
    pick: <T>(items: readonly T[]) => items[Math.floor(next() * items.length)] as T,
  };
};
