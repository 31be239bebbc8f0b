// Shows which VMs have a backup, and which policies and schedules back them up.

import type { VmCoverage } from '@quorate/core/api/vm-backup-policies';
import { BACKUP_GAPS } from '@quorate/core/safety/describe-safety';
import { useInfiniteQuery, useQuery } from '@tanstack/react-query';
import { Archive, X } from 'lucide-react';
import { ClusterLink, LINK_CLASSES, vmPagePath } from '../../../components/compute-components';
import { ListState } from '../../../components/list-state';
import { PageLink } from '../../../components/page-link';
import { StatusMessage } from '../../../components/status-line';
import { RelativeTime } from '../../../components/time-text';
import { useTRPC } from '../../../lib/api-context';
import { pageLink } from '../../../lib/page-link';
import { useProjectOptions } from '../../../lib/project-context';
import { LIVE, PAGINATED } from '../../../lib/query-options';
import { useQueryParams } from '../../../lib/use-query-params';
import { Button } from '../../../ui/button';
import { DataTable } from '../../../ui/data-table';
import { Empty } from '../../../ui/empty';
import { Panel } from '../../../ui/panel';
import { Segmented } from '../../../ui/segmented';
import { StatusLabel } from '../../../ui/status-label';

const FILTERS = [
  { value: '', label: 'All', emptyTitle: 'No VMs found' },
  { value: 'backup', label: 'No backup', emptyTitle: 'Every VM has a backup' },
  { value: 'verified-backup', label: 'Not verified', emptyTitle: 'Every VM has a recent verified backup' },
  { value: 'policy', label: 'No policy', emptyTitle: 'Every VM has a policy or a schedule' },
] as const;

/** Lists the VMs with their latest backup and their policies. The filters are stored in the URL. */
export const BackupCoveragePanel = () => {
  const [params, updateParams] = useQueryParams();
  const filter = FILTERS.find(({ value }) => value === params.get('without')) ?? FILTERS[0];
  const selector = params.get('selector') ?? '';
  const input = { selector, without: filter.value || undefined, limit: 100 };
  const query = useInfiniteQuery(
    useTRPC().vmBackupPolicies.coverage.infiniteQueryOptions(input, {
      ...PAGINATED,
      ...useProjectOptions(),
      ...LIVE,
    }),
  );
  const vms = query.data?.pages.flatMap((page) => page.vms) ?? [];
  const counts = query.data?.pages[0]?.counts;
  const actions = (
    <>
      {selector && (
        <Button
          size="small"
          icon={X}
          aria-label={`Remove the filter ${selector}`}
          onClick={() => updateParams({ selector: null })}
        >
          {selector}
        </Button>
      )}
      <Segmented
        label="Show"
        segments={FILTERS}
        value={filter.value}
        onChange={(without) => updateParams({ without })}
      />
    </>
  );
  const note =
    counts && `${counts.vms} total, ${counts.withoutBackup} without a backup, ${counts.withoutPolicy} without a policy`;
  return (
    <Panel title="Backup coverage" note={note} actions={actions} flush>
      <ListState
        query={query}
        subject="The VMs"
        isEmpty={vms.length === 0}
        empty={<Empty icon={Archive} title={filter.emptyTitle} />}
        loadMoreLabel="Show more VMs"
      >
        <DataTable
          label="VMs"
          rows={vms}
          getRowId={(vm) => vm.name}
          columns={[
            {
              header: 'VM',
              truncate: 'wide',
              cell: (vm) => (
                <PageLink href={vmPagePath(vm.name, 'backups')} className={LINK_CLASSES}>
                  {vm.name}
                </PageLink>
              ),
              sortValue: (vm) => vm.name,
            },
            {
              header: 'Last backup',
              cell: (vm) =>
                vm.lastBackupAt === null ? (
                  <StatusLabel tone="neutral">no backup</StatusLabel>
                ) : (
                  <>
                    <RelativeTime at={vm.lastBackupAt} />{' '}
                    {vm.gap !== null && <StatusLabel tone="neutral">{BACKUP_GAPS[vm.gap]}</StatusLabel>}
                  </>
                ),
              sortValue: (vm) => vm.lastBackupAt ?? '',
            },
            {
              header: 'Policies',
              truncate: 'wide',
              cell: (vm) =>
                isScheduled(vm) ? <PolicyLinks vm={vm} /> : <StatusLabel tone="neutral">no policy</StatusLabel>,
              sortValue: (vm) => isScheduled(vm),
            },
          ]}
          isPartial={query.hasNextPage}
        />
      </ListState>
    </Panel>
  );
};

/** Warns about the VMs that have no backup. Renders nothing if every VM has a backup. */
export const MissingBackupsNotice = () => {
  const { data } = useQuery(
    useTRPC().vmBackupPolicies.coverage.queryOptions(
      { without: 'backup', limit: 5 },
      { ...useProjectOptions(), ...LIVE },
    ),
  );
  if (!data?.vms.length) return null;
  const count = data.counts.withoutBackup;
  return (
    <StatusMessage tone="neutral" title={count === 1 ? '1 VM has no backup' : `${count} VMs have no backup`}>
      <p>
        {data.vms.map(({ name }) => name).join(', ')}
        {count > data.vms.length && ` and ${count - data.vms.length} more`}.{' '}
        <PageLink href={pageLink('/backups', { tab: 'policies', without: 'backup' })} className={LINK_CLASSES}>
          Show VMs without a backup
        </PageLink>
      </p>
    </StatusMessage>
  );
};

/** Names the active policies and schedules of one VM. */
export const VmPolicyNote = ({ name }: { readonly name: string }) => {
  const vm = useQuery(useTRPC().vmBackupPolicies.coverage.queryOptions({ vm: name })).data?.vms[0];
  if (vm === undefined) return null;
  if (isScheduled(vm))
    return (
      <>
        Scheduled by <PolicyLinks vm={vm} />
      </>
    );
  return 'No backups are scheduled';
};

const isScheduled = ({ policies, schedules }: VmCoverage): boolean => policies.length + schedules.length > 0;

const PolicyLinks = ({ vm: { policies, schedules } }: { readonly vm: VmCoverage }) => (
  <span className="inline-flex gap-x-2">
    {policies.map((name) => (
      <PageLink key={name} href={pageLink('/backups', { tab: 'policies' })} className={LINK_CLASSES}>
        {name}
      </PageLink>
    ))}
    {schedules.map((name) => (
      <ClusterLink key={name} href={pageLink('/jobs', { tab: 'schedules', search: name })}>
        schedule {name}
      </ClusterLink>
    ))}
  </span>
);
