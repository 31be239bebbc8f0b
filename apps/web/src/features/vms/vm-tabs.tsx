'use client';

// The Hardware and Snapshots tabs on the page of a VM.

import type { Vm } from '@quorate/core/api/vms';
import { listNicAddresses } from '@quorate/core/vms/guest-addresses';
import { describeDataPath } from '@quorate/core/vms/nic-queues';
import { MAX_NICS, type VmSnapshot } from '@quorate/core/vms/vm';
import { Camera, Network, Plus, Trash2, Undo2 } from 'lucide-react';
import { useState } from 'react';
import { LINK_CLASSES } from '../../components/compute-components';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { networkPath } from '../../components/network-display';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { RelativeTime } from '../../components/time-text';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { type Column, DataTable } from '../../ui/data-table';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { getBlockedReason } from './describe-vm';
import { VmDevicesPanel } from './vm-devices-panel';
import { SnapshotDialog } from './vm-dialogs';
import { CdDrivesPanel, DisksPanel } from './vm-disks-panel';
import { EditNicsButton } from './vm-network-panel';
import { SizeFacts, type VmPanelProps } from './vm-values';

type Nic = Vm['status']['nics'][number];

/** The Hardware tab, which shows the VM's size and lists its disks, NICs, CD drives and devices. */
export const HardwarePanels = ({ vm, actions }: VmPanelProps) => (
  <>
    <Panel title="CPU and memory">
      <dl className="grid grid-cols-2 gap-4 sm:grid-cols-4">
        <SizeFacts vm={vm} actions={actions} />
      </dl>
    </Panel>
    <DisksPanel vm={vm} />
    <NicsPanel vm={vm} actions={actions} />
    <CdDrivesPanel vm={vm} />
    <VmDevicesPanel vm={vm} />
  </>
);

const NetworkCell = ({ network, hasDefaultRoute, vlan, securityGroups, antiSpoofing }: Nic) => (
  <>
    <PageLink href={networkPath(network)} className={LINK_CLASSES}>
      {network}
    </PageLink>
    {hasDefaultRoute && <span className="block text-xs whitespace-nowrap text-soft">default route</span>}
    {vlan !== undefined && <span className="block text-xs whitespace-nowrap text-soft">VLAN {vlan}</span>}
    {securityGroups && <span className="block text-xs text-soft">security groups enabled</span>}
    {antiSpoofing && <span className="block text-xs text-soft">anti-spoofing enabled</span>}
  </>
);

const listNicColumns = (node: string): readonly Column<Nic>[] => [
  { header: 'Network', cell: (nic) => <NetworkCell {...nic} /> },
  {
    header: 'IP address',
    cell: (nic) => (
      <>
        {listNicAddresses(nic).length === 0 && <span className="text-soft">assigned by external DHCP</span>}
        {listNicAddresses(nic).map((address) => (
          <span key={address} className="block font-mono text-xs leading-5">
            {address}
          </span>
        ))}
        {nic.allowedAddresses?.map((entry) => (
          <span key={entry} className="block text-xs leading-5 text-soft">
            <span className="font-mono">{entry}</span> (allowed)
          </span>
        ))}
      </>
    ),
  },
  { header: 'MAC', cell: ({ mac }) => <span className="font-mono text-xs">{mac}</span> },
  {
    header: 'Model',
    cell: ({ model, dataPath, rateLimitMbps }) => (
      <>
        {model}
        {dataPath && <span className="block max-w-56 text-xs text-soft">{describeDataPath(dataPath)}</span>}
        {rateLimitMbps !== undefined && (
          <span className="block text-xs text-soft">limited to {rateLimitMbps} Mbit/s</span>
        )}
      </>
    ),
  },
  {
    header: 'Port forwarding',
    cell: ({ forwards }) => (
      <>
        {forwards.length === 0 && <span className="text-faint">none</span>}
        {forwards.map(({ protocol, hostPort, guestPort, clientAddress }) => (
          <span key={protocol + hostPort} className="block whitespace-nowrap">
            {node}:{hostPort} → port {guestPort} ({protocol.toUpperCase()}
            {clientAddress && `, ${clientAddress}`})
          </span>
        ))}
      </>
    ),
  },
];

const NicsPanel = ({ vm, actions }: VmPanelProps) => {
  const { nics, node } = vm.status;
  const { label, disabledReason, onSelect } = actions.getAction(vm, 'addNic');
  const limitReason = nics.length < MAX_NICS ? null : `A VM can have at most ${MAX_NICS} NICs.`;
  const buttons = (
    <>
      <EditNicsButton vm={vm} />
      <Button size="small" icon={Plus} disabledReason={disabledReason ?? limitReason} onClick={onSelect}>
        {label}
      </Button>
    </>
  );
  return (
    <Panel title="Network interfaces" actions={buttons} flush={nics.length > 0}>
      {nics.length === 0 ? (
        <Empty icon={Network} title="The VM has no NICs" />
      ) : (
        <DataTable label="NICs" isWide rows={nics} getRowId={({ mac }) => mac} columns={listNicColumns(node)} />
      )}
    </Panel>
  );
};

