// Components that show the steps and the preflight checks of a replica's join.

import type { JoinProgress } from '@quorate/core/cluster/join-saga';
import { CircleCheck, CircleDashed, CircleX, LoaderCircle, type LucideIcon } from 'lucide-react';
import { JoinCheckList } from './check-list';
import { summarizeChecks } from './describe-checks';
import { JoinProgressView } from './join-progress';
import { type SagaState, type SagaStep, sagaSteps } from './saga-steps';

type JoinInProgressProps = {
  readonly join: JoinProgress;
  /** Hides the join's own checks, for callers that display the checks of both the host and the cluster. */
  readonly hideChecks?: boolean;
};

/** Shows a running join: its steps, its progress, any stall reason and its preflight checks. */
export const JoinInProgress = ({ join, hideChecks = false }: JoinInProgressProps) => (
  <>
    <JoinSaga name={join.name} saga={join} />
    <JoinProgressView join={join} />
    {!hideChecks && join.checks && join.checks.length > 0 && <CheckDetails name={join.name} checks={join.checks} />}
  </>
);

/** Shows the steps of a finished join. */
export const FinishedJoin = ({ name, saga }: { readonly name: string; readonly saga: SagaState }) => (
  <JoinSaga name={name} saga={saga} />
);

type CheckDetailsProps = {
  readonly name: string;
  readonly checks: NonNullable<JoinProgress['checks']>;
  readonly isOpen?: boolean;
};

/** Shows the preflight checks of a join in a section that is collapsed unless a check failed. */
export const CheckDetails = ({ name, checks, isOpen }: CheckDetailsProps) => (
  <details open={isOpen ?? checks.some((check) => check.verdict === 'fail')} className="group">
    <summary className="cursor-pointer text-sm font-medium text-soft select-none hover:text-ink">
      Preflight checks: {summarizeChecks(checks)}
    </summary>
    <div className="flex flex-col gap-2 pt-2">
      <JoinCheckList label={`Preflight checks for ${name}`} checks={checks} />
    </div>
  </details>
);

type StepStyle = { readonly icon: LucideIcon; readonly color: string; readonly stateLabel: string };
const STEP_STYLES = {
  done: { icon: CircleCheck, color: 'text-ok', stateLabel: 'done' },
  active: { icon: LoaderCircle, color: 'text-accent motion-safe:animate-spin', stateLabel: 'in progress' },
  waiting: { icon: CircleDashed, color: 'text-faint', stateLabel: 'pending' },
  failed: { icon: CircleX, color: 'text-critical', stateLabel: 'failed' },
} as const satisfies Record<SagaStep['state'], StepStyle>;

const STEP_BORDERS = {
  done: 'border-ok',
  active: 'border-accent',
  waiting: 'border-line',
  failed: 'border-critical',
} as const satisfies Record<SagaStep['state'], string>;

type JoinSagaProps = {
  /** The name of the joining host. */
  readonly name: string;
  readonly saga: SagaState;
};

/** Shows a join as a row of steps, each marked as done, in progress, pending or failed. */
const JoinSaga = ({ name, saga }: JoinSagaProps) => (
  <ol aria-label={`Join steps for ${name}`} className="grid grid-cols-1 gap-x-3 gap-y-1.5 sm:grid-cols-5">
    {sagaSteps(saga).map(({ label, note, state }) => {
      const { icon: Icon, color, stateLabel } = STEP_STYLES[state];
      return (
        <li
          key={label}
          aria-current={state === 'active' ? 'step' : undefined}
          className={`flex items-start gap-2 sm:flex-col sm:gap-1 sm:border-t-2 sm:pt-2 ${STEP_BORDERS[state]}`}
        >
          <span className="flex items-center gap-1.5">
            <Icon aria-hidden className={`size-4 shrink-0 ${color}`} />
            <span className={state === 'waiting' ? 'text-soft' : 'font-medium'}>
              {label}
              <span className="sr-only">, {stateLabel}</span>
            </span>
          </span>
          <span className="text-xs text-faint">{note}</span>
        </li>
      );
    })}
  </ol>
);
