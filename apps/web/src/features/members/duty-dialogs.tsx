'use client';

/** The dialogs about what a voter is to do: lead or not, rest, restart. */
import { describeMaintenance, whyNoWitness } from '@quorate/core/cluster/duties';
import { LEADERSHIPS, type Leadership } from '@quorate/core/cluster/member';
import { useQuery } from '@tanstack/react-query';
import { RotateCw, Wrench } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { TimeText } from '../../components/time-text';
import { useApi } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { Dialog } from '../../ui/dialog';
import { Notice } from '../../ui/notice';
import { SelectField } from '../../ui/select-field';
import { Skeleton } from '../../ui/skeleton';
import { TextField } from '../../ui/text-field';
import type { MemberDialogProps } from './member-dialog-props';
import { safetyQuery } from './member-queries';
import { Consequences, QuorumChange } from './quorum-change';
import { ReplacingDialog } from './standby-dialogs';

const roles = {
  any: { label: 'Voter', is: 'leads when it is elected' },
  preferred: { label: 'Preferred leader', is: 'leads whenever it has been well for ten seconds' },
  never: { label: 'Witness', is: 'votes, and hands leadership on within a second when it is elected' },
} as const satisfies Record<Leadership, { readonly label: string; readonly is: string }>;

export const RoleDialog = (props: MemberDialogProps) => (props.member.role === 'standby' ? <ReplacingDialog {...props} /> : <LeadingDialog {...props} />);

const LeadingDialog = ({ member: { id, name, leadership: before }, refusal, onClose, onDone }: MemberDialogProps) => {
  const api = useApi();
  const { members } = useFrame().status;
  const [leadership, setLeadership] = useState(before);
  const change = useChange({
    run: (input: { readonly id: string; readonly leadership: Leadership }, once) => api.cluster.setMember.mutate(input, once),
    onSuccess: ({ member }) => onDone(`${name} ${roles[member.leadership].is}.`),
  });
  const former = leadership === 'preferred' ? members.find((one) => one.leadership === 'preferred' && one.id !== id) : undefined;
  const why = leadership === 'never' ? whyNoWitness(members, name) : null;
  return (
    <Dialog
      open
      onClose={onClose}
      title={`Role of ${name}`}
      description="Votes and tolerance stay as they are."
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button
            look="primary"
            disabledReason={refusal ?? why ?? (leadership === before ? 'That is its role already.' : null)}
            busy={change.isPending}
            onClick={() => change.mutate({ id, leadership })}
          >
            Change role
          </Button>
        </>
      }
    >
      <SelectField
        label="Role"
        size="normal"
        options={LEADERSHIPS.map((value) => ({ value, label: roles[value].label }))}
        value={leadership}
        onValue={setLeadership}
      />
      <Consequences lines={why === null ? [`It ${roles[leadership].is}.`, ...(former ? [`${former.name} is not preferred any more.`] : [])] : [why]} />
      {change.failure && <FailureNotice failure={change.failure} what="The role was not changed" />}
    </Dialog>
  );
};

const SPANS = [
  { value: '15m', label: '15 minutes' },
  { value: '1h', label: 'An hour' },
  { value: '4h', label: 'Four hours' },
  { value: '1d', label: 'A day' },
  { value: '7d', label: 'A week' },
] as const;

export const DrainDialog = ({ member, refusal, onClose, onDone }: MemberDialogProps) => {
  const api = useApi();
  const { members } = useFrame().status;
  const { id, name, maintenance } = member;
  const [span, setSpan] = useState<(typeof SPANS)[number]['value']>('1h');
  const [reason, setReason] = useState(maintenance?.reason ?? '');
  const begin = useChange({
    run: (input: { readonly id: string; readonly for: string; readonly reason?: string }, once) => api.cluster.beginMaintenance.mutate(input, once),
    onSuccess: () => onDone(`${name} is under maintenance.`),
  });
  const end = useChange({
    run: (input: { readonly id: string }, once) => api.cluster.endMaintenance.mutate(input, once),
    onSuccess: () => onDone(`The maintenance of ${name} has ended.`),
  });
  const failure = begin.failure ?? end.failure;
  return (
    <Dialog
      open
      onClose={onClose}
      title={maintenance ? `Maintenance of ${name}` : `Drain ${name}?`}
      description="For repairs of its host. The mark ends by itself."
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          {maintenance && (
            <Button disabledReason={refusal} busy={end.isPending} onClick={() => end.mutate({ id })}>
              End it now
            </Button>
          )}
          <Button
            look="primary"
            icon={Wrench}
            disabledReason={refusal}
            busy={begin.isPending}
            onClick={() => begin.mutate({ id, for: span, ...(reason.trim() === '' ? {} : { reason }) })}
          >
            {maintenance ? 'Set anew' : `Drain ${name}`}
          </Button>
        </>
      }
    >
      {maintenance && (
        <p>
          {maintenance.by} put it under maintenance until <TimeText at={maintenance.until} />.
        </p>
      )}
      <SelectField label="From now on for" size="normal" options={SPANS} value={span} onValue={setSpan} />
      <TextField label="Reason" hint="For whoever finds the mark." maxLength={80} value={reason} onValue={setReason} />
      <Consequences lines={describeMaintenance(members, member)} />
      {failure && <FailureNotice failure={failure} what="Nothing was changed" />}
    </Dialog>
  );
};

export const RestartDialog = ({ member: { id, name, isLeader }, refusal, onClose, onDone }: MemberDialogProps) => {
  const api = useApi();
  const { data: safety, error } = useQuery(safetyQuery(api, id));
  const [isForced, setIsForced] = useState(false);
  const restart = useChange({
    run: (input: { readonly id: string; readonly force: boolean }, once) => api.cluster.restartMember.mutate(input, once),
    onSuccess: () => onDone(`${name} restarts.`),
  });
  const obstacle = safety === undefined ? 'Whether that is safe is not known yet.' : safety.isSafe || isForced ? null : 'It is not safe now.';
  return (
    <ConfirmDialog
      title={`Restart ${name}?`}
      name={safety?.isSafe === false ? name : null}
      verb={`Restart ${name}`}
      icon={RotateCw}
      look={safety?.isSafe === false ? 'danger' : 'primary'}
      refusal={refusal ?? obstacle}
      busy={restart.isPending}
      failure={restart.failure}
      what={`${name} was not restarted`}
      onConfirm={() => restart.mutate({ id, force: safety?.isSafe === false && isForced })}
      onClose={onClose}
    >
      {error && <FailureNotice failure={readFailure(error)} what="Whether that is safe could not be found out" />}
      {safety ? <QuorumChange before={safety.before} after={safety.after} /> : !error && <Skeleton className="h-32 w-full" />}
      <Consequences lines={[...(isLeader ? ['It hands leadership over first.'] : []), 'It hands back its jobs, and is away for some seconds.']} />
      {safety?.isSafe === false && (
        <>
          <Notice tone="warning" title="It is not safe now">
            <p>{safety.reasons.join(' ')}</p>
          </Notice>
          <Checkbox checked={isForced} onChange={setIsForced}>
            <span className="font-medium">Restart it all the same</span>
          </Checkbox>
        </>
      )}
    </ConfirmDialog>
  );
};
