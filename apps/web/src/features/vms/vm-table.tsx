import type { ListVmsOutput, Vm } from '@quorate/core/api/vms';
import { toBytes } from '@quorate/core/resources/size';
import { listNicAddresses } from '@quorate/core/vms/guest-addresses';
import { SquareTerminal } from 'lucide-react';
import { memo } from 'react';
import { SelectAllCheckbox, type Selection, SelectionCheckbox } from '../../components/bulk/selection';
import { VmLink, vmPagePath } from '../../components/compute-components';
import { HostLink } from '../../components/host-link';
import { OsLogo } from '../../components/os-logo';
import { RelativeTime } from '../../components/time-text';
import { formatBytes } from '../../lib/format';
import { navigate } from '../../lib/navigate';
import { NARROW_SCREEN, useMediaQuery } from '../../lib/use-media-query';
import { ActionMenu, type MenuAction } from '../../ui/action-menu';
import { type Column, DataTable } from '../../ui/data-table';
import { ProgressBar } from '../../ui/progress-bar';
import type { VmActions } from './vm-actions';
import { useVmSort } from './vm-filters';
import { VmLabels } from './vm-labels';
import { VmStateMark } from './vm-state-mark';
import { Uptime } from './vm-values';

const MAX_LABELS_PER_ROW = 2;
/** On a narrower screen, the labels would push the menus out of view. */
const WIDE_SCREEN = '(width >= 85rem)';
const QUIET_LINKS = '[&_a:not(:hover)]:no-underline';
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
      <>
        <div className="flex items-center gap-3 border-b border-line px-4 py-1.5 text-xs text-soft">
          <SelectAllCheckbox selection={selection} />
          Select all
        </div>
        <ul aria-label="VMs" className={`divide-y divide-line ${QUIET_LINKS}`}>
          {selection.items.map((vm) => (
            <li key={vm.metadata.id} className="flex items-center gap-3 px-4 py-2">
              {renderCheckbox(vm)}
              <TwoLineRow vm={vm} hasNoBackup={lastBackups?.[vm.metadata.fullName] === null} />
              {renderMenu(vm)}
            </li>
          ))}
        </ul>
      </>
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
      checkboxForAll={<SelectAllCheckbox selection={selection} />}
      actions={renderMenu}
      rowProps={(vm) => ({ className: `whitespace-nowrap ${QUIET_LINKS} ${selection.has(vm) ? 'bg-raised' : ''}` })}
    />
  );
};

const createConsoleAction = ({ metadata }: Vm): MenuAction => ({
  label: 'Open console',
  icon: SquareTerminal,
  onSelect: () => navigate(vmPagePath(metadata.fullName, 'console')),
});

/** The query cache keeps the objects of unchanged VMs, so an update renders these cells only for the changed VMs. */
const StateCell = memo(VmStateMark);
const NameCell = memo(({ vm: { metadata, spec } }: { readonly vm: Vm }) => (
  // With `minmax`, a long name is cut off only if the table has no space for it.
  <span
    title={metadata.fullName}
    className="grid max-w-80 grid-cols-[1rem_minmax(6rem,auto)] items-center justify-start gap-2 [&>a]:truncate max-sm:[&>a]:py-0.5"
  >
    <OsLogo image={spec.disks[0]?.image ?? spec.iso} className="size-4 shrink-0" />
    <VmLink name={metadata.fullName} />
  </span>
));

const listAddresses = ({ status }: Vm): string[] =>
  status.nics.map((nic) => listNicAddresses(nic)[0] ?? 'External DHCP');

const renderLastBackup = (at: string | null | undefined) =>
  at ? <RelativeTime at={at} /> : <span className="text-faint">{at === null ? 'none' : 'unknown'}</span>;

/** Shows a VM's current size after a bar with its usage. `percent` is null if the usage is not known. */
const renderUsage = (label: string, percent: number | null, size: string) => (
  <span
    className="flex items-center gap-2 tabular-nums"
    title={percent === null ? undefined : `${Math.round(percent)}% used`}
  >
    <span className="w-8 shrink-0">
      {percent !== null && (
        <ProgressBar label={label} percent={Math.min(100, percent)} tone={percent > 90 ? 'warning' : 'accent'} />
      )}
    </span>
    {size}
  </span>
);

const renderCpu = ({ spec, status }: Vm) =>
  renderUsage('CPU usage', status.usage?.cpuPercent ?? null, String(status.running?.cpus ?? spec.cpus));

const renderMemory = ({ spec, status }: Vm) => {
  const sizeBytes = status.running?.memoryBytes ?? toBytes(spec.memory);
  const usedBytes = status.usage?.guestMemoryBytes ?? null;
  return renderUsage('Memory usage', usedBytes === null ? null : (100 * usedBytes) / sizeBytes, formatBytes(sizeBytes));
};

const renderAddresses = (vm: Vm) => {
  const [first, ...others] = listAddresses(vm);
  return (
    <span title={listAddresses(vm).join('\n')} className="tabular-nums">
      {first} {others.length > 0 && <span className="text-xs text-soft">+{others.length}</span>}
    </span>
  );
};

/** The ID of a sortable column is a value of the API's `sort` parameter. */
const listColumns = (lastBackups: LastBackups, isWide: boolean): readonly Column<Vm>[] => [
  { id: 'name', header: 'Name', ...SORTABLE, cell: (vm) => <NameCell vm={vm} /> },
  { id: 'state', header: 'State', ...SORTABLE, cell: (vm) => <StateCell vm={vm} /> },
  {
    id: 'node',
    header: 'Host',
    ...SORTABLE,
    truncate: 'narrow',
    cell: ({ status }) => <HostLink name={status.node} />,
  },
  { id: 'cpuUsage', header: 'vCPUs', ...LARGEST_FIRST, cell: renderCpu },
  { id: 'memory', header: 'Memory', ...LARGEST_FIRST, cell: renderMemory },
  {
    id: 'disk',
    header: 'Disks',
    ...LARGEST_FIRST,
    truncate: 'normal',
    isHiddenByDefault: true,
    cell: ({ status }) => status.disks.map(({ sizeBytes, pool }) => `${formatBytes(sizeBytes)} on ${pool}`).join(', '),
  },
  { header: 'IP address', truncate: 'normal', cell: renderAddresses },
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
  {
    id: 'uptime',
    header: 'Uptime',
    ...LARGEST_FIRST,
    align: 'right',
    isHiddenByDefault: true,
    cell: (vm) => <Uptime vm={vm} />,
  },
  { header: 'Image', truncate: 'narrow', isHiddenByDefault: true, cell: ({ status }) => status.disks[0]?.image },
  {
    header: 'Labels',
    isHiddenByDefault: !isWide,
    cell: ({ metadata: { labels } }) =>
      Object.keys(labels).length > 0 && <VmLabels labels={labels} limit={MAX_LABELS_PER_ROW} />,
  },
];

const TwoLineRow = ({ vm, hasNoBackup }: { readonly vm: Vm; readonly hasNoBackup: boolean }) => (
  <div className="min-w-0 grow">
    <NameCell vm={vm} />
    <div className="flex items-center gap-2 pt-0.5 text-xs">
      <StateCell vm={vm} />
      <span className="truncate text-soft">
        {[vm.status.node, vm.spec.ha && 'HA', hasNoBackup && 'no backup'].filter(Boolean).join(' · ')}
      </span>
    </div>
  </div>
);
