import type { RecoveryPlanOutput, RecoveryStatus } from '@quorate/core/api/recovery';
import { ApplyRecoveryInputSchema } from '@quorate/core/api/recovery';
import { describeDisarmedHostRisk, describeOldQuorumRisk } from '@quorate/core/cluster-restore/recovery/generation';
import { LifeBuoy } from 'lucide-react';
import { FailureNotice } from '../../components/failure-notice';
import { FormCheckbox, FormText } from '../../components/form/fields';
import { Form } from '../../components/form/form';
import { useApiForm } from '../../components/form/use-api-form';
import type { CurrentUser } from '../../components/page-context';
import { Button } from '../../ui/button';
import { getRecoveryDisabledReason } from './describe-recovery';
import { useApplyRecovery } from './recovery-queries';

type RecoveryConfirmProps = {
  readonly status: RecoveryStatus;
  readonly plan: RecoveryPlanOutput;
  readonly currentUser: CurrentUser;
};

/**
 * The confirmation step of the quorum recovery wizard. It lists the consequences, asks for the confirmation text and
 * starts the recovery.
 */
export const RecoveryConfirm = ({ status, plan, currentUser }: RecoveryConfirmProps) => {
  const { form, control, values } = useApiForm({
    schema: ApplyRecoveryInputSchema,
    defaultValues: { confirm: '', acceptLoss: false },
    toInput: ({ confirm, acceptLoss }) => ({ confirm: confirm.trim(), acceptLoss }),
  });
  const mutation = useApplyRecovery();
  const roleError =
    currentUser.role === 'admin' ? null : `This action requires the admin role. Your role is ${currentUser.role}.`;
  const disabledReason =
    roleError ?? getRecoveryDisabledReason(status, { plan, acceptLoss: values.acceptLoss, typed: values.confirm });
  const canAccept = plan.blockers.length > 0 && plan.blockers.every(({ verdict }) => verdict === 'warn');
  return (
    <Form
      form={form}
      className="flex flex-col gap-4"
      isBlocked={disabledReason !== null || mutation.isPending}
      onSubmit={(input) => mutation.mutate(input)}
    >
      <ul aria-label="Consequences" className="flex max-w-prose list-disc flex-col gap-1 pl-5">
        <li>
          {plan.memberName} keeps all of its data and becomes the only voter. The cluster cannot tolerate a failure
          until you add hosts.
        </li>
        <li>
          If the other hosts come back online and reach {plan.memberName}, they stop automatically and must rejoin the
          cluster.
        </li>
        <li>{describeOldQuorumRisk(plan.memberName)}</li>
        <li>{describeDisarmedHostRisk(plan.memberName)}</li>
        <li>
          The recovery runs on a copy of the data and verifies that the copy starts. The original data is kept, but the
          recovery cannot be undone.
        </li>
        <li>The dashboard is unavailable while {plan.memberName} restarts. It then reconnects automatically.</li>
      </ul>
      {canAccept && (
        <FormCheckbox control={control} name="acceptLoss">
          <span className="font-medium">Proceed and accept the data loss</span>
          <span className="block text-soft">
            Another recovery method would lose less data. Select this option only if that method is permanently
            unavailable.
          </span>
        </FormCheckbox>
      )}
      <div className="max-w-sm">
        <FormText
          control={control}
          name="confirm"
          label={
            <>
              Type{' '}
              <code className="rounded-sm bg-raised px-1 font-mono text-xs wrap-anywhere">{plan.confirmation}</code> to
              confirm
            </>
          }
          mono
          autoComplete="off"
          spellCheck={false}
        />
      </div>
      {mutation.failure && (
        <FailureNotice
          failure={mutation.failure}
          errorTitle={`Failed to recover the cluster from ${plan.memberName}`}
        />
      )}
      <div>
        <Button
          type="submit"
          variant="danger"
          icon={LifeBuoy}
          disabledReason={disabledReason}
          busy={mutation.isPending}
        >
          Recover from {plan.memberName}
        </Button>
      </div>
    </Form>
  );
};
