'use client';

import type { ListVmsOutput } from '@quorate/core/api/vms';
import { useQuery } from '@tanstack/react-query';
import { ChevronLeft, ChevronRight, FileDiff, Import, Monitor, Plus, SearchX } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { BulkBar } from '../../components/bulk/bulk-bar';
import { useSelection } from '../../components/bulk/selection';
import { createLazyDialog } from '../../components/lazy-dialog';
import { ListState } from '../../components/list-state';
import { NoUsableNodeNotice } from '../../components/no-usable-node-notice';
import { usePageContext } from '../../components/page-context';
import { CreateInProject } from '../../components/project-components';
import { useApi, useTRPC } from '../../lib/api-context';
import { useRefreshCompute } from '../../lib/compute-queries';
import { formatBytes, formatCount, formatPlural } from '../../lib/format';
import { navigate } from '../../lib/navigate';
import { useIsMember, useRoles } from '../../lib/project-context';
import { LIVE } from '../../lib/query-options';
import { getFullName } from '../../lib/resources';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { useVmList, VMS_PER_PAGE, type VmList } from './use-vm-list';
import { useVmActions } from './vm-actions';
import { listVmBulkActions } from './vm-bulk-actions';
import { canRunVms } from './vm-fields';
import { hasInvalidSelector, useVmFilter, VmFilters } from './vm-filters';
import { VmTable } from './vm-table';

const lazyImportDialog = createLazyDialog(async () => (await import('./import-wizard')).ImportWizard);

/** The list of the current project's VMs, with filters, pages and bulk actions. */
export const VmsPanel = () => {
  const roles = useRoles();
  const api = useApi();
  const disabledReason = usePageContext().disabledReasonFor('developer');
  const filter = useVmFilter();
  const isFiltered = Object.keys(filter).length > 0;
  const isInvalid = hasInvalidSelector(filter);
  const list = useVmList(filter);
  const { query } = list;
  const page = isInvalid ? undefined : query.data;
  const vms = page?.items ?? [];
  const nodes = useSlowlyPolledNodes();
  const selection = useSelection(vms, ({ metadata }) => metadata.id);
  const actions = useVmActions(vms);
  const refresh = useRefreshCompute();
  const createDisabledReason =
    disabledReason ?? (nodes?.some(canRunVms) === false ? 'No node is ready to run VMs.' : null);
  const renderCreateButton = (label: string, size: 'small' | 'normal') => (
    <Button
      size={size}
      variant="primary"
      icon={Plus}
      disabledReason={createDisabledReason}
      onClick={() => navigate('/vms?new=1')}
    >
      {label}
    </Button>
  );
  const hasVms = (query.data?.used.vms ?? 0) > 0;
  const empty =
    hasVms || isFiltered ? (
      <Empty icon={SearchX} title={list.pageNumber > 1 ? 'No VMs on this page' : 'No VMs match the filters'} />
    ) : (
      <NoVms>{renderCreateButton('Create your first VM', 'normal')}</NoVms>
    );
  return (
    <>
      {nodes && <NoUsableNodeNotice nodes={nodes} />}
      <Panel
        title="VMs"
        note={
          page &&
          hasVms && (
            <>
              {formatCount(page.total)} {isFiltered ? 'found' : 'total'}
              <span className="max-sm:hidden">. {formatUsage(page)}</span>
            </>
          )
        }
        actions={
          <>
            <Button size="small" icon={FileDiff} disabledReason={disabledReason} onClick={() => navigate('/apply')}>
              Apply manifest
            </Button>
            <ImportVmButton disabledReason={createDisabledReason} />
            {renderCreateButton('Create VM', 'small')}
          </>
        }
        flush
      >
        {(hasVms || isFiltered || query.isError) && (
          <VmFilters filter={filter} nodeNames={nodes?.map(getFullName) ?? []} />
        )}
        <BulkBar
          selection={selection}
          noun="VM"
          getName={getFullName}
          actions={listVmBulkActions(api, selection.has, roles)}
          isFiltered={isFiltered && !query.isPlaceholderData}
          disabledReason={disabledReason}
          onSettled={refresh}
        />
        <div className="flex flex-col gap-3 p-4 empty:hidden">{actions.notices}</div>
        {!isInvalid && (
          <ListState query={query} subject="The VMs" isEmpty={vms.length === 0} empty={empty}>
            <VmTable selection={selection} actions={actions} lastBackups={page?.lastBackups} />
          </ListState>
        )}
        {!isInvalid && <Pager list={list} />}
      </Panel>
      {actions.dialog}
    </>
  );
};

