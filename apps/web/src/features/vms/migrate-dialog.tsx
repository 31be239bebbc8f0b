import { MigrateVmInputSchema, type Vm } from '@quorate/core/api/vms';
import { type Downtime, isDowntime, isMethodAccepted } from '@quorate/core/vms/downtime';
import { useQuery } from '@tanstack/react-query';
import { ArrowRightLeft } from 'lucide-react';
import { useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { FormText } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { toOptional } from '../../components/form/form-rules';
import { useApiForm } from '../../components/form/use-api-form';
import { MigrationPlan } from '../../components/migration-plan';
import { useApi, useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { useComputeMutation, usePools } from '../../lib/compute-queries';
import { LIVE } from '../../lib/query-options';
import { findResource } from '../../lib/resources';
import { Checkbox } from '../../ui/checkbox';
import { PlacementFields } from './vm-fields';

/** Migrates a VM. The dialog shows the cluster's plan, and requires consent if the plan restarts or pauses the guest. */
export const MigrateDialog = ({ vm, onClose }: { readonly vm: Vm; readonly onClose: () => void }) => {
  const api = useApi();
  const toTarget = ({ node, pool }: { readonly node: string; readonly pool: string }) => ({
    name: vm.metadata.fullName,
    node: toOptional(node),
    pool: toOptional(pool),
  });
  const { form, control, values } = useApiForm({
    schema: MigrateVmInputSchema,
    defaultValues: { node: '', pool: '', mibPerSecond: '' },
    toInput: ({ mibPerSecond, ...target }) => ({
      ...toTarget(target),
      bytesPerSecond: mibPerSecond === '' ? undefined : Math.round(Number(mibPerSecond) * 2 ** 20),
    }),
    fields: { bytesPerSecond: 'mibPerSecond' },
    messages: { mibPerSecond: 'Enter at least 1 MiB/s, or leave the field empty.' },
  });
  const migrate = useComputeMutation({
    run: api.vms.migrate.mutate,
    onSuccess: onClose,
  });
  const { data: plan, error } = useQuery(
    useTRPC().vms.planMigration.queryOptions(toTarget(values), {
      enabled: !migrate.isPending,
      ...LIVE,
      retry: false,
      gcTime: 0,
    }),
  );
  const [accepted, setAccepted] = useState<Downtime>();
  const downtime = plan !== undefined && isDowntime(plan.method) ? plan.method : null;
  const isAccepted = downtime === null || isMethodAccepted(downtime, accepted);
  const consent = downtime === null || !isAccepted ? {} : { node: plan?.to ?? undefined, acceptedDowntime: downtime };
  const currentPool = vm.status.disks[0]?.pool ?? '';
  const staysOnSharedPool =
    findResource(usePools().data?.items, currentPool)?.spec.shared === true && [currentPool, ''].includes(values.pool);
  return (
    <FormDialog
      form={form}
      title={`Migrate ${vm.metadata.fullName} from ${vm.status.node}`}
      verb="Migrate"
      icon={ArrowRightLeft}
      disabledReason={isAccepted ? null : 'Accept the downtime, or choose another target.'}
      mutation={migrate}
      errorTitle="Failed to migrate the VM"
      onSubmit={(input) => migrate.mutate({ ...input, ...consent })}
      onClose={onClose}
    >
      <PlacementFields from={vm.status.node} defaultPoolLabel={`Current pool (${currentPool})`} />
      <FormText
        control={control}
        name="mibPerSecond"
        label="Bandwidth limit (MiB/s)"
        placeholder="Default"
        inputMode="decimal"
      />
      <p className="text-soft">
        {staysOnSharedPool ? 'The disks stay in the shared pool.' : 'The disks will be copied.'}
      </p>
      {error && <FailureNotice failure={toApiFailure(error)} errorTitle="The VM cannot be migrated now" />}
      {plan && !error && <MigrationPlan vms={[plan]} />}
      {downtime !== null && (
        <Checkbox checked={isAccepted} onChange={(checked) => setAccepted(checked ? downtime : undefined)}>
          <span className="font-medium">Accept the downtime</span>
        </Checkbox>
      )}
    </FormDialog>
  );
};
