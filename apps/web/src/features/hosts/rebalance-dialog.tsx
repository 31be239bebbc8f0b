import { describeBalancing, type PlanRebalanceOutput } from '@quorate/core/api/placement';
import { isDowntime, toDowntime } from '@quorate/core/vms/downtime';
import { useQuery } from '@tanstack/react-query';
import { Scale } from 'lucide-react';
import { useState } from 'react';
import type { BulkAction } from '../../components/bulk/bulk-action';
import { BulkDialog } from '../../components/bulk/bulk-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { MigrationPlan } from '../../components/migration-plan';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { useApi, useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { useRefreshCompute } from '../../lib/compute-queries';
import { pageLink } from '../../lib/page-link';
import { waitForJob } from '../../lib/wait-for-job';
import { Checkbox } from '../../ui/checkbox';
import { DataTable } from '../../ui/data-table';
import { Notice } from '../../ui/notice';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';

type Migration = PlanRebalanceOutput['migrations'][number];

/** Migrates two VMs at a time, like the CLI. A VM counts as migrated when its job has succeeded. */
const createMigrateAction = (api: ReturnType<typeof useApi>): BulkAction<Migration> => ({
  verb: 'Migrate',
  done: 'migrated',
  icon: Scale,
  consequence:
    'The plan first fixes violated placement rules, and then evens out the CPU load and the memory of the hosts.',
  word: null,
  isHarmless: true,
  concurrency: 2,
  run: async ({ name, to, method }, idempotency) => {
    const input = { name, node: to, acceptedDowntime: toDowntime(method) };
    const { jobId } = await api.vms.migrate.mutate(input, idempotency);
    await waitForJob(jobId, (id) => api.jobs.show.query({ id }));
  },
});

/** Shows the plan of a rebalance, and then runs exactly the migrations that the user saw. */
export const RebalanceDialog = ({ onClose }: { readonly onClose: () => void }) => {
  const api = useApi();
  const { disabledReasonFor } = usePageContext();
  const refresh = useRefreshCompute();
  const [includeLocalDisks, setIncludeLocalDisks] = useState(false);
  const [allowDowntime, setAllowDowntime] = useState(false);
  const [startedPlan, setStartedPlan] = useState<PlanRebalanceOutput>();
  const query = useQuery(
    useTRPC().vms.planRebalance.queryOptions(
      { includeLocalDisks, allowDowntime },
      { enabled: startedPlan === undefined, gcTime: 0 },
    ),
  );
  const plan = startedPlan ?? (query.isError ? undefined : query.data);
  const migrations = plan?.migrations ?? [];
  const content = (
    <>
      <Checkbox checked={includeLocalDisks} onChange={setIncludeLocalDisks}>
        Also migrate VMs whose disks must be copied
      </Checkbox>
      <Checkbox checked={allowDowntime} onChange={setAllowDowntime}>
        Also migrate VMs that must be restarted or paused
      </Checkbox>
      {query.isPending && <Skeleton className="h-24 w-full" />}
      {query.error && <FailureNotice failure={toApiFailure(query.error)} errorTitle="Failed to plan the rebalance" />}
      {plan && <RebalancePlan plan={plan} />}
    </>
  );
  return (
    <BulkDialog
      action={createMigrateAction(api)}
      items={migrations}
      noun="VM"
      getKey={({ name }) => name}
      getName={({ name }) => name}
      disabledReason={disabledReasonFor('operator') ?? (migrations.length === 0 ? 'No migration is planned.' : null)}
      preview={{ title: 'Rebalance the cluster?', content }}
      onStart={() => setStartedPlan(plan)}
      onSettled={refresh}
      onClose={onClose}
    />
  );
};

const RebalancePlan = ({ plan }: { readonly plan: PlanRebalanceOutput }) => (
  <>
    {plan.migrations.length === 0 ? (
      <Notice tone="neutral" role="status" title="No migration would improve the placement at the current load." />
    ) : (
      <ul aria-label="Migrations" className="flex flex-col gap-2">
        {plan.migrations.map(({ name, from, to, reason, method, methodReason }) => (
          <li key={name} className="wrap-anywhere">
            <span className="flex flex-wrap items-center gap-x-2">
              <span className="font-medium">{name}</span> from {from} to {to}
              <StatusLabel tone={isDowntime(method) ? 'warning' : 'neutral'}>{method}</StatusLabel>
            </span>
            <span className="block text-xs text-soft">{methodReason ? `${reason}; ${methodReason}` : reason}</span>
          </li>
        ))}
      </ul>
    )}
    {plan.nodes.length > 0 && (
      <DataTable
        label="Allocated memory"
        rows={plan.nodes}
        getRowId={({ node }) => node}
        columns={[
          { header: 'Host', cell: ({ node }) => node },
          { header: 'Memory before', align: 'right', cell: ({ beforePercent }) => `${beforePercent}%` },
          { header: 'Memory after', align: 'right', cell: ({ afterPercent }) => `${afterPercent}%` },
        ]}
      />
    )}
    {plan.skipped.length > 0 && (
      <>
        <h3 className="font-semibold">Left out of the plan</h3>
        <MigrationPlan vms={plan.skipped} />
      </>
    )}
    {plan.unresolved.map(({ name, reason }) => (
      <Notice key={name} tone="warning" title={`VM ${name} violates a rule: ${reason}.`} />
    ))}
    {plan.isTruncated && <p className="text-soft">The plan has reached its limit. Rebalance again afterward.</p>}
    <p className="text-soft">
      {describeBalancing(plan.balancing)}{' '}
      <PageLink href={pageLink('/settings')} className="text-accent underline underline-offset-4">
        Change the mode
      </PageLink>
    </p>
  </>
);
