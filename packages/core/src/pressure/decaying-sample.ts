/**
 * A sample of what happened lately: at most so many values, each kept with a chance that grows with how recent it is (forward decay, priority
 * sampling: Cormode et al. 2009). `alpha` per second: with 0.5 a value weighs half after 1.4 s. No clock and no chance of its own.
 */

export type DecayingSample = {
  readonly add: (value: number, nowMs: number) => void;
  /** Weighted mean of what is kept; null when nothing is. */
  readonly mean: () => number | null;
  readonly size: () => number;
};

type Entry = { readonly value: number; readonly logWeight: number; readonly logPriority: number };

/** `random` in [0, 1). */
export const createDecayingSample = ({
  capacity,
  alpha,
  random,
}: {
  capacity: number;
  alpha: number;
  random: () => number;
}): DecayingSample => {
  const entries: Entry[] = [];
  let newestMs = Number.NEGATIVE_INFINITY;

  const leastAt = (): number =>
    entries.reduce((least, entry, at) => (entry.logPriority < (entries[least]?.logPriority ?? 0) ? at : least), 0);

  return {
    add: (value, nowMs) => {
      // A clock that stepped back must not make what is new look old.
      newestMs = Math.max(newestMs, nowMs);
      // As logarithms: the weights themselves would overflow within half an hour.
      const logWeight = (alpha * newestMs) / 1_000;
      const logPriority = logWeight - Math.log(1 - random());
      if (entries.length < capacity) return void entries.push({ value, logWeight, logPriority });
      const least = leastAt();
      if ((entries[least]?.logPriority ?? 0) < logPriority) entries[least] = { value, logWeight, logPriority };
    },
    mean: () => {
      if (entries.length === 0) return null;
      const newest = Math.max(...entries.map(({ logWeight }) => logWeight));
      let sum = 0;
      let weights = 0;
      for (const { value, logWeight } of entries) {
        const weight = Math.exp(logWeight - newest);
        sum += value * weight;
        weights += weight;
      }
      return sum / weights;
    },
    size: () => entries.length,
  };
};
