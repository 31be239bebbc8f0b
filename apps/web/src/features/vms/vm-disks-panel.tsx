/** The panels for disks and CD drives on the Hardware tab of a VM. */

import type { Vm } from '@quorate/core/api/vms';
import { getBlockedReason, type VmOperation } from '@quorate/core/descriptions/blocked-operations';
import {
  describeDiskHardware,
  describeDiskLimits,
  describeDiskState,
  type ListedDisk,
  listVmDisks,
} from '@quorate/core/descriptions/vm-disks';
import { DISK_BUSES } from '@quorate/core/vms/vm-disks';
import { Disc3, Plus } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { ClusterLink, RowButton } from '../../components/compute-components';
import { usePageContext } from '../../components/page-context';
import { formatBytes } from '../../lib/format';
import { pageLink } from '../../lib/page-link';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { type Column, DataTable } from '../../ui/data-table';
import { Panel } from '../../ui/panel';
import { ResizeDiskDialog } from './vm-dialogs';
import {
  AddDiskDialog,
  BootIsoDialog,
  ChangeCdDialog,
  DeleteDiskDialog,
  DiskAttachmentDialog,
  EditDiskDialog,
} from './vm-disk-dialogs';

type Props = { readonly vm: Vm };

const CD_DRIVES = ['iso', 'secondIso'] as const;

/** Returns why the user cannot request an operation, or null. */
const useBlockedReason = (vm: Vm, operation: VmOperation): string | null =>
  usePageContext().disabledReasonFor('developer') ?? getBlockedReason(vm, operation);

const NONE = <span className="text-faint">none</span>;
const DISK_COLUMNS: readonly Column<ListedDisk>[] = [
  { header: 'Disk', cell: ({ slot }) => <span className="whitespace-nowrap">Disk {slot}</span> },
  { header: 'Size', cell: ({ sizeBytes }) => <span className="whitespace-nowrap">{formatBytes(sizeBytes)}</span> },
  { header: 'State', cell: describeDiskState },
  {
    header: 'Bus',
    cell: (disk) => [DISK_BUSES[disk.bus].label, describeDiskHardware(disk)].filter(Boolean).join(', '),
  },
  { header: 'Serial number', truncate: 'narrow', cell: ({ serial }) => serial },
  { header: 'Limits', cell: (disk) => describeDiskLimits(disk) ?? NONE },
  { header: 'Pool', cell: ({ pool }) => <ClusterLink href={pageLink('/storage', { name: pool })}>{pool}</ClusterLink> },
  { header: 'Volume', truncate: 'narrow', cell: ({ volume }) => volume },
  { header: 'Image', truncate: 'narrow', cell: ({ image }) => image ?? NONE },
];

/** Lists the attached and the unused disks. */
export const DisksPanel = ({ vm }: Props) => {
  const jobReason = useBlockedReason(vm, 'resize');
  const editReason = useBlockedReason(vm, 'edit');
  const [dialog, setDialog] = useState<ReactNode>(null);
  const props = { vm, onClose: () => setDialog(null) };
  const listActions = (disk: ListedDisk) => [
    {
      label: 'Resize…',
      disabledReason: jobReason,
      onSelect: () => setDialog(<ResizeDiskDialog {...props} disk={disk.slot} />),
    },
    {
      label: 'Edit…',
      disabledReason: editReason,
      onSelect: () => setDialog(<EditDiskDialog {...props} disk={disk} />),
    },
    {
      label: disk.isAttached ? 'Detach…' : 'Attach…',
      disabledReason: editReason,
      onSelect: () => setDialog(<DiskAttachmentDialog {...props} disk={disk} />),
    },
    {
      label: 'Delete…',
      isDanger: true,
      disabledReason: jobReason,
      onSelect: () => setDialog(<DeleteDiskDialog {...props} disk={disk} />),
    },
  ];
  const addButton = (
    <Button size="small" icon={Plus} disabledReason={jobReason} onClick={() => setDialog(<AddDiskDialog {...props} />)}>
      Add disk
    </Button>
  );
  return (
    <Panel title="Disks" actions={addButton} flush>
      <DataTable
        label="Disks"
        rows={listVmDisks(vm)}
        getRowId={({ slot }) => String(slot)}
        columns={DISK_COLUMNS}
        actions={(disk) => <ActionMenu name={`disk ${disk.slot}`} actions={listActions(disk)} />}
      />
      {dialog}
    </Panel>
  );
};

export const CdDrivesPanel = ({ vm }: Props) => {
  const editReason = useBlockedReason(vm, 'edit');
  const startReason = useBlockedReason(vm, 'start');
  const [dialog, setDialog] = useState<ReactNode>(null);
  const props = { vm, onClose: () => setDialog(null) };
  const bootButton = (
    <Button
      size="small"
      icon={Disc3}
      disabledReason={startReason}
      onClick={() => setDialog(<BootIsoDialog {...props} />)}
    >
      Start from ISO
    </Button>
  );
  const note =
    vm.status.bootIso && `The VM has booted from ${vm.status.bootIso}, which stays in drive 1 until the VM is stopped.`;
  return (
    <Panel title="CD drives" note={note} actions={bootButton} flush>
      <DataTable
        label="CD drives"
        rows={CD_DRIVES.map((drive, index) => ({ drive, number: index + 1 }))}
        getRowId={({ drive }) => drive}
        columns={[
          { header: 'Drive', cell: ({ number }) => `Drive ${number}` },
          { header: 'ISO image', cell: ({ drive }) => vm.spec[drive] ?? <span className="text-faint">empty</span> },
        ]}
        actions={({ drive, number }) => (
          <RowButton
            verb="Change…"
            name={`CD drive ${number}`}
            disabledReason={editReason}
            onClick={() => setDialog(<ChangeCdDialog {...props} drive={drive} />)}
          />
        )}
      />
      {dialog}
    </Panel>
  );
};
