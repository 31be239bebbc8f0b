// The dialogs that demote a voter to a standby, and that set whether a standby replaces a failed voter.

import { describeReplacementPolicy, previewDemotion } from '@quorate/core/cluster/standby';
import { formatDuration } from '@quorate/core/text/duration';
import { ArrowDownFromLine } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { Consequences } from '../../components/consequences';
import { usePageContext } from '../../components/page-context';
import { Checkbox } from '../../ui/checkbox';
import { SelectField } from '../../ui/select-field';
import type { MemberDialogProps } from './member-dialog-props';
import { QuorumChange } from './quorum-change';

/** Confirms demoting a voter to a standby, and shows how the failure tolerance changes. */
export const DemoteDialog = ({ member, disabledReason, onClose, onDone }: MemberDialogProps) => {
  const { members } = usePageContext().status;
  const { id, name } = member;
  const [isForced, setIsForced] = useState(false);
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
      disabledReason={
        disabledReason ?? (currentMember ? blockedReason : 'The replica is no longer a member of the cluster.')
      }
      request={(api) => api.cluster.demoteMember.mutate}
      input={{ id, force: verdict === 'unsafe' && isForced }}
      errorTitle={`Failed to demote ${name}`}
      onDone={() => onDone(`${name} was demoted and will rejoin as a standby.`)}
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
  const [afterMs, setAfterMs] = useState(currentDelayMs);
  const policyText = describeReplacementPolicy(afterMs || null);
  const options = [...new Set([0, currentDelayMs, ...REPLACEMENT_DELAYS_MS])]
    .sort((a, b) => a - b)
    .map((ms) => ({ value: String(ms), label: ms === 0 ? 'Never' : `After ${formatDuration(ms)}` }));
  return (
    <ConfirmDialog
      title={`Change the role of ${name}`}
      description="A standby keeps a full copy of the data but does not vote."
      alert={false}
      verb="Change role"
      variant="primary"
      disabledReason={disabledReason ?? (afterMs === currentDelayMs ? 'The standby already has this setting.' : null)}
      request={(api) => api.cluster.setMember.mutate}
      input={{ id, replacesAfter: afterMs === 0 ? null : formatDuration(afterMs) }}
      errorTitle="Failed to change the role"
      onDone={() => onDone(`${name} ${policyText}.`)}
      onClose={onClose}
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
    </ConfirmDialog>
  );
};
