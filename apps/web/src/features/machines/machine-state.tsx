import type { Vm } from '@quorate/core/api/vms';
import { hasTaskTrait } from '@quorate/core/compute/task-kinds';
import { CirclePause, LoaderCircle } from 'lucide-react';
import { ToneMark } from '../../ui/tone-mark';
import { describeFailedJob, doingOf, STATES } from './describe-machine';

/** What its host says of it. In a list also what is being done to it, or failed; its own page says that at length. */
export const MachineState = ({
  vm: { state, task, failure, isRestartNeeded },
  pill = false,
}: {
  readonly vm: Vm;
  readonly pill?: boolean;
}) => {
  const { word, tone } = STATES[state];
  // Its host has not heard of it yet.
  const isNew = state === 'unknown' && hasTaskTrait(task?.kind, 'createsVm');
  const icon = isNew ? LoaderCircle : state === 'paused' ? CirclePause : undefined;
  const note = task
    ? `${doingOf(task.kind)}…`
    : failure
      ? describeFailedJob(failure.kind)
      : isRestartNeeded
        ? 'Pending changes'
        : null;
  return (
    <>
      <ToneMark tone={isNew ? 'info' : tone} pill={pill} {...(icon ? { icon } : {})}>
        {isNew ? 'new' : word}
      </ToneMark>
      {!pill && note && (
        <span className={`block text-xs ${failure && !task ? 'text-critical' : 'text-soft'}`}>{note}</span>
      )}
    </>
  );
};
