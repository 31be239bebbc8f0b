/**
 * A fixed-size random sample that favors recent values (forward decay with priority sampling: Cormode et al. 2009). The
 * adaptive window uses it to estimate the recent success rate.
 */

export type DecayingSample = {
  readonly add: (value: number, nowMs: number) => void;
  /** Returns the weighted mean of the sample, or null if the sample is empty. */
  readonly mean: () => number | null;
  readonly size: () => number;
};

type Entry = { readonly value: number; readonly logWeight: number; readonly logPriority: number };

/**
 * Creates an empty sample of at most `capacity` values. `alpha` is the decay rate per second: at 0.5, a value loses
 * half its weight in 1.4 s. `random` returns a number in [0, 1).
 */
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

  const indexOfLowestPriority = (): number =>
    entries.reduce(
      (lowest, entry, index) => (entry.logPriority < (entries[lowest]?.logPriority ?? 0) ? index : lowest),
      0,
    );

  return {
    add: (value, nowMs) => {
      // If the clock steps back, a new value must not look old.
      newestMs = Math.max(newestMs, nowMs);
      // Weights are stored as logarithms, because the weights themselves would overflow within half an hour.
      const logWeight = (alpha * newestMs) / 1_000;
      const logPriority = logWeight - Math.log(1 - random());
      if (entries.length < capacity) return void entries.push({ value, logWeight, logPriority });
      const lowest = indexOfLowestPriority();
      if ((entries[lowest]?.logPriority ?? 0) < logPriority) entries[lowest] = { value, logWeight, logPriority };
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
