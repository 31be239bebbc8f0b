import type { VmSample } from '@quorate/core/compute/vm';

/** An hour of them. */
export const SAMPLE_EVERY_MS = 10_000;
const KEPT = 360;
const FIELDS = [
  'atMs',
  'cpuSeconds',
  'memoryBytes',
  'diskReadBytes',
  'diskWrittenBytes',
  'networkReceivedBytes',
  'networkSentBytes',
] as const;

/** The newest samples of one process, in a ring of plain numbers: 20 KiB. */
export const createSamples = () => {
  const ring = new Float64Array(KEPT * FIELDS.length);
  let count = 0;
  const at = (index: number): VmSample =>
    Object.fromEntries(FIELDS.map((field, place) => [field, ring[(index % KEPT) * FIELDS.length + place]])) as VmSample;
  return {
    add: (sample: VmSample): void => {
      const values = FIELDS.map((field) => sample[field]);
      ring.set(values, (count % KEPT) * FIELDS.length);
      count += 1;
    },
    /** Oldest first. */
    last: (most = KEPT): VmSample[] => {
      const length = Math.min(most, count, KEPT);
      return Array.from({ length }, (_, index) => at(count - length + index));
    },
  };
};
export type Samples = ReturnType<typeof createSamples>;
