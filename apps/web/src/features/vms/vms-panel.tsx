'use client';

import type { ListVmsOutput, Vm } from '@quorate/core/api/vms';
import { keepPreviousData, useInfiniteQuery, useQueryClient } from '@tanstack/react-query';
import { Monitor, Play, Plus, Power, SquareTerminal } from 'lucide-react';
import type { ReactNode } from 'react';
import type { BulkAction } from '../../components/bulk/bulk-action';
import { BulkBar } from '../../components/bulk/bulk-bar';
import { type Selection, SelectionCheckbox, useSelection } from '../../components/bulk/selection';
import { ColumnHeads, VmLink, vmPagePath } from '../../components/compute-components';
import { ReadFailure } from '../../components/failure-notice';
import { formatListCount, ListSearch, NothingFound, searchInput, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import { NoUsableNodeNotice } from '../../components/no-usable-node-notice';
import { usePageContext } from '../../components/page-context';
import { type ApiClient, useApi, useTRPC } from '../../lib/api-context';
import { POLL_BUSY_MS, POLL_MS, useImages, useNodes, useRefreshCompute, vmKey } from '../../lib/compute-queries';
import { formatBytes, formatPlural } from '../../lib/format';
import { navigate } from '../../lib/navigate';
import { PAGINATED } from '../../lib/query-options';
import { useQueryFlag, useQueryParams } from '../../lib/use-query-params';
import { ActionMenu, type MenuAction } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { SelectField } from '../../ui/select-field';
import { ActionsCell, Cell, RowHead, Table } from '../../ui/table';
import { type CreatedVm, CreateVmDialog } from './create-vm-dialog';
import { getBlockedReason } from './describe-vm';
import { useVmActions } from './vm-actions';
import { canRunVms } from './vm-fields';
import { VmStateMark } from './vm-state-mark';

const useVmList = (search: string, node: string) => {
  const trpc = useTRPC();
  return useInfiniteQuery(
    trpc.vms.list.infiniteQueryOptions(
      { ...searchInput(search), ...(node === '' ? {} : { node }) },
      {
        ...PAGINATED,
        placeholderData: keepPreviousData,
        refetchInterval: ({ state }) =>
          state.data?.pages.some(({ vms }) => vms.some(({ task }) => task !== null)) ? 2 * POLL_BUSY_MS : POLL_MS,
      },
    ),
  );
};

const bulkActions = (api: ApiClient): readonly BulkAction<Vm>[] => [
  {
    verb: 'Start',
    done: 'starting',
    icon: Play,
    consequence: 'Each selected VM is started on its node.',
    word: null,
    isHarmless: true,
    appliesTo: (vm) => getBlockedReason(vm, 'start') === null,
    run: ({ name }, idempotency) => api.vms.start.mutate({ name }, idempotency),
  },
  {
    verb: 'Shut down',
    done: 'shutting down',
    icon: Power,
    consequence:
      'Each selected VM receives an ACPI shutdown request. A VM that does not shut down within two minutes keeps running and reports an error.',
    word: null,
    appliesTo: ({ state, task }) => state === 'running' && task === null,
    run: ({ name }, idempotency) => api.vms.stop.mutate({ name }, idempotency),
  },
];

/** The searchable list of all VMs, with bulk actions and the Create VM dialog. */
export const VmsPanel = ({ onCreated }: { readonly onCreated: (handleCreated: CreatedVm) => void }) => {
  const api = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const disabledReason = usePageContext().disabledReasonFor('operator');
  const [searchParams, updateSearchParams] = useQueryParams();
  const search = useSearch();
  const nodeFilter = searchParams.get('node') ?? '';
  const query = useVmList(search, nodeFilter);
  const images = useImages();
  const nodes = useNodes().data?.nodes;
  const vms = query.data?.pages.flatMap((page) => page.vms) ?? [];
  const firstPage = query.data?.pages[0];
  const selection = useSelection(vms, ({ id }) => id);
  const [isCreateOpen, setIsCreateOpen] = useQueryFlag('new');
  const actions = useVmActions(vms);
  const createDisabledReason =
    disabledReason ?? (nodes?.some(canRunVms) === false ? 'No node is ready to run VMs.' : null);
  const renderCreateButton = (label: string, size: 'small' | 'normal') => (
    <Button
      size={size}
      variant="primary"
      icon={Plus}
      disabledReason={createDisabledReason}
      onClick={() => setIsCreateOpen(true)}
    >
      {label}
    </Button>
  );
  const handleCreated = (createdVm: CreatedVm): void => {
    // Discard cached data about an earlier VM that had the same name.
    queryClient.removeQueries({ queryKey: vmKey(trpc, createdVm.name) });
    onCreated(createdVm);
  };
  const nodeOptions = [...new Set([...(nodes ?? []).map(({ name }) => name), nodeFilter, ''])]
    .sort()
    .map((name) => ({ value: name, label: name || 'All' }));
  const isFiltered = search !== '' || nodeFilter !== '';
  const refresh = useRefreshCompute();
  return (
    <>
      {nodes && <NoUsableNodeNotice nodes={nodes} />}
      <Panel
        title="Virtual machines"
        note={
          firstPage &&
          firstPage.used.vms > 0 &&
          `${formatListCount(query.data, { read: vms.length, search: search + nodeFilter })}. ${formatUsage(firstPage)}`
        }
        actions={renderCreateButton('Create VM', 'small')}
        flush
      >
        {(vms.length > 0 || isFiltered) && (
          <ListSearch itemsName="VMs" placeholder="Name, node or IP address">
            <SelectField
              label="Node"
              options={nodeOptions}
              value={nodeFilter}
              onValue={(name) => updateSearchParams({ node: name })}
            />
          </ListSearch>
        )}
        <BulkBar
          selection={selection}
          noun="VM"
          getName={({ name }) => name}
          actions={bulkActions(api)}
          isFiltered={isFiltered}
          disabledReason={disabledReason}
          onSettled={refresh}
        />
        <div className="p-4 empty:hidden">
          {actions.failure}
          {isCreateOpen && <ReadFailure error={images.error} subject="The images" />}
        </div>
        <ListState
          query={query}
          subject="The VMs"
          isEmpty={vms.length === 0}
          loadMoreLabel="Show more VMs"
          empty={
            isFiltered ? (
              <NothingFound search={search || nodeFilter} />
            ) : (
              <NoVms>{renderCreateButton('Create your first VM', 'normal')}</NoVms>
            )
          }
        >
          <Table
            label="VMs"
            head={<ColumnHeads names={['Name', 'State', 'Node', 'Resources', 'IP address']} actions />}
          >
            {vms.map((vm) => (
              <VmRow key={vm.id} vm={vm} selection={selection} actions={actions.getActions(vm)} />
            ))}
          </Table>
        </ListState>
      </Panel>
      {isCreateOpen && images.data && images.isFetchedAfterMount && query.isFetchedAfterMount && (
        <CreateVmDialog
          images={images.data.images}
          existingNames={vms.map(({ name }) => name)}
          onCreated={handleCreated}
          onClose={() => setIsCreateOpen(false)}
        />
      )}
      {actions.dialog}
    </>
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

type VmRowProps = { readonly vm: Vm; readonly selection: Selection<Vm>; readonly actions: readonly MenuAction[] };

const VmRow = ({ vm, selection, actions }: VmRowProps) => {
  const openConsole: MenuAction = {
    label: 'Open console',
    icon: SquareTerminal,
    onSelect: () => navigate(vmPagePath(vm.name, vm.iso ? 'screen' : 'console')),
  };
  return (
    <tr className={selection.has(vm) ? 'bg-raised' : ''}>
      <RowHead>
        <span className="flex items-center gap-4 whitespace-nowrap">
          <SelectionCheckbox selection={selection} item={vm} name={vm.name} />
          <VmLink name={vm.name} />
        </span>
      </RowHead>
      <Cell>
        <VmStateMark vm={vm} />
      </Cell>
      <Cell>
        <span className="whitespace-nowrap">{vm.node}</span>
        {vm.ha && <span className="block text-xs text-soft">HA enabled</span>}
      </Cell>
      <Cell>
        <span className="whitespace-nowrap">
          {formatPlural(vm.cpus, 'vCPU')}, {formatBytes(vm.memoryBytes)}
        </span>
        <span className="block text-xs text-soft">
          {vm.disks.map(({ sizeBytes, pool }) => `${formatBytes(sizeBytes)} disk on ${pool}`).join(', ')}
        </span>
      </Cell>
      <Cell>
        {vm.nics.map(({ mac, address, network }) => (
          <span key={mac} className="block whitespace-nowrap">
            {address && <span className="font-mono text-xs">{address} </span>}
            <span className="text-xs text-soft">on {network}</span>
          </span>
        ))}
      </Cell>
      <ActionsCell>
        <ActionMenu name={vm.name} actions={[openConsole, ...actions]} />
      </ActionsCell>
    </tr>
  );
};
