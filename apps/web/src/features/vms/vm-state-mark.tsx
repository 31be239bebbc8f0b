import type { Vm } from '@quorate/core/api/vms';
import { describeFailedJob, describeRunningJob } from '@quorate/core/tasks/job-titles';
import { findUnmetSpec } from '@quorate/core/vms/unmet-spec';
import { CircleAlert, CirclePause, Clock, Info, LoaderCircle, type LucideIcon } from 'lucide-react';
import { useNow } from '../../components/clock';
import { capitalizeSentence, formatPast } from '../../lib/format';
import { StatusLabel } from '../../ui/status-label';
import type { Tone } from '../../ui/tone';
import { Tooltip } from '../../ui/tooltip';
import { VM_STATE_DISPLAY } from './describe-vm';

type Status = Vm['status'];
type NoteProps = { readonly text: string; readonly icon: LucideIcon; readonly isError?: boolean };

/** Returns how to show a VM's state. The state that a silent host has last reported may no longer be true. */
export const describeState = ({ state, isStale }: Status): { label: string; tone: Tone; icon?: LucideIcon } => {
  if (isStale) return { label: 'unreachable', tone: 'warning' };
  const icon = state === 'creating' ? LoaderCircle : state === 'paused' ? CirclePause : undefined;
  return { ...VM_STATE_DISPLAY[state], ...(icon && { icon }) };
};

/**
 * Shows a VM's state on one line. In a list, an icon with a tooltip adds the running job, an unmet spec, the last
 * failure or pending changes. With `pill`, the icon is omitted, because the VM's own page shows these in detail.
 */
export const VmStateMark = ({ vm: { status }, pill = false }: { readonly vm: Vm; readonly pill?: boolean }) => {
  const { label, ...style } = describeState(status);
  const note = pill ? null : getNote(status);
  return (
    <span className="flex items-center gap-0.5">
      <StatusLabel {...style} pill={pill}>
        {label}
      </StatusLabel>
      {!pill && status.isStale ? <SilenceNote status={status} /> : note && <Note {...note} />}
    </span>
  );
};

const getNote = (status: Status): NoteProps | null => {
  const failed = { icon: CircleAlert, isError: true };
  if (status.task) return { text: `${describeRunningJob(status.task.kind)}…`, icon: LoaderCircle };
  const unmet = findUnmetSpec(status);
  if (unmet?.isFailed) return { text: `${capitalizeSentence(unmet.summary)}: ${unmet.message}`, ...failed };
  if (unmet) return { text: `${capitalizeSentence(unmet.summary)}…`, icon: LoaderCircle };
  if (status.failure) return { text: describeFailedJob(status.failure.kind), ...failed };
  return status.isRestartNeeded ? { text: 'Changes are pending until the next reboot', icon: Clock } : null;
};

const Note = ({ text, icon: Icon, isError = false }: NoteProps) => (
  <Tooltip text={text} opensOnClick>
    <button
      type="button"
      aria-label={text}
      className={`-my-0.5 grid size-6 shrink-0 place-items-center rounded-full ${isError ? 'text-critical' : 'text-info'}`}
    >
      <Icon aria-hidden className={`size-4 ${Icon === LoaderCircle ? 'motion-safe:animate-spin' : ''}`} />
    </button>
  </Tooltip>
);

/** This is a separate component, so that the clock's ticks render only the VMs of silent hosts. */
const SilenceNote = ({ status: { node, state, reportedAt } }: { readonly status: Status }) => {
  const nowMs = useNow();
  const silence =
    reportedAt === null ? 'is not responding' : `stopped responding ${formatPast(Date.parse(reportedAt), nowMs)}`;
  return <Note icon={Info} text={`${node} ${silence}. Last known state: ${VM_STATE_DISPLAY[state].label}.`} />;
};