const SNAPSHOT_COLUMNS: readonly Column<VmSnapshot>[] = [
  { header: 'Name', cell: ({ name }) => <span className="font-medium">{name}</span>, sortValue: ({ name }) => name },
  {
    header: 'Created',
    cell: ({ createdAt }) => <RelativeTime at={createdAt} />,
    sortValue: ({ createdAt }) => createdAt,
  },
  {
    header: 'Contents',
    cell: ({ hasMemory, wasFrozen }) =>
      `${hasMemory ? 'disks and memory' : 'disks'}${wasFrozen === false ? ' (crash-consistent)' : ''}`,
  },
];

type SnapshotAction = { readonly action: 'revert' | 'deleteSnapshot'; readonly snapshot: VmSnapshot };

/** The Snapshots tab, which lists the VM's snapshots, newest first, and can create, revert to and delete them. */
export const SnapshotsPanel = ({ vm }: { readonly vm: Vm }) => {
  const disabledReason = usePageContext().disabledReasonFor('developer') ?? getBlockedReason(vm, 'snapshot');
  const [openDialog, setOpenDialog] = useState<SnapshotAction | 'create' | null>(null);
  const onClose = (): void => setOpenDialog(null);
  const createButton = (
    <Button
      size="small"
      variant="primary"
      icon={Camera}
      disabledReason={disabledReason}
      onClick={() => setOpenDialog('create')}
    >
      Create snapshot
    </Button>
  );
  return (
    <Panel
      title="Snapshots"
      note="Snapshots are stored with the VM's disks. To protect against disk loss, use backups."
      actions={createButton}
      flush={vm.status.snapshots.length > 0}
    >
      {vm.status.snapshots.length === 0 ? (
        <Empty icon={Camera} title="No snapshots">
          <p>Create a snapshot before making a change that you may want to roll back.</p>
        </Empty>
      ) : (
        <DataTable
          label="Snapshots"
          rows={vm.status.snapshots.toReversed()}
          getRowId={({ name }) => name}
          columns={SNAPSHOT_COLUMNS}
          actions={(snapshot) => (
            <ActionMenu
              name={snapshot.name}
              actions={[
                { label: 'Revert…', disabledReason, onSelect: () => setOpenDialog({ action: 'revert', snapshot }) },
                {
                  label: 'Delete…',
                  disabledReason,
                  isDanger: true,
                  onSelect: () => setOpenDialog({ action: 'deleteSnapshot', snapshot }),
                },
              ]}
            />
          )}
        />
      )}
      {openDialog === 'create' ? (
        <SnapshotDialog vm={vm} onClose={onClose} />
      ) : (
        openDialog && <SnapshotActionDialog vm={vm} {...openDialog} onClose={onClose} />
      )}
    </Panel>
  );
};

const SnapshotActionDialog = ({
  vm,
  action,
  snapshot,
  onClose,
}: SnapshotAction & { readonly vm: Vm; readonly onClose: () => void }) => {
  const name = vm.metadata.fullName;
  const [expectedId] = useState(vm.metadata.id);
  const isRevert = action === 'revert';
  const withMemory = vm.spec.devices ? 'boots, because it has devices now' : 'resumes from the saved memory state';
  return (
    <ConfirmDialog
      title={isRevert ? `Revert ${name} to snapshot ${snapshot.name}?` : `Delete snapshot ${snapshot.name}?`}
      name={isRevert ? name : snapshot.name}
      verb={isRevert ? 'Revert' : 'Delete snapshot'}
      icon={isRevert ? Undo2 : Trash2}
      rule="developer"
      request={(api) => api.vms[action].mutate}
      input={{ name, snapshot: snapshot.name, expectedId }}
      refresh="compute"
      errorTitle={isRevert ? 'Failed to revert the VM' : 'Failed to delete the snapshot'}
      onClose={onClose}
    >
      <p>
        {isRevert
          ? `All changes made since this snapshot are lost, unless another snapshot contains them. After the revert, the VM ${snapshot.hasMemory ? withMemory : 'is stopped'}. Disks that were added since the snapshot become unused and keep their data.`
          : "The VM's current state does not change, but you can no longer revert to this snapshot."}
      </p>
    </ConfirmDialog>
  );
};
