'use client';

import type { ListVmsOutput, Vm } from '@quorate/core/api/vms';
import { listNicAddresses } from '@quorate/core/vms/guest-addresses';
import { SquareTerminal } from 'lucide-react';
import { memo } from 'react';
import { type Selection, SelectionCheckbox } from '../../components/bulk/selection';
import { VmLink, vmPagePath } from '../../components/compute-components';
import { HostLink } from '../../components/host-link';
import { OsLogo } from '../../components/os-logo';
import { RelativeTime } from '../../components/time-text';
import { formatBytes } from '../../lib/format';
import { navigate } from '../../lib/navigate';
import { NARROW_SCREEN, useMediaQuery } from '../../lib/use-media-query';
import { ActionMenu, type MenuAction } from '../../ui/action-menu';
import { type Column, DataTable } from '../../ui/data-table';
import { StatusLabel } from '../../ui/status-label';
import type { VmActions } from './vm-actions';
import { useVmSort } from './vm-filters';
import { VmLabels } from './vm-labels';
import { VmStateMark } from './vm-state-mark';
import { CpuValue, MemoryValue, Uptime } from './vm-values';

const MAX_LABELS_PER_ROW = 2;
/** On a narrower screen, the labels would push the menus out of view. */
const WIDE_SCREEN = '(width >= 90rem)';
/** The replica sorts the list, so the table needs no values. */
const SORTABLE = { sortValue: () => null };
const LARGEST_FIRST = { ...SORTABLE, isDescendingFirst: true };

type LastBackups = ListVmsOutput['lastBackups'];
type VmTableProps = {
  readonly selection: Selection<Vm>;
  readonly actions: VmActions;
  readonly lastBackups: LastBackups;
};

/** The table with one page of VMs, which are the items of `selection`. On a phone, it is a list of two-line rows. */
export const VmTable = ({ selection, actions, lastBackups }: VmTableProps) => {
  const serverSort = useVmSort();
  const isWide = useMediaQuery(WIDE_SCREEN);
  const renderCheckbox = (vm: Vm) => <SelectionCheckbox selection={selection} item={vm} name={vm.metadata.fullName} />;
  const renderMenu = (vm: Vm) => (
    <ActionMenu name={vm.metadata.fullName} actions={[createConsoleAction(vm), ...actions.getActions(vm)]} />
  );
  if (useMediaQuery(NARROW_SCREEN))
    return (
      <ul aria-label="VMs" className="divide-y divide-line">
        {selection.items.map((vm) => (
          <li key={vm.metadata.id} className="flex items-center gap-3 px-4 py-2">
            {renderCheckbox(vm)}
            <TwoLineRow vm={vm} hasNoBackup={lastBackups?.[vm.metadata.fullName] === null} />
            {renderMenu(vm)}
          </li>
        ))}
      </ul>
    );
  return (
    <DataTable
      label="VMs"
      rows={selection.items}
      getRowId={({ metadata }) => metadata.id}
      columns={listColumns(lastBackups, isWide)}
      columnChoiceId="vms"
      serverSort={serverSort}
      checkbox={renderCheckbox}
      actions={renderMenu}
      rowProps={(vm) => ({ className: selection.has(vm) ? 'bg-raised' : '' })}
    />
  );
};

const createConsoleAction = ({ metadata, spec }: Vm): MenuAction => ({
  label: 'Open console',
  icon: SquareTerminal,
  onSelect: () => navigate(vmPagePath(metadata.fullName, spec.iso ? 'screen' : 'console')),
});

/** The query cache keeps the objects of unchanged VMs, so an update renders these cells only for the changed VMs. */
const StateCell = memo(VmStateMark);
const NameCell = memo(({ vm: { metadata, spec } }: { readonly vm: Vm }) => (
  <span className="flex items-center gap-2 sm:whitespace-nowrap">
    <OsLogo image={spec.disks[0]?.image ?? spec.iso} className="size-4 shrink-0" />
    <VmLink name={metadata.fullName} />
  </span>
));

const listAddresses = ({ status }: Vm): string[] =>
  status.nics.map((nic) => listNicAddresses(nic)[0] ?? 'External DHCP');

const renderLastBackup = (at: string | null | undefined) => {
  if (at === undefined) return <span className="text-faint">unknown</span>;
  return at === null ? <StatusLabel tone="neutral">none</StatusLabel> : <RelativeTime at={at} />;
};

/** The ID of a sortable column is a value of the API's `sort` parameter. */
const listColumns = (lastBackups: LastBackups, isWide: boolean): readonly Column<Vm>[] => [
  { id: 'name', header: 'Name', ...SORTABLE, cell: (vm) => <NameCell vm={vm} /> },
  { id: 'state', header: 'State', ...SORTABLE, cell: (vm) => <StateCell vm={vm} /> },
  {
    id: 'node',
    header: 'Host',
    ...SORTABLE,
    cell: ({ status }) => (
      <span className="whitespace-nowrap">
        <HostLink name={status.node} />
      </span>
    ),
  },
  { id: 'cpuUsage', header: 'CPU', ...LARGEST_FIRST, align: 'right', cell: (vm) => <CpuValue vm={vm} unit="vCPU" /> },
  { id: 'memory', header: 'Memory', ...LARGEST_FIRST, align: 'right', cell: (vm) => <MemoryValue vm={vm} /> },
  {
    id: 'disk',
    header: 'Disks',
    ...LARGEST_FIRST,
    align: 'right',
    isHiddenByDefault: true,
    cell: ({ status }) =>
      status.disks.map(({ volume, sizeBytes, pool }) => (
        <span key={volume} className="block">
          {formatBytes(sizeBytes)} <span className="text-soft">on {pool}</span>
        </span>
      )),
  },
  {
    header: 'IP address',
    cell: ({ status }) =>
      status.nics.map((nic) => (
        <span key={nic.mac} className="block whitespace-nowrap tabular-nums">
          {listNicAddresses(nic)[0] ?? 'External DHCP'}
        </span>
      )),
  },
  {
    id: 'ha',
    header: 'HA',
    ...SORTABLE,
    cell: ({ spec }) => (spec.ha ? 'on' : <span className="text-faint">off</span>),
  },
  {
    id: 'lastBackup',
    header: 'Last backup',
    ...SORTABLE,
    cell: ({ metadata }) => renderLastBackup(lastBackups?.[metadata.fullName]),
  },
  { id: 'uptime', header: 'Uptime', ...LARGEST_FIRST, align: 'right', cell: (vm) => <Uptime vm={vm} /> },
  { header: 'Image', isHiddenByDefault: true, cell: ({ status }) => status.disks[0]?.image },
  {
    header: 'Labels',
    isHiddenByDefault: !isWide,
    cell: ({ metadata: { labels } }) =>
      Object.keys(labels).length > 0 && <VmLabels labels={labels} limit={MAX_LABELS_PER_ROW} />,
  },
];

const TwoLineRow = ({ vm, hasNoBackup }: { readonly vm: Vm; readonly hasNoBackup: boolean }) => (
  <div className="min-w-0 grow">
    <div className="flex items-start justify-between gap-3 wrap-anywhere">
      <NameCell vm={vm} />
      <span className="max-w-1/2 shrink-0 text-right">
        <StateCell vm={vm} />
      </span>
    </div>
    <p className="text-xs text-soft">
      {[vm.status.node, listAddresses(vm)[0], vm.spec.ha && 'HA', hasNoBackup && 'no backup']
        .filter(Boolean)
        .join(' · ')}
    </p>
  </div>
);
