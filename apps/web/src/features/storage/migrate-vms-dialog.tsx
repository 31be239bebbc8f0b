'use client';

// Migrates existing VMs to the replicated pool. The user selects VMs, and then confirms the plan of each VM.

import type { MoveVmsInput } from '@quorate/core/api/tasks';
import type { Vm } from '@quorate/core/api/vms';
import { isDowntime, type PlannedMigration, toDowntime } from '@quorate/core/vms/downtime';
import { useQuery } from '@tanstack/react-query';
import { ArrowRightLeft } from 'lucide-react';
import { useState } from 'react';
import { ActionDialog } from '../../components/action-dialog';
import { runBulk } from '../../components/bulk/run-bulk';
import { useSelection } from '../../components/bulk/selection';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { ReadFailure } from '../../components/failure-notice';
import { MigrationPlan } from '../../components/migration-plan';
import { type ApiClient, useApi, useTRPC } from '../../lib/api-context';
import { formatBytes, formatPlural } from '../../lib/format';
import { derivedQueryKey } from '../../lib/query-options';
import { Checkbox } from '../../ui/checkbox';
import { Notice } from '../../ui/notice';
import { ProgressBar } from '../../ui/progress-bar';

type DialogProps = { readonly pool: string; readonly onClose: () => void };
type Rejection = { readonly name: string; readonly reason: string };

/** The number of VMs in one request, and the most that the dialog lists. */
const MAX_VMS = 200;
/** The user confirms what is shown, so the data must not change while the dialog is open. */
const LOAD_ONCE = { staleTime: Number.POSITIVE_INFINITY, gcTime: 0 };

const getName = (vm: Vm): string => vm.metadata.fullName;
const listOtherDisks = ({ status }: Vm, pool: string) =>
  [...status.disks, ...(status.unusedDisks ?? [])].filter((disk) => disk.pool !== pool);

/** Lists the VMs of all projects that have a disk in another pool. */
const listCandidates = async (api: ApiClient, pool: string, signal: AbortSignal): Promise<Vm[]> => {
  const vms: Vm[] = [];
  let cursor: string | undefined;
  do {
    const page = await api.vms.list.query({ limit: MAX_VMS, cursor }, { signal });
    vms.push(...page.items.filter((vm) => listOtherDisks(vm, pool).length > 0));
    cursor = page.nextCursor ?? undefined;
  } while (cursor !== undefined && vms.length < MAX_VMS);
  return vms.slice(0, MAX_VMS);
};

export const MigrateVmsDialog = ({ pool, onClose }: DialogProps) => {
  const api = useApi();
  const { data: vms, error } = useQuery({
    queryKey: derivedQueryKey(useTRPC().storage.pathKey(), { vmsOutside: pool }),
    queryFn: ({ signal }) => listCandidates(api, pool, signal),
    ...LOAD_ONCE,
  });
  const { items, selected, has, set } = useSelection(vms ?? [], getName);
  const [isPlanning, setIsPlanning] = useState(false);
  if (isPlanning) return <PlanStep pool={pool} vms={selected} onBack={() => setIsPlanning(false)} onClose={onClose} />;
  return (
    <ActionDialog
      title={`Migrate VMs to storage pool ${pool}`}
      description="Select the VMs. The next step shows whether each VM keeps running."
      verb="Show plan"
      variant="primary"
      rule="admin"
      disabledReason={selected.length === 0 ? 'Select the VMs.' : null}
      action={() => setIsPlanning(true)}
      onClose={onClose}
    >
      <ReadFailure error={error} subject="The VMs" />
      {vms === undefined && !error && <ProgressBar label="Listing the VMs" percent={null} />}
      {vms?.length === 0 && <p className="text-soft">No VM has a disk in another storage pool.</p>}
      {items.length > 0 && (
        <div className="flex flex-col gap-2 wrap-anywhere">
          <Checkbox checked={selected.length === items.length} onChange={(isChecked) => set(items, isChecked)}>
            <span className="font-medium">Select all {items.length} listed</span>
          </Checkbox>
          {items.map((vm) => {
            const disks = listOtherDisks(vm, pool);
            const pools = [...new Set(disks.map((disk) => disk.pool))].join(', ');
            const size = formatBytes(disks.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0));
            return (
              <Checkbox key={getName(vm)} checked={has(vm)} onChange={(isChecked) => set([vm], isChecked)}>
                {getName(vm)} <span className="text-soft">{`(${size} in ${pools})`}</span>
              </Checkbox>
            );
          })}
        </div>
      )}
      {items.length === MAX_VMS && <p className="text-soft">Only the first {MAX_VMS} VMs are listed.</p>}
    </ActionDialog>
  );
};

