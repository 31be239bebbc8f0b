'use client';

/** The dialogs that demote a voter to a standby, and that set whether a standby replaces a failed voter. */
import { describeReplacementPolicy, previewDemotion } from '@quorate/core/cluster/standby';
import { formatDuration } from '@quorate/core/text/duration';
import { ArrowDownFromLine } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { useApi } from '../../lib/api-context';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { Dialog } from '../../ui/dialog';
import { SelectField } from '../../ui/select-field';
import type { MemberDialogProps } from './member-dialog-props';
import { Consequences, QuorumChange } from './quorum-change';

/** Confirms demoting a voter to a standby, and shows how the failure tolerance changes. */
export const DemoteDialog = ({ member, disabledReason, onClose, onDone }: MemberDialogProps) => {
  const api = useApi();
  const { members } = usePageContext().status;
  const { id, name } = member;
  const [isForced, setIsForced] = useState(false);
  const demotion = useApiMutation({
    run: (input: { readonly id: string; readonly force: boolean }, idempotency) =>
      api.cluster.demoteMember.mutate(input, idempotency),
    onSuccess: () => onDone(`${name} was demoted and will rejoin as a standby.`),
  });
  const currentMember = members.find((candidate) => candidate.id === id);
  const { before, after, verdict, reasons, consequences } = previewDemotion(
    currentMember ? members : [...members, member],
    currentMember ?? member,
  );
  const blockedReason = verdict === 'safe' || (verdict === 'unsafe' && isForced) ? null : (reasons[0] ?? null);
  return (
    <ConfirmDialog
      title={`Demote ${name}?`}
      name={name}
      verb={`Demote ${name}`}
      icon={ArrowDownFromLine}
      variant="danger"
      disabledReason={
        disabledReason ?? (currentMember ? blockedReason : 'The replica is no longer a member of the cluster.')
      }
      busy={demotion.isPending}
      failure={demotion.failure}
      errorTitle={`Failed to demote ${name}`}
      onConfirm={() => demotion.mutate({ id, force: verdict === 'unsafe' && isForced })}
      onClose={onClose}
    >
      <QuorumChange before={before} after={after} />
      <Consequences lines={consequences} />
      {verdict === 'unsafe' && (
        <Checkbox checked={isForced} onChange={setIsForced}>
          <span className="font-medium">Demote anyway</span>
        </Checkbox>
      )}
    </ConfirmDialog>
  );
};

const REPLACEMENT_DELAYS_MS = [60_000, 600_000, 3_600_000, 86_400_000];

/** Sets how long a voter must be down before this standby replaces it. A delay of 0 means never. */
export const ReplacementPolicyDialog = ({
  member: { id, name, replacesAfterMs: currentDelayMs = 0 },
  disabledReason,
  onClose,
  onDone,
}: MemberDialogProps) => {
  const api = useApi();
  const [afterMs, setAfterMs] = useState(currentDelayMs);
  const policyText = describeReplacementPolicy(afterMs || null);
  const mutation = useApiMutation({
    run: (input: { readonly id: string; readonly replacesAfter: string | null }, idempotency) =>
      api.cluster.setMember.mutate(input, idempotency),
    onSuccess: () => onDone(`${name} ${policyText}.`),
  });
  const options = [...new Set([0, currentDelayMs, ...REPLACEMENT_DELAYS_MS])]
    .sort((a, b) => a - b)
    .map((ms) => ({ value: String(ms), label: ms === 0 ? 'Never' : `After ${formatDuration(ms)}` }));
  return (
    <Dialog
      open
      onClose={onClose}
      title={`Change the role of ${name}`}
      description="A standby keeps a full copy of the data but does not vote."
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button
            variant="primary"
            disabledReason={
              disabledReason ?? (afterMs === currentDelayMs ? 'The standby already has this setting.' : null)
            }
            busy={mutation.isPending}
            onClick={() => mutation.mutate({ id, replacesAfter: afterMs === 0 ? null : formatDuration(afterMs) })}
          >
            Change role
          </Button>
        </>
      }
    >
      <SelectField
        label="Replace a failed voter"
        size="normal"
        options={options}
        value={String(afterMs)}
        onValue={(value) => setAfterMs(Number(value))}
      />
      <Consequences
        lines={[
          `The standby ${policyText}.`,
          ...(afterMs === 0
            ? []
            : [
                'Replacing a failed voter requires quorum. A voter in maintenance mode is not replaced. A replaced voter that recovers rejoins as a standby.',
              ]),
        ]}
      />
      {mutation.failure && <FailureNotice failure={mutation.failure} errorTitle="Failed to change the role" />}
    </Dialog>
  );
};
