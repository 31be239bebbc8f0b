// The dialogs that change a replica's role, start or end its maintenance mode, and restart it.

import { StartMaintenanceInputSchema } from '@quorate/core/api/member-operations';
import { describeMaintenance, findWitnessBlocker } from '@quorate/core/cluster/duties';
import { LEADERSHIPS, type Leadership } from '@quorate/core/cluster/member';
import { describeHostedVms } from '@quorate/core/health/safety';
import { useQuery } from '@tanstack/react-query';
import { RotateCw, Wrench } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { Consequences } from '../../components/consequences';
import { FailureNotice } from '../../components/failure-notice';
import { FormSelect, FormText } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { toOptional } from '../../components/form/form-rules';
import { useApiForm } from '../../components/form/use-api-form';
import { usePageContext } from '../../components/page-context';
import { TimeText } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { Notice } from '../../ui/notice';
import { SelectField } from '../../ui/select-field';
import { Skeleton } from '../../ui/skeleton';
import type { MemberDialogProps } from './member-dialog-props';
import { rebootSafetyQuery, restartSafetyQuery } from './member-queries';
import { QuorumChange } from './quorum-change';
import { ReplacementPolicyDialog } from './standby-dialogs';

/** The label of each leadership setting, and a phrase that completes the sentence "The replica …". */
const LEADERSHIP_ROLES = {
  any: { label: 'Voter', description: 'can be elected leader' },
  preferred: {
    label: 'Preferred leader',
    description: 'takes over leadership whenever it has been healthy for 10 seconds',
  },
  never: { label: 'Witness', description: 'votes, but transfers leadership within a second if it is elected' },
} as const satisfies Record<Leadership, { readonly label: string; readonly description: string }>;

/** Changes a voter's leadership setting or a standby's replacement policy. */
export const RoleDialog = (props: MemberDialogProps) =>
  props.member.role === 'standby' ? <ReplacementPolicyDialog {...props} /> : <LeadershipDialog {...props} />;

const LeadershipDialog = ({
  member: { id, name, leadership: currentLeadership },
  disabledReason,
  onClose,
  onDone,
}: MemberDialogProps) => {
  const { members } = usePageContext().status;
  const [leadership, setLeadership] = useState(currentLeadership);
  const currentPreferred =
    leadership === 'preferred'
      ? members.find((candidate) => candidate.leadership === 'preferred' && candidate.id !== id)
      : undefined;
  const witnessBlocker = leadership === 'never' ? findWitnessBlocker(members, name) : null;
  return (
    <ConfirmDialog
      title={`Change the role of ${name}`}
      description="The number of voters and the failure tolerance do not change."
      alert={false}
      verb="Change role"
      variant="primary"
      disabledReason={
        disabledReason ??
        witnessBlocker ??
        (leadership === currentLeadership ? 'The replica already has this role.' : null)
      }
      request={(api) => api.cluster.setMember.mutate}
      input={{ id, leadership }}
      errorTitle="Failed to change the role"
      onDone={({ member }) => onDone(`${name} ${LEADERSHIP_ROLES[member.leadership].description}.`)}
      onClose={onClose}
    >
      <SelectField
        label="Role"
        size="normal"
        options={LEADERSHIPS.map((value) => ({ value, label: LEADERSHIP_ROLES[value].label }))}
        value={leadership}
        onValue={setLeadership}
      />
      <Consequences
        lines={
          witnessBlocker === null
            ? [
                `The replica ${LEADERSHIP_ROLES[leadership].description}.`,
                ...(currentPreferred ? [`${currentPreferred.name} will no longer be the preferred leader.`] : []),
              ]
            : [witnessBlocker]
        }
      />
    </ConfirmDialog>
  );
};

const DURATION_OPTIONS = [
  { value: '15m', label: '15 minutes' },
  { value: '1h', label: '1 hour' },
  { value: '4h', label: '4 hours' },
  { value: '1d', label: '1 day' },
  { value: '7d', label: '1 week' },
] as const;