type PlanProps = DialogProps & { readonly vms: readonly Vm[]; readonly onBack: () => void };

const usePlans = (pool: string, names: readonly string[]) => {
  const api = useApi();
  return useQuery({
    queryKey: derivedQueryKey(useTRPC().storage.pathKey(), { pool, names }),
    queryFn: async ({ signal }) => {
      const planByName = new Map<string, PlannedMigration>();
      const rejections: Rejection[] = [];
      await runBulk(names, {
        run: async (name) => planByName.set(name, await api.vms.planMigration.query({ name, pool }, { signal })),
        onEach: (name, failure) => failure && rejections.push({ name, reason: failure.message }),
        signal,
      });
      return { plans: names.flatMap((name) => planByName.get(name) ?? []), rejections };
    },
    ...LOAD_ONCE,
  }).data;
};

const PlanStep = ({ pool, vms, onBack, onClose }: PlanProps) => {
  const result = usePlans(pool, vms.map(getName));
  const title = `Migrate VMs to storage pool ${pool}?`;
  if (result === undefined || result.plans.length === 0)
    return (
      <ActionDialog title={title} verb="Go back" variant="primary" action={onBack} onClose={onClose}>
        {result ? <Rejections {...result} /> : <ProgressBar label="Planning the migrations" percent={null} />}
      </ActionDialog>
    );
  const withoutHa = result.plans.flatMap(({ name }) =>
    vms.some((vm) => getName(vm) === name && !vm.spec.ha) ? name : [],
  );
  const content = (
    <>
      <MigrationPlan vms={result.plans.map((plan) => ({ ...plan, to: null }))} />
      {withoutHa.length > 0 && (
        <p className="wrap-anywhere text-soft">
          {`HA stays off for ${withoutHa.join(', ')}. After the migration, select "Change high availability…" in a VM's menu.`}
        </p>
      )}
      <Rejections {...result} />
    </>
  );
  const accepted = result.plans.map(({ name, method }) => ({ name, acceptedDowntime: toDowntime(method) }));
  return (
    <ConfirmDialog
      title={title}
      {...(result.plans.some(({ method }) => isDowntime(method)) && { name: 'accept downtime' })}
      verb={`Migrate ${formatPlural(accepted.length, 'VM')}`}
      cancelLabel="Back"
      icon={ArrowRightLeft}
      variant="primary"
      rule="admin"
      request={(api) => api.tasks.start.mutate}
      input={{ kind: 'storage.move-vms', input: { pool, vms: accepted } satisfies MoveVmsInput }}
      refresh="compute"
      errorTitle="Failed to start the migrations"
      onDone={onClose}
      onClose={onBack}
    >
      <p>
        The disks are copied in the background, one VM at a time, and a running VM usually changes its host. The HA
        setting does not change.
      </p>
      {content}
    </ConfirmDialog>
  );
};

const Rejections = ({ rejections }: { readonly rejections: readonly Rejection[] }) =>
  rejections.length > 0 && (
    <Notice tone="warning" title={`${formatPlural(rejections.length, 'VM')} cannot be migrated now`}>
      {rejections.map(({ name, reason }) => (
        <p key={name} className="wrap-anywhere">{`${name}: ${reason}`}</p>
      ))}
    </Notice>
  );
