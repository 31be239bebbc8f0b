import type { Standing } from './plan-timeline';

/** Height and fill tell them apart without colour: the leader is tall and full, a voter is lower, a learner is an outline with dashes. */
export const standingLooks = {
  leader: { label: 'Leader', className: 'fill-accent stroke-accent', height: 20, dash: undefined },
  voter: { label: 'Voter', className: 'fill-accent-line stroke-accent-line', height: 10, dash: undefined },
  learner: { label: 'Learner or standby', className: 'fill-transparent stroke-faint', height: 10, dash: '3 3' },
} as const satisfies Record<Standing, { label: string; className: string; height: number; dash: string | undefined }>;
