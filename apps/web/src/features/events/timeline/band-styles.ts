import type { BandRole } from './plan-timeline';

/**
 * The band style of each role. The roles differ in shape as well as color: the leader is tall and filled, a voter is
 * shorter, and a learner is a dashed outline.
 */
export const BAND_STYLES = {
  leader: { label: 'Leader', className: 'fill-accent stroke-accent', height: 20, dash: undefined },
  voter: { label: 'Voter', className: 'fill-accent-line stroke-accent-line', height: 10, dash: undefined },
  learner: { label: 'Learner or standby', className: 'fill-transparent stroke-faint', height: 10, dash: '3 3' },
} as const satisfies Record<BandRole, { label: string; className: string; height: number; dash: string | undefined }>;
