import type { JoinPhase, JoinProgress } from '@quorate/core/join/saga';
import { hasFailedChecks } from './describe-join';

type StepState = 'done' | 'active' | 'waiting' | 'failed';
export type SagaStep = {
  readonly label: string /** What happens there, in a few words. */;
  readonly note: string;
  readonly state: StepState;
};

/** The way forward; core's own list would bring its schemas with it. */
const order: readonly JoinPhase[] = ['reserved', 'checked', 'learner-added', 'started', 'catching-up', 'promoted'];

/** Each step ends when the phase `until` is reached. */
const steps = [
  { label: 'Preflight checks', note: 'the host and the cluster are checked', until: 'checked' },
  { label: 'Admission', note: 'the join token is redeemed and a learner is added', until: 'learner-added' },
  { label: 'Start', note: 'etcd starts on the host', until: 'started' },
  { label: 'Replication', note: 'the learner receives the cluster data', until: 'promoted' },
  { label: 'Voter', note: 'the replica counts toward quorum', until: 'promoted' },
] as const satisfies readonly { readonly label: string; readonly note: string; readonly until: JoinPhase }[];

export type SagaFacts = Pick<JoinProgress, 'phase' | 'checks' | 'standby'> & {
  /** It has ended before its goal: the step it stood at is where it failed. */
  readonly isOver?: boolean;
};

/** A join as the steps that a person follows. */
export const sagaSteps = ({ phase, checks, standby, isOver = false }: SagaFacts): SagaStep[] => {
  const reached = Math.max(0, order.indexOf(phase));
  const hasFailed = isOver || phase === 'undone' || hasFailedChecks({ phase, checks });
  const firstOpen = steps.findIndex(({ until }) => order.indexOf(until) > reached);
  return steps.map(({ label, note }, index) => {
    const isOpen = firstOpen !== -1 && index >= firstOpen;
    const state = !isOpen ? 'done' : index > firstOpen ? 'waiting' : hasFailed ? 'failed' : 'active';
    return standby && label === 'Voter'
      ? { label: 'Standby', note: 'the replica serves requests but does not vote', state }
      : { label, note, state };
  });
};
