'use client';

import type { Vm } from '@quorate/core/api/vms';
import { listNicAddresses } from '@quorate/core/compute/guest-addresses';
import { toBytes } from '@quorate/core/resources/size';
import { SquareTerminal } from 'lucide-react';
import { memo } from 'react';
import { type Selection, SelectionCheckbox } from '../../components/bulk/selection';
import { ColumnHeads, VmLink, vmPagePath } from '../../components/compute-components';
import { formatBytes, formatPlural } from '../../lib/format';
import { navigate } from '../../lib/navigate';
import { ActionMenu, type MenuAction } from '../../ui/action-menu';
import { ActionsCell, Cell, RowHead, Table } from '../../ui/table';
import type { VmActions } from './vm-actions';
import { VmLabels } from './vm-labels';
import { VmStateMark } from './vm-state-mark';

const COLUMNS = ['Name', 'State', 'Node', 'CPU', 'Memory', 'Disks', 'IP address', 'Labels'];
const MAX_LABELS_PER_ROW = 2;

type VmTableProps = { readonly selection: Selection<Vm>; readonly actions: VmActions };

/** The table with one page of VMs, which are the items of `selection`. */
export const VmTable = ({ selection, actions }: VmTableProps) => (
  <Table label="VMs" head={<ColumnHeads names={COLUMNS} actions />}>
    {selection.items.map((vm) => (
      <tr key={vm.metadata.id} className={selection.has(vm) ? 'bg-raised' : ''}>
        <RowHead>
          <span className="flex items-center gap-4 whitespace-nowrap">
            <SelectionCheckbox selection={selection} item={vm} name={vm.metadata.fullName} />
            <VmLink name={vm.metadata.fullName} />
          </span>
        </RowHead>
        <MemoizedVmCells vm={vm} />
        <ActionsCell>
          <ActionMenu name={vm.metadata.fullName} actions={[createConsoleAction(vm), ...actions.getActions(vm)]} />
        </ActionsCell>
      </tr>
    ))}
  </Table>
);

const createConsoleAction = ({ metadata, spec }: Vm): MenuAction => ({
  label: 'Open console',
  icon: SquareTerminal,
  onSelect: () => navigate(vmPagePath(metadata.fullName, spec.iso ? 'screen' : 'console')),
});

const formatCpuUsage = ({ status: { usage } }: Vm): string | null =>
  usage === null || usage.cpuPercent === null ? null : `${Math.round(usage.cpuPercent)}% used`;

const VmCells = ({ vm }: { readonly vm: Vm }) => (
  <>
    <Cell>
      <VmStateMark vm={vm} />
    </Cell>
    <Cell>
      <TwoLines first={vm.status.node} second={vm.spec.ha ? 'HA enabled' : null} />
    </Cell>
    <Cell>
      <TwoLines first={formatPlural(vm.spec.cpus, 'vCPU')} second={formatCpuUsage(vm)} />
    </Cell>
    <Cell>
      <TwoLines
        first={formatBytes(toBytes(vm.spec.memory))}
        second={vm.status.usage && `${formatBytes(vm.status.usage.memoryBytes)} used`}
      />
    </Cell>
    <Cell>
      {vm.status.disks.map(({ volume, sizeBytes, pool }) => (
        <TwoLines key={volume} first={formatBytes(sizeBytes)} second={`on ${pool}`} />
      ))}
    </Cell>
    <Cell>
      {vm.status.nics.map((nic) => (
        <TwoLines key={nic.mac} first={listNicAddresses(nic)[0] ?? 'External DHCP'} second={`on ${nic.network}`} />
      ))}
    </Cell>
    <Cell>
      {Object.keys(vm.metadata.labels).length > 0 && (
        <VmLabels labels={vm.metadata.labels} limit={MAX_LABELS_PER_ROW} />
      )}
    </Cell>
  </>
);

/** The query cache keeps the objects of unchanged VMs, so an update renders only the cells of the changed VMs. */
const MemoizedVmCells = memo(VmCells);

const TwoLines = ({ first, second }: { readonly first: string; readonly second: string | null }) => (
  <span className="block whitespace-nowrap tabular-nums">
    {first} {second !== null && <span className="block text-xs text-soft">{second}</span>}
  </span>
);
