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
    run: (input: { readonly id: string; readonly force: boolean }, once) => api.cluster.demoteMember.mutate(input, once),
    onSuccess: () => onDone(`${name} has no vote, and comes back as a standby.`),
  });
  const present = members.find((one) => one.id === id);
  const { before, after, verdict, reasons, consequences } = previewDemotion(present ? members : [...members, member], present ?? member);
  const obstacle = verdict === 'safe' || (verdict === 'unsafe' && isForced) ? null : (reasons[0] ?? null);
  return (
    <ConfirmDialog
      title={`Demote ${name}?`}
      name={name}
      verb={`Demote ${name}`}
      icon={ArrowDownFromLine}
      look="danger"
      refusal={refusal ?? (present ? obstacle : 'It is no longer a member.')}
      busy={demotion.isPending}
      failure={demotion.failure}
      what={`${name} was not demoted`}
      onConfirm={() => demotion.mutate({ id, force: verdict === 'unsafe' && isForced })}
      onClose={onClose}
    >
      <QuorumChange before={before} after={after} />
      <Consequences lines={consequences} />
      {verdict === 'unsafe' && (
        <Checkbox checked={isForced} onChange={setIsForced}>
          <span className="font-medium">Take its vote all the same</span>
        </Checkbox>
      )}
    </ConfirmDialog>
  );
};

const WAITS_MS = [60_000, 600_000, 3_600_000, 86_400_000];

export const ReplacingDialog = ({ member: { id, name, replacesAfterMs: before = 0 }, refusal, onClose, onDone }: MemberDialogProps) => {
  const api = useApi();
  const [afterMs, setAfterMs] = useState(before);
  const words = describeReplacing(afterMs || null);
  const change = useChange({
    run: (input: { readonly id: string; readonly replacesAfter: string | null }, once) => api.cluster.setMember.mutate(input, once),
    onSuccess: () => onDone(`${name} ${words}.`),
  });
  const options = [...new Set([0, before, ...WAITS_MS])]
    .sort((a, b) => a - b)
    .map((ms) => ({ value: String(ms), label: ms === 0 ? 'Never' : `After ${formatDuration(ms)}` }));
  return (
    <Dialog
      open
      onClose={onClose}
      title={`Role of ${name}`}
      description="A standby has all data and no vote."
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button
            look="primary"
            disabledReason={refusal ?? (afterMs === before ? 'That is its role already.' : null)}
            busy={change.isPending}
            onClick={() => change.mutate({ id, replacesAfter: afterMs === 0 ? null : formatDuration(afterMs) })}
          >
            Change role
          </Button>
        </>
      }
    >
      <SelectField label="Replaces a lost voter" size="normal" options={options} value={String(afterMs)} onValue={(value) => setAfterMs(Number(value))} />
      <Consequences
        lines={[
          `It ${words}.`,
          ...(afterMs === 0 ? [] : ['That needs a quorum. A voter under maintenance is not replaced; one that was comes back as a standby.']),
        ]}
      />
      {change.failure && <FailureNotice failure={change.failure} what="The role was not changed" />}
    </Dialog>
  );
};
