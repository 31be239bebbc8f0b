import type { JoinProgress } from '@quorate/core/join/saga';
import { CircleCheck, CircleDashed, CircleX, LoaderCircle, type LucideIcon } from 'lucide-react';
import type { ReactNode } from 'react';
import { CheckList } from './check-list';
import { countChecks } from './check-words';
import { JoinProgressView } from './join-progress';
import { type SagaFacts, type SagaStep, sagaSteps } from './saga-steps';

type JoinUnderWayProps = {
  readonly join: JoinProgress /** Of both sides where they are known; else those that the join carries are shown. */;
  readonly hideChecks?: boolean;
};

/** A join that goes on: its steps, how far it is, what holds it up, and what its checks found. */
export const JoinUnderWay = ({ join, hideChecks = false }: JoinUnderWayProps) => (
  <>
    <JoinSaga name={join.name} saga={join} />
    <JoinProgressView join={join} />
    {!hideChecks && join.checks && join.checks.length > 0 && <CheckDetails name={join.name} checks={join.checks} />}
  </>
);

/** The steps of a join that is over. */
export const JoinOver = ({ name, saga }: { readonly name: string; readonly saga: SagaFacts }) => (
  <JoinSaga name={name} saga={saga} />
);

type CheckDetailsProps = {
  readonly name: string;
  readonly checks: NonNullable<JoinProgress['checks']>;
  readonly isOpen?: boolean;
  readonly note?: ReactNode;
};

/** The checks of a join, folded away while nothing is wrong with them. */
export const CheckDetails = ({ name, checks, isOpen, note }: CheckDetailsProps) => (
  <details open={isOpen ?? checks.some((check) => check.verdict === 'fail')} className="group">
    <summary className="cursor-pointer text-sm font-medium text-soft select-none hover:text-ink">
      Preflight checks: {countChecks(checks)}
    </summary>
    <div className="flex flex-col gap-2 pt-2">
      <CheckList label={`Preflight checks for ${name}`} checks={checks} />
      {note && <p className="text-xs text-faint">{note}</p>}
    </div>
  </details>
);

type StepLook = { readonly icon: LucideIcon; readonly color: string; readonly word: string };
const looks = {
  done: { icon: CircleCheck, color: 'text-ok', word: 'done' },
  active: { icon: LoaderCircle, color: 'text-accent motion-safe:animate-spin', word: 'in progress' },
  waiting: { icon: CircleDashed, color: 'text-faint', word: 'pending' },
  failed: { icon: CircleX, color: 'text-critical', word: 'failed' },
} as const satisfies Record<SagaStep['state'], StepLook>;

type JoinSagaProps = { /** Name of the host. */ readonly name: string; readonly saga: SagaFacts };

/** A join as a row of steps: what is done, what is under way, where it failed. */
const JoinSaga = ({ name, saga }: JoinSagaProps) => (
  <ol aria-label={`Join steps for ${name}`} className="grid grid-cols-1 gap-x-3 gap-y-1.5 sm:grid-cols-5">
    {sagaSteps(saga).map(({ label, note, state }) => {
      const { icon: Icon, color, word } = looks[state];
      return (
        <li
          key={label}
          aria-current={state === 'active' ? 'step' : undefined}
          className={`flex items-start gap-2 sm:flex-col sm:gap-1 sm:border-t-2 sm:pt-2 ${state === 'done' ? 'border-ok' : state === 'active' ? 'border-accent' : state === 'failed' ? 'border-critical' : 'border-line'}`}
        >
          <span className="flex items-center gap-1.5">
            <Icon aria-hidden className={`size-4 shrink-0 ${color}`} />
            <span className={state === 'waiting' ? 'text-soft' : 'font-medium'}>
              {label}
              <span className="sr-only">, {word}</span>
            </span>
          </span>
          <span className="text-xs text-faint">{note}</span>
        </li>
      );
    })}
  </ol>
);
