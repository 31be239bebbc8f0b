'use client';

/** The dialogs about standbys: a voter becomes one, and one takes the place of a voter. */
import { describeReplacing, previewDemotion } from '@quorate/core/cluster/standby';
import { formatDuration } from '@quorate/core/config/duration';
import { ArrowDownFromLine } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { useApi } from '../../lib/api-context';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { Dialog } from '../../ui/dialog';
import { SelectField } from '../../ui/select-field';
import type { MemberDialogProps } from './member-dialog-props';
import { Consequences, QuorumChange } from './quorum-change';

export const DemoteDialog = ({ member, refusal, onClose, onDone }: MemberDialogProps) => {
  const api = useApi();
  const { members } = useFrame().status;
  const { id, name } = member;
  const [isForced, setIsForced] = useState(false);
  const demotion = useChange({
    run: (input: { readonly id: string; readonly force: boolean }, once) =>
      api.cluster.demoteMember.mutate(input, once),
    onSuccess: () => onDone(`${name} was demoted and will rejoin as a standby.`),
  });
  const present = members.find((one) => one.id === id);
  const { before, after, verdict, reasons, consequences } = previewDemotion(
    present ? members : [...members, member],
    present ?? member,
  );
  const obstacle = verdict === 'safe' || (verdict === 'unsafe' && isForced) ? null : (reasons[0] ?? null);
  return (
    <ConfirmDialog
      title={`Demote ${name}?`}
      name={name}
      verb={`Demote ${name}`}
      icon={ArrowDownFromLine}
      look="danger"
      refusal={refusal ?? (present ? obstacle : 'The replica is no longer a member of the cluster.')}
      busy={demotion.isPending}
      failure={demotion.failure}
      what={`Failed to demote ${name}`}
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

const WAITS_MS = [60_000, 600_000, 3_600_000, 86_400_000];

export const ReplacingDialog = ({
  member: { id, name, replacesAfterMs: before = 0 },
  refusal,
  onClose,
  onDone,
}: MemberDialogProps) => {
  const api = useApi();
  const [afterMs, setAfterMs] = useState(before);
  const words = describeReplacing(afterMs || null);
  const change = useChange({
    run: (input: { readonly id: string; readonly replacesAfter: string | null }, once) =>
      api.cluster.setMember.mutate(input, once),
    onSuccess: () => onDone(`${name} ${words}.`),
  });
  const options = [...new Set([0, before, ...WAITS_MS])]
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
            look="primary"
            disabledReason={refusal ?? (afterMs === before ? 'The standby already has this setting.' : null)}
            busy={change.isPending}
            onClick={() => change.mutate({ id, replacesAfter: afterMs === 0 ? null : formatDuration(afterMs) })}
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
          `The standby ${words}.`,
          ...(afterMs === 0
            ? []
            : [
                'Replacing a failed voter requires quorum. A voter in maintenance mode is not replaced. A replaced voter that recovers rejoins as a standby.',
              ]),
        ]}
      />
      {change.failure && <FailureNotice failure={change.failure} what="Failed to change the role" />}
    </Dialog>
  );
};
