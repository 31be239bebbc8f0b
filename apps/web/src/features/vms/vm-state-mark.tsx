import type { Vm } from '@quorate/core/api/vms';
import { describeFailedJob, describeRunningJob } from '@quorate/core/tasks/job-titles';
import { findUnmetSpec } from '@quorate/core/vms/unmet-spec';
import { CirclePause, LoaderCircle } from 'lucide-react';
import { useNow } from '../../components/clock';
import { capitalizeSentence, formatPast } from '../../lib/format';
import { StatusLabel } from '../../ui/status-label';
import { VM_STATE_DISPLAY } from './describe-vm';

/**
 * Shows a VM's state as reported by its node. In a list, a note below the state shows the running job, an unmet spec,
 * the last failure or pending changes. With `pill`, the note is omitted, because the VM's own page shows these in
 * detail. If the node is not responding, the state is marked as the last known state.
 */
export const VmStateMark = ({ vm, pill = false }: { readonly vm: Vm; readonly pill?: boolean }) => {
  const { state, isStale, reportedAt } = vm.status;
  const { label, tone } = VM_STATE_DISPLAY[state];
  const icon = state === 'creating' ? LoaderCircle : state === 'paused' ? CirclePause : undefined;
  const isLastKnown = isStale && state !== 'unknown';
  const note = getNote(vm.status);
  return (
    <>
      {isLastKnown ? (
        <StatusLabel tone="warning" pill={pill}>
          {label} (last known)
        </StatusLabel>
      ) : (
        <StatusLabel tone={tone} pill={pill} {...(icon ? { icon } : {})}>
          {label}
        </StatusLabel>
      )}
      {!pill && isStale && <SilenceNote since={reportedAt} />}
      {!pill && note && (
        <span
          title={note.text}
          className={`line-clamp-3 max-w-56 text-xs wrap-anywhere ${note.isError ? 'text-critical' : 'text-soft'}`}
        >
          {note.text}
        </span>
      )}
    </>
  );
};

const getNote = (status: Vm['status']): { readonly text: string; readonly isError: boolean } | null => {
  if (status.task) return { text: `${describeRunningJob(status.task.kind)}…`, isError: false };
  const unmet = findUnmetSpec(status);
  if (unmet?.isFailed) return { text: `${capitalizeSentence(unmet.summary)}: ${unmet.message}`, isError: true };
  if (unmet) return { text: `${capitalizeSentence(unmet.summary)}…`, isError: false };
  if (status.failure) return { text: describeFailedJob(status.failure.kind), isError: true };
  return status.isRestartNeeded ? { text: 'Pending changes', isError: false } : null;
};

/** This is a separate component, so that the clock's ticks render only the VMs of unresponsive nodes. */
const SilenceNote = ({ since }: { readonly since: string | null }) => {
  const nowMs = useNow();
  return (
    <span className="block text-xs text-soft">
      {since === null ? 'Node is not responding' : `Node stopped responding ${formatPast(Date.parse(since), nowMs)}`}
    </span>
  );
};