/** Starts, updates or ends a replica's maintenance mode. */
export const DrainDialog = ({ member, disabledReason, onClose, onDone }: MemberDialogProps) => {
  const api = useApi();
  const { members } = usePageContext().status;
  const { id, name, maintenance } = member;
  const hostedVms = useQuery(rebootSafetyQuery(useTRPC(), id)).data?.vms ?? [];
  const { form, control } = useApiForm({
    schema: StartMaintenanceInputSchema,
    defaultValues: { span: '1h', reason: maintenance?.reason ?? '' },
    toInput: ({ span, reason }) => ({ id, for: span, reason: toOptional(reason) }),
  });
  const startMaintenance = useApiMutation({
    run: api.cluster.beginMaintenance.mutate,
    onSuccess: () => onDone(`${name} is in maintenance mode.`),
  });
  const endMaintenance = useApiMutation({
    run: api.cluster.endMaintenance.mutate,
    onSuccess: () => onDone(`${name} is no longer in maintenance mode.`),
  });
  const failure = startMaintenance.failure ?? endMaintenance.failure;
  return (
    <FormDialog
      form={form}
      title={maintenance ? `${name} is in maintenance mode` : `Drain ${name}?`}
      description="Use maintenance mode while you work on the replica's host. Maintenance mode ends automatically after the selected duration."
      verb={maintenance ? 'Update maintenance' : `Drain ${name}`}
      icon={Wrench}
      extraButtons={
        maintenance && (
          <Button
            disabledReason={disabledReason}
            busy={endMaintenance.isPending}
            onClick={() => endMaintenance.mutate({ id })}
          >
            Uncordon
          </Button>
        )
      }
      rule={null}
      disabledReason={disabledReason}
      mutation={{ isPending: startMaintenance.isPending, failure }}
      errorTitle="Failed to change maintenance mode"
      onSubmit={(input) => startMaintenance.mutate(input)}
      onClose={onClose}
    >
      {maintenance && (
        <p>
          {maintenance.by} put this replica in maintenance mode until <TimeText at={maintenance.until} />.
        </p>
      )}
      <FormSelect control={control} name="span" label="Duration (from now)" options={DURATION_OPTIONS} />
      <FormText
        control={control}
        name="reason"
        label="Reason"
        hint="The reason is shown to other operators."
        maxLength={80}
      />
      <Consequences lines={describeMaintenance(members, member)} />
      {hostedVms.length > 0 && (
        <Notice tone="warning" title="This does not migrate the VMs on the host">
          <p className="wrap-anywhere">{describeHostedVms(name, hostedVms)}</p>
        </Notice>
      )}
    </FormDialog>
  );
};

/**
 * Confirms restarting a replica. If the daemon considers the restart unsafe, the user must force it and type the
 * replica's name.
 */
export const RestartDialog = ({
  member: { id, name, isLeader },
  disabledReason,
  onClose,
  onDone,
}: MemberDialogProps) => {
  const trpc = useTRPC();
  const { data: safety, error } = useQuery(restartSafetyQuery(trpc, id));
  const [isForced, setIsForced] = useState(false);
  const unsafeReason = safety?.isSafe || isForced ? null : 'Restarting this replica is currently unsafe.';
  const blockedReason = safety === undefined ? 'The safety check has not finished yet.' : unsafeReason;
  return (
    <ConfirmDialog
      title={`Restart ${name}?`}
      name={safety?.isSafe === false ? name : null}
      verb={`Restart ${name}`}
      icon={RotateCw}
      variant={safety?.isSafe === false ? 'danger' : 'primary'}
      disabledReason={disabledReason ?? blockedReason}
      request={(api) => api.cluster.restartMember.mutate}
      input={{ id, force: safety?.isSafe === false && isForced }}
      errorTitle={`Failed to restart ${name}`}
      onDone={() => onDone(`${name} is restarting.`)}
      onClose={onClose}
    >
      {error && (
        <FailureNotice failure={toApiFailure(error)} errorTitle="Failed to check whether the restart is safe" />
      )}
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
