import type { JoinPhase, JoinProgress } from '@quorate/core/cluster/join-saga';
import { hasFailedChecks } from './describe-join';

type StepState = 'done' | 'active' | 'waiting' | 'failed';
export type SagaStep = {
  readonly label: string;
  /** A short description of the step. */
  readonly note: string;
  readonly state: StepState;
};

/**
 * The phases of a successful join, in order. Importing the list from `@quorate/core` would add its schemas to the
 * bundle.
 */
const PHASE_ORDER: readonly JoinPhase[] = [
  'reserved',
  'checked',
  'learner-added',
  'started',
  'catching-up',
  'promoted',
];

/** The displayed steps. A step is done when the join reaches the phase `until`. */
const STEPS = [
  { label: 'Preflight checks', note: 'the host and the cluster are checked', until: 'checked' },
  { label: 'Admission', note: 'the join token is redeemed and a learner is added', until: 'learner-added' },
  { label: 'Start', note: 'etcd starts on the host', until: 'started' },
  { label: 'Replication', note: 'the learner receives the cluster data', until: 'promoted' },
  { label: 'Voter', note: 'the host counts toward quorum', until: 'promoted' },
] as const satisfies readonly { readonly label: string; readonly note: string; readonly until: JoinPhase }[];

export type SagaState = Pick<JoinProgress, 'phase' | 'checks' | 'standby'> & {
  /** True if the join ended without succeeding. Its current step is then shown as failed. */
  readonly isFinished?: boolean;
};

/** Converts the phase of a join to the list of steps that the dashboard displays. */
export const sagaSteps = ({ phase, checks, standby, isFinished = false }: SagaState): SagaStep[] => {
  const reached = Math.max(0, PHASE_ORDER.indexOf(phase));
  const hasFailed = isFinished || phase === 'undone' || hasFailedChecks({ phase, checks });
  const firstUnfinished = STEPS.findIndex(({ until }) => PHASE_ORDER.indexOf(until) > reached);
  return STEPS.map(({ label, note }, index) => {
    const state = getStepState(index, firstUnfinished, hasFailed);
    return standby && label === 'Voter'
      ? { label: 'Standby', note: 'the host serves requests but does not vote', state }
      : { label, note, state };
  });
};

/** `firstUnfinished` is the index of the current step, or -1 if all steps are done. */
const getStepState = (index: number, firstUnfinished: number, hasFailed: boolean): StepState => {
  if (firstUnfinished === -1 || index < firstUnfinished) return 'done';
  if (index > firstUnfinished) return 'waiting';
  return hasFailed ? 'failed' : 'active';
};
