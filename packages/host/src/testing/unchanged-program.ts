import type { OwnProgram } from '../own-program';

const same = { onDisk: null, isNew: false };

/** A program that nobody replaces. */
export const unchangedProgram: OwnProgram = {
  restarts: 'person',
  isReplaceable: false,
  executable: () => '',
  onDisk: () => same,
  look: async () => same,
};
