'use client';

/** The panels for disks and CD drives on the Hardware tab of a VM. */
import type { Vm } from '@quorate/core/api/vms';
import { FIRST_DISK_SLOT } from '@quorate/core/compute/vm-disks';
import {
  describeDiskLimits,
  describeDiskState,
  type ListedDisk,
  listVmDisks,
} from '@quorate/core/descriptions/vm-disks';
import { Disc3, Plus } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { ClusterLink, ColumnHeads, RowButton } from '../../components/compute-components';
import { usePageContext } from '../../components/page-context';
import { formatBytes } from '../../lib/format';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { ActionsCell, Cell, RowHead, Table } from '../../ui/table';
import { getBlockedReason, type VmOperation } from './describe-vm';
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
      disabledReason: disk.slot === FIRST_DISK_SLOT ? 'The system disk cannot be detached.' : editReason,
      onSelect: () => setDialog(<DiskAttachmentDialog {...props} disk={disk} />),
    },
    {
      label: 'Delete…',
      isDanger: true,
      disabledReason:
        disk.isAttached || disk.isPending
          ? 'Only an unused disk can be deleted.'
          : (jobReason ?? getBlockedReason(vm, 'delete')),
      onSelect: () => setDialog(<DeleteDiskDialog {...props} disk={disk} />),
    },
  ];
  const addButton = (
    <Button size="small" icon={Plus} disabledReason={jobReason} onClick={() => setDialog(<AddDiskDialog {...props} />)}>
      Add disk
    </Button>
  );
  const columns = ['Disk', 'Size', 'State', 'Device', 'Limits', 'Pool', 'Image'];
  return (
    <Panel title="Disks" actions={addButton} flush>
      <Table label="Disks" head={<ColumnHeads names={columns} actions />}>
        {listVmDisks(vm).map((disk) => (
          <tr key={disk.slot}>
            <RowHead>
              <span className="whitespace-nowrap">Disk {disk.slot}</span>
            </RowHead>
            <Cell>
              <span className="whitespace-nowrap">{formatBytes(disk.sizeBytes)}</span>
            </Cell>
            <Cell>{describeDiskState(disk)}</Cell>
            <Cell>
              {disk.bus === 'sata' ? 'SATA' : 'VirtIO'}
              <span className="block font-mono text-xs whitespace-nowrap text-soft">{disk.serial}</span>
            </Cell>
            <Cell>{describeDiskLimits(disk) ?? <span className="text-faint">none</span>}</Cell>
            <Cell>
              <ClusterLink href={`/storage?pool=${disk.pool}`}>{disk.pool}</ClusterLink>
              <span className="block font-mono text-xs whitespace-nowrap text-soft">{disk.volume}</span>
            </Cell>
            <Cell>{disk.image ?? <span className="text-faint">none</span>}</Cell>
            <ActionsCell>
              <ActionMenu name={`disk ${disk.slot}`} actions={listActions(disk)} />
            </ActionsCell>
          </tr>
        ))}
      </Table>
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
      <Table label="CD drives" head={<ColumnHeads names={['Drive', 'ISO image']} actions />}>
        {CD_DRIVES.map((drive, index) => (
          <tr key={drive}>
            <RowHead>Drive {index + 1}</RowHead>
            <Cell>{vm.spec[drive] ?? <span className="text-faint">empty</span>}</Cell>
            <ActionsCell>
              <RowButton
                verb="Change…"
                name={`CD drive ${index + 1}`}
                disabledReason={editReason}
                onClick={() => setDialog(<ChangeCdDialog {...props} drive={drive} />)}
              />
            </ActionsCell>
          </tr>
        ))}
      </Table>
      {dialog}
    </Panel>
  );
};
