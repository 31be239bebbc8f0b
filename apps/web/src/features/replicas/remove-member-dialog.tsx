'use client';

import { useQuery, useQueryClient } from '@tanstack/react-query';
import { Trash2 } from 'lucide-react';
import { useRef } from 'react';
import { useForm } from 'react-hook-form';
import { FailureNotice } from '../../components/failure-notice';
import { FormCheckbox, FormText } from '../../components/form/fields';
import { memberLabel } from '../../components/member-label';
import { useApi, useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { Skeleton } from '../../ui/skeleton';
import type { MemberDialogProps } from './member-dialog-props';
import { removalPreviewQuery } from './member-queries';
import { RemovalPreviewView } from './removal-preview-view';
import { removalDisabledReason } from './removal-readiness';
import { REPLICAS_PANEL_ID } from './replicas-panel-id';

/**
 * Confirms removing a replica or evicting a learner. The dialog shows the daemon's safety check and requires the user
 * to type the replica's name.
 */
export const RemoveMemberDialog = ({ member, disabledReason, onClose, onDone }: MemberDialogProps) => {
  const api = useApi();
  const trpc = useTRPC();
  const label = memberLabel(member);
  const { control, watch } = useForm({ defaultValues: { typed: '', isForced: false } });
  const { typed, isForced } = watch();
  const preview = useQuery(removalPreviewQuery(trpc, member.id));
  const queryClient = useQueryClient();
  const removal = useApiMutation({
    run: (input: { readonly id: string; readonly force: boolean }, idempotency) =>
      api.cluster.removeMember.mutate(input, idempotency),
    onSettled: () => queryClient.invalidateQueries(trpc.cluster.status.queryFilter()),
  });
  const isLearner = member.role === 'learner';
  const verb = isLearner ? 'Evict' : 'Remove';

  // The button that opened the dialog disappears with the replica's row, so the focus must return to the panel.
  const isRemoved = useRef(false);

  const verdict = preview.data?.verdict;
  const reason = disabledReason ?? removalDisabledReason({ preview: preview.data, label, typed, isForced });
  const finish = (): void => {
    isRemoved.current = true;
    onDone(`${label} was ${isLearner ? 'evicted' : 'removed'}.`);
  };
  const remove = (): void =>
    removal.mutate({ id: member.id, force: verdict === 'unsafe' && isForced }, { onSuccess: finish });

  return (
    <Dialog
      open
      alert
      onClose={onClose}
      returnFocus={() => (isRemoved.current ? document.getElementById(REPLICAS_PANEL_ID) : null)}
      title={`${verb} ${label}?`}
      description={
        isLearner
          ? 'The learner will be removed from the cluster immediately, and its join will be rolled back. The host keeps its data on disk and can join again.'
          : 'The replica will be removed from the cluster immediately. Its data remains on its disk.'
      }
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button variant="danger" icon={Trash2} disabledReason={reason} busy={removal.isPending} onClick={remove}>
            {verb} {label}
          </Button>
        </>
      }
    >
      {preview.isPending && <Skeleton className="h-32 w-full" />}
      {preview.isError && (
        <FailureNotice failure={toApiFailure(preview.error)} errorTitle="Failed to check whether the removal is safe" />
      )}
      {preview.data && <RemovalPreviewView preview={preview.data} />}
      {verdict === 'unsafe' && (
        <FormCheckbox control={control} name="isForced">
          <span className="font-medium">Remove anyway</span>
          <span className="block text-soft">I accept the reduced failure tolerance described above.</span>
        </FormCheckbox>
      )}
      {(verdict === 'safe' || verdict === 'unsafe') && (
        <FormText
          control={control}
          name="typed"
          label={
            <>
              Type <code className="rounded-sm bg-raised px-1 font-mono text-xs">{label}</code> to confirm
            </>
          }
          mono
          autoComplete="off"
          spellCheck={false}
        />
      )}
      {removal.failure && (
        <FailureNotice failure={removal.failure} errorTitle={`Failed to ${isLearner ? 'evict' : 'remove'} ${label}`} />
      )}
    </Dialog>
  );
};