/** Returns the nodes, or undefined for a member, who may not read them. */
const useSlowlyPolledNodes = () =>
  useQuery(
    useTRPC().nodes.list.queryOptions(
      {},
      {
        enabled: !useIsMember(),
        ...LIVE,
      },
    ),
  ).data?.items;

const ImportVmButton = ({ disabledReason }: { readonly disabledReason: string | null }) => {
  const [isOpen, setIsOpen] = useState(false);
  const roleReason = usePageContext().disabledReasonFor('operator');
  if (useIsMember()) return null;
  return (
    <>
      <Button size="small" icon={Import} disabledReason={roleReason ?? disabledReason} onClick={() => setIsOpen(true)}>
        Import VM
      </Button>
      {isOpen && (
        <CreateInProject onClose={() => setIsOpen(false)}>
          <lazyImportDialog.Component onClose={() => setIsOpen(false)} />
        </CreateInProject>
      )}
    </>
  );
};

const Pager = ({ list }: { readonly list: VmList }) => {
  const { query, pageNumber, hasNextPage } = list;
  if (pageNumber === 1 && !hasNextPage) return null;
  const pageCount = Math.max(pageNumber, Math.ceil((query.data?.total ?? 0) / VMS_PER_PAGE));
  return (
    <nav aria-label="Pages of VMs" className="flex flex-wrap items-center gap-3 border-t border-line px-4 py-3">
      <Button
        size="small"
        icon={ChevronLeft}
        disabledReason={pageNumber === 1 ? 'This is the first page.' : null}
        onClick={list.showPreviousPage}
      >
        Previous
      </Button>
      <span role="status" className="text-xs text-soft tabular-nums">
        Page {pageNumber} of {pageCount}
      </span>
      <Button
        size="small"
        icon={ChevronRight}
        disabledReason={hasNextPage ? null : 'This is the last page.'}
        onClick={list.showNextPage}
      >
        Next
      </Button>
    </nav>
  );
};

/** Formats the resources that are allocated to all VMs, with the quotas that are set. A quota of 0 means unlimited. */
const formatUsage = ({ used, quota }: ListVmsOutput): string => {
  const formatQuota = (limit: number, format: (value: number) => string): string =>
    limit === 0 ? '' : ` (quota ${format(limit)})`;
  const quotaNote =
    quota.vms > 0 && used.vms >= 0.9 * quota.vms ? `The quota is ${formatPlural(quota.vms, 'VM')}. ` : '';
  const cpuUsage = `${quotaNote}Allocated: ${formatPlural(used.cpus, 'vCPU')}${formatQuota(quota.cpus, String)}`;
  return `${cpuUsage}, ${formatBytes(used.memoryBytes)} memory${formatQuota(quota.memoryBytes, formatBytes)}, ${formatBytes(used.diskBytes)} disk${formatQuota(quota.diskBytes, formatBytes)}`;
};

const NoVms = ({ children }: { readonly children: ReactNode }) => (
  <div className="flex flex-col items-center gap-3 py-10 text-center">
    <Monitor aria-hidden className="size-8 text-faint" />
    <p className="text-base font-semibold">No VMs yet</p>
    <p className="max-w-md text-soft">Create a VM with the default settings, then open its console in your browser.</p>
    {children}
  </div>
);
