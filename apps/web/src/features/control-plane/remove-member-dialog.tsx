import type { RemovalPreview } from '@quorate/core/cluster/reports';
import { useQuery } from '@tanstack/react-query';
import { Trash2 } from 'lucide-react';
import { useRef, useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { Consequences } from '../../components/consequences';
import { FailureNotice } from '../../components/failure-notice';
import { memberLabel } from '../../components/member-label';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { Checkbox } from '../../ui/checkbox';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import type { Tone } from '../../ui/tone';
import type { MemberDialogProps } from './member-dialog-props';
import { removalPreviewQuery } from './member-queries';
import { QuorumChange } from './quorum-change';
import { removalDisabledReason } from './removal-readiness';
import { REPLICAS_PANEL_ID } from './replicas-panel-id';

const VERDICT_DISPLAY = {
  safe: { tone: 'ok', label: 'Safe' },
  unsafe: { tone: 'warning', label: 'Unsafe' },
  refused: { tone: 'critical', label: 'Not allowed' },
} as const satisfies Record<RemovalPreview['verdict'], { readonly tone: Tone; readonly label: string }>;

/**
 * Confirms removing a replica or evicting a learner. The dialog shows the daemon's safety check and requires the
 * replica's name only for an unsafe removal.
 */
export const RemoveMemberDialog = ({ member, disabledReason, onClose, onDone }: MemberDialogProps) => {
  const trpc = useTRPC();
  const label = memberLabel(member);
  const [isForced, setIsForced] = useState(false);
  const preview = useQuery(removalPreviewQuery(trpc, member.id));
  const isLearner = member.role === 'learner';
  const verb = isLearner ? 'Evict' : 'Remove';

  // The button that opened the dialog disappears with the replica's row, so the focus must return to the panel.
  const isRemoved = useRef(false);

  const verdict = preview.data?.verdict;
  const reason = disabledReason ?? removalDisabledReason({ preview: preview.data, isForced });
  const finish = (): void => {
    isRemoved.current = true;
    onDone(`${label} was ${isLearner ? 'evicted' : 'removed'}.`);
  };

  return (
    <ConfirmDialog
      title={`${verb} ${label}?`}
      returnFocus={() => (isRemoved.current ? document.getElementById(REPLICAS_PANEL_ID) : null)}
      name={verdict === 'unsafe' ? label : null}
      verb={`${verb} ${label}`}
      icon={Trash2}
      disabledReason={reason}
      request={(api) => api.cluster.removeMember.mutate}
      input={{ id: member.id, force: verdict === 'unsafe' && isForced }}
      refresh={(trpc) => [trpc.cluster.status.queryFilter()]}
      awaitRefresh
      errorTitle={`Failed to ${isLearner ? 'evict' : 'remove'} ${label}`}
      onDone={finish}
      onClose={onClose}
    >
      {preview.isPending && <Skeleton className="h-32 w-full" />}
      {preview.isError && (
        <FailureNotice failure={toApiFailure(preview.error)} errorTitle="Failed to check whether the removal is safe" />
      )}
      {preview.data && <RemovalPreviewView preview={preview.data} />}
      {verdict === 'unsafe' && (
        <Checkbox checked={isForced} onChange={setIsForced}>
          <span className="font-medium">Remove anyway</span>
          <span className="block text-soft">I accept the reduced failure tolerance described above.</span>
        </Checkbox>
      )}
    </ConfirmDialog>
  );
};

/**
 * Shows the daemon's preview of a removal: the failure tolerance before and after, the verdict and the consequences.
 */
const RemovalPreviewView = ({ preview }: { readonly preview: RemovalPreview }) => {
  const verdict = VERDICT_DISPLAY[preview.verdict];
  return (
    <div className="flex flex-col gap-4">
      <QuorumChange before={preview.before} after={preview.after} />
      <div className="flex flex-col gap-2">
        <div role="status" aria-label="Safety check">
          <StatusLabel tone={verdict.tone} pill>
            {verdict.label}
          </StatusLabel>
        </div>
        <Consequences lines={preview.consequences} />
      </div>
    </div>
  );
};
