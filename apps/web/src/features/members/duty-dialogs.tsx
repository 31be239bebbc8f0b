'use client';

/** The dialogs about what a voter is to do: lead or not, rest, restart. */
import { BeginMaintenanceInputSchema } from '@quorate/core/api/duties';
import { describeMaintenance, whyNoWitness } from '@quorate/core/cluster/duties';
import { LEADERSHIPS, type Leadership } from '@quorate/core/cluster/member';
import { useQuery } from '@tanstack/react-query';
import { RotateCw, Wrench } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { FormSelect, FormText } from '../../components/form/fields';
import { toOptional } from '../../components/form/form-rules';
import { useApiForm } from '../../components/form/use-api-form';
import { useFrame } from '../../components/frame';
import { TimeText } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { Dialog } from '../../ui/dialog';
import { Notice } from '../../ui/notice';
import { SelectField } from '../../ui/select-field';
import { Skeleton } from '../../ui/skeleton';
import type { MemberDialogProps } from './member-dialog-props';
import { safetyQuery } from './member-queries';
import { Consequences, QuorumChange } from './quorum-change';
import { ReplacingDialog } from './standby-dialogs';

const roles = {
  any: { label: 'Voter', is: 'can be elected leader' },
  preferred: { label: 'Preferred leader', is: 'takes over leadership whenever it has been healthy for 10 seconds' },
  never: { label: 'Witness', is: 'votes, but transfers leadership within a second if it is elected' },
} as const satisfies Record<Leadership, { readonly label: string; readonly is: string }>;

export const RoleDialog = (props: MemberDialogProps) =>
  props.member.role === 'standby' ? <ReplacingDialog {...props} /> : <LeadingDialog {...props} />;

const LeadingDialog = ({ member: { id, name, leadership: before }, refusal, onClose, onDone }: MemberDialogProps) => {
  const api = useApi();
  const { members } = useFrame().status;
  const [leadership, setLeadership] = useState(before);
  const change = useChange({
    run: (input: { readonly id: string; readonly leadership: Leadership }, once) =>
      api.cluster.setMember.mutate(input, once),
    onSuccess: ({ member }) => onDone(`${name} ${roles[member.leadership].is}.`),
  });
  const former =
    leadership === 'preferred' ? members.find((one) => one.leadership === 'preferred' && one.id !== id) : undefined;
  const why = leadership === 'never' ? whyNoWitness(members, name) : null;
  return (
    <Dialog
      open
      onClose={onClose}
      title={`Change the role of ${name}`}
      description="The number of voters and the failure tolerance do not change."
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button
            look="primary"
            disabledReason={refusal ?? why ?? (leadership === before ? 'The replica already has this role.' : null)}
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
      <Consequences
        lines={
          why === null
            ? [
                `The replica ${roles[leadership].is}.`,
                ...(former ? [`${former.name} will no longer be the preferred leader.`] : []),
              ]
            : [why]
        }
      />
      {change.failure && <FailureNotice failure={change.failure} what="Failed to change the role" />}
    </Dialog>
  );
};

const SPANS = [
  { value: '15m', label: '15 minutes' },
  { value: '1h', label: '1 hour' },
  { value: '4h', label: '4 hours' },
  { value: '1d', label: '1 day' },
  { value: '7d', label: '1 week' },
] as const;

export const DrainDialog = ({ member, refusal, onClose, onDone }: MemberDialogProps) => {
  const api = useApi();
  const { members } = useFrame().status;
  const { id, name, maintenance } = member;
  const { form, control } = useApiForm({
    schema: BeginMaintenanceInputSchema,
    defaultValues: { span: '1h', reason: maintenance?.reason ?? '' },
    toInput: ({ span, reason }) => ({ id, for: span, reason: toOptional(reason) }),
  });
  const begin = useChange({
    run: (input: { readonly id: string; readonly for: string; readonly reason?: string }, once) =>
      api.cluster.beginMaintenance.mutate(input, once),
    onSuccess: () => onDone(`${name} is in maintenance mode.`),
  });
  const end = useChange({
    run: (input: { readonly id: string }, once) => api.cluster.endMaintenance.mutate(input, once),
    onSuccess: () => onDone(`${name} is no longer in maintenance mode.`),
  });
  const failure = begin.failure ?? end.failure;
  return (
    <Dialog
      open
      onClose={onClose}
      title={maintenance ? `${name} is in maintenance mode` : `Drain ${name}?`}
      description="Use maintenance mode while you work on the replica's host. Maintenance mode ends automatically after the selected duration."
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          {maintenance && (
            <Button disabledReason={refusal} busy={end.isPending} onClick={() => end.mutate({ id })}>
              Uncordon
            </Button>
          )}
          <Button
            look="primary"
            icon={Wrench}
            disabledReason={refusal}
            busy={begin.isPending}
            onClick={form.handleSubmit((input) => begin.mutate(input))}
          >
            {maintenance ? 'Update maintenance' : `Drain ${name}`}
          </Button>
        </>
      }
    >
      {maintenance && (
        <p>
          {maintenance.by} put this replica in maintenance mode until <TimeText at={maintenance.until} />.
        </p>
      )}
      <FormSelect control={control} name="span" label="Duration (from now)" options={SPANS} />
      <FormText
        control={control}
        name="reason"
        label="Reason"
        hint="The reason is shown to other operators."
        maxLength={80}
      />
      <Consequences lines={describeMaintenance(members, member)} />
      {failure && <FailureNotice failure={failure} what="Failed to change maintenance mode" />}
    </Dialog>
  );
};

export const RestartDialog = ({ member: { id, name, isLeader }, refusal, onClose, onDone }: MemberDialogProps) => {
  const api = useApi();
  const trpc = useTRPC();
  const { data: safety, error } = useQuery(safetyQuery(trpc, id));
  const [isForced, setIsForced] = useState(false);
  const restart = useChange({
    run: (input: { readonly id: string; readonly force: boolean }, once) =>
      api.cluster.restartMember.mutate(input, once),
    onSuccess: () => onDone(`${name} is restarting.`),
  });
  const obstacle =
    safety === undefined
      ? 'The safety check has not finished yet.'
      : safety.isSafe || isForced
        ? null
        : 'Restarting this replica is currently unsafe.';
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
      what={`Failed to restart ${name}`}
      onConfirm={() => restart.mutate({ id, force: safety?.isSafe === false && isForced })}
      onClose={onClose}
    >
      {error && <FailureNotice failure={readFailure(error)} what="Failed to check whether the restart is safe" />}
      {safety ? (
        <QuorumChange before={safety.before} after={safety.after} />
      ) : (
        !error && <Skeleton className="h-32 w-full" />
      )}
      <Consequences
        lines={[
          ...(isLeader ? ['The replica transfers leadership before it restarts.'] : []),
          'The replica returns its running jobs to the queue and is unavailable for a few seconds.',
        ]}
      />
      {safety?.isSafe === false && (
        <>
          <Notice tone="warning" title="Restarting this replica is currently unsafe">
            <p>{safety.reasons.join(' ')}</p>
          </Notice>
          <Checkbox checked={isForced} onChange={setIsForced}>
            <span className="font-medium">Restart anyway</span>
          </Checkbox>
        </>
      )}
    </ConfirmDialog>
  );
};
