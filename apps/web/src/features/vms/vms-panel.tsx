import type { ListVmsOutput } from '@quorate/core/api/vms';
import { acceptsNewVms } from '@quorate/core/nodes/node';
import { ChevronLeft, ChevronRight, FileDiff, Import, Monitor, Plus, SearchX } from 'lucide-react';
import { useState } from 'react';
import { useSelection } from '../../components/bulk/selection';
import { createLazyDialog } from '../../components/lazy-dialog';
import { ListState } from '../../components/list-state';
import { NoUsableNodeNotice } from '../../components/no-usable-node-notice';
import { usePageContext } from '../../components/page-context';
import { CreateInProject } from '../../components/project-components';
import { useNodes } from '../../lib/compute-queries';
import { formatBytes, formatPlural } from '../../lib/format';
import { navigate } from '../../lib/navigate';
import { pageLink } from '../../lib/page-link';
import { useIsMember } from '../../lib/project-context';
import { getFullName } from '../../lib/resources';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { useVmList, VMS_PER_PAGE, type VmList } from './use-vm-list';
import { useVmActions } from './vm-actions';
import { VmBulkActions } from './vm-bulk-actions';
import { NO_HOST_REASON } from './vm-fields';
import { hasInvalidSelector, useVmFilter, VmFilters } from './vm-filters';
import { VmTable } from './vm-table';

const lazyImportDialog = createLazyDialog(async () => (await import('./import-wizard')).ImportWizard);

/** The list of the current project's VMs, with filters, pages and bulk actions. */
export const VmsPanel = () => {
  const filter = useVmFilter();
  const isFiltered = Object.keys(filter).length > 0;
  const isInvalid = hasInvalidSelector(filter);
  const list = useVmList(filter);
  const { query } = list;
  const page = isInvalid ? undefined : query.data;
  const vms = page?.items ?? [];
  const nodes = useNodes().data?.items;
  const selection = useSelection(vms, ({ metadata }) => metadata.id);
  const actions = useVmActions(vms);
  // The placeholder can be the empty result of a filter that was just cleared.
  const hasNoVms = !isFiltered && !query.isPlaceholderData && page?.total === 0;
  const empty = hasNoVms ? (
    <Empty icon={Monitor} title="No VMs yet">
      <CreateButton>Create your first VM</CreateButton>
    </Empty>
  ) : (
    <Empty icon={SearchX} title={list.pageNumber > 1 ? 'No VMs on this page' : 'No VMs match the filters'} />
  );
  return (
    <>
      {nodes && <NoUsableNodeNotice nodes={nodes} />}
      {actions.notices}
      <Panel title="VMs" flush>
        <div className={hasNoVms ? 'contents' : 'flex flex-wrap items-center gap-2 border-b border-line px-4 py-1.5'}>
          {!hasNoVms && <VmFilters filter={filter} nodeNames={nodes?.map(getFullName) ?? []} />}
          {page && !hasNoVms && selection.selected.length === 0 && (
            <p className="text-xs text-faint max-sm:hidden">{formatTotals(page, isFiltered)}</p>
          )}
          <VmBulkActions selection={selection} />
        </div>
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

const useCreateDisabledReason = (): string | null => {
  const hasNoHost = useNodes().data?.items.some(acceptsNewVms) === false;
  return usePageContext().disabledReasonFor('developer') ?? (hasNoHost ? NO_HOST_REASON : null);
};

const CreateButton = ({ children }: { readonly children: string }) => (
  <Button
    variant="primary"
    icon={Plus}
    disabledReason={useCreateDisabledReason()}
    onClick={() => navigate(pageLink('/vms', { new: true }))}
  >
    {children}
  </Button>
);

/** The buttons that add VMs, for the title row of a page. */
export const AddVmButtons = () => {
  const { disabledReasonFor } = usePageContext();
  const createReason = useCreateDisabledReason();
  const isMember = useIsMember();
  const [isImporting, setIsImporting] = useState(false);
  return (
    <>
      <Button
        icon={FileDiff}
        disabledReason={disabledReasonFor('developer')}
        onClick={() => navigate(pageLink('/apply'))}
      >
        Apply manifest
      </Button>
      {!isMember && (
        <Button
          icon={Import}
          disabledReason={disabledReasonFor('operator') ?? createReason}
          onClick={() => setIsImporting(true)}
        >
          Import VM
        </Button>
      )}
      <CreateButton>Create VM</CreateButton>
      {isImporting && (
        <CreateInProject onClose={() => setIsImporting(false)}>
          <lazyImportDialog.Component onClose={() => setIsImporting(false)} />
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

/** Formats what is allocated to the matching VMs. Without a filter, it adds the cluster's quotas, where 0 means none. */
const formatTotals = ({ used, quota }: ListVmsOutput, isFiltered: boolean): string => {
  const formatQuota = (limit: number, format: (value: number) => string = String): string =>
    limit === 0 || isFiltered ? '' : ` (quota ${format(limit)})`;
  const formatDiskQuota = (limit: number): string =>
    `${formatBytes(limit)}, of which disks and snapshots take ${formatBytes(used.diskBytes)}`;
  return [
    formatPlural(used.vms, 'VM') + (used.vms >= 0.9 * quota.vms ? formatQuota(quota.vms) : ''),
    formatPlural(used.cpus, 'vCPU') + formatQuota(quota.cpus),
    `${formatBytes(used.memoryBytes)} memory${formatQuota(quota.memoryBytes, formatBytes)}`,
    `${formatBytes(used.allocatedDiskBytes ?? used.diskBytes)} allocated to disks${formatQuota(quota.diskBytes, formatDiskQuota)}`,
  ].join(' · ');
};
