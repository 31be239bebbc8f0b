// The Hardware and Snapshots tabs on the page of a VM.

import type { Vm } from '@quorate/core/api/vms';
import { getBlockedReason } from '@quorate/core/descriptions/blocked-operations';
import { listNicAddresses } from '@quorate/core/vms/guest-addresses';
import { describeDataPath } from '@quorate/core/vms/nic-queues';
import { MAX_NICS, type VmSnapshot } from '@quorate/core/vms/vm';
import { formatVmSetting, getVmSettings, VM_SETTING_ENTRIES } from '@quorate/core/vms/vm-settings';
import { Camera, Network, Plus, Trash2, Undo2 } from 'lucide-react';
import { useState } from 'react';
import { Code, LINK_CLASSES } from '../../components/compute-components';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { Help } from '../../components/help';
import { connectionCheckPath, networkPath } from '../../components/network-display';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { RelativeTime } from '../../components/time-text';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { type Column, DataTable } from '../../ui/data-table';
import { Empty } from '../../ui/empty';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { VmDevicesPanel } from './vm-devices-panel';
import { SnapshotDialog } from './vm-dialogs';
import { CdDrivesPanel, DisksPanel } from './vm-disks-panel';
import { EditNicsButton } from './vm-nics-dialog';
import { useVmPlan } from './vm-plan';
import { ActionButton, PendingValue, SizeFacts, type VmPanelProps } from './vm-values';

type Nic = Vm['status']['nics'][number];

/** The Hardware tab, which shows the VM's size and lists its disks, NICs, CD drives, devices and settings. */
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
    <SettingsPanel vm={vm} actions={actions} />
    <Details vm={vm} />
  </>
);

const formatSetting = (value: unknown): string => formatVmSetting(value).replaceAll(',', ', ');

const SettingsPanel = ({ vm, actions }: VmPanelProps) => {
  const settings = getVmSettings(vm.spec);
  const running = vm.status.running && getVmSettings(vm.status.running);
  return (
    <Panel title="Settings" actions={<ActionButton size="small" action={actions.getAction(vm, 'settings')} />}>
      <dl className="grid grid-cols-2 gap-x-4 gap-y-3 wrap-anywhere sm:grid-cols-4 xl:grid-cols-6">
        {VM_SETTING_ENTRIES.map(([name, setting]) => (
          <Fact key={name} name={setting.label}>
            <PendingValue
              running={running && setting.needsRestart ? formatSetting(running[name]) : undefined}
              value={formatSetting(settings[name])}
            />
          </Fact>
        ))}
      </dl>
    </Panel>
  );
};

const Details = ({ vm: { metadata, status } }: { readonly vm: Vm }) => (
  <details className="rounded-xl border border-line bg-surface shadow-panel">
    <summary className="cursor-pointer rounded-xl px-4 py-3 text-sm font-semibold">Technical details</summary>
    <dl className="grid grid-cols-2 gap-4 border-t border-line p-4">
      <Fact name="VM ID">
        <span className="font-mono text-xs wrap-anywhere">{metadata.id}</span>
      </Fact>
      <Fact name="QEMU process ID">{status.pid ?? '–'}</Fact>
      <Fact name="Conditions" wide>
        {status.conditions.length === 0 && 'None'}
        {status.conditions.map(({ type, status: value, reason, message, since }) => (
          <span key={type} className="flex flex-wrap items-baseline gap-x-3 py-1">
            <span className="font-medium">
              {type}: {value}
            </span>
            <Code>{reason}</Code>
            <span className="text-soft wrap-anywhere">{message}</span>
            <span className="ml-auto text-xs text-soft">
              changed <RelativeTime at={since} />
            </span>
          </span>
        ))}
      </Fact>
    </dl>
  </details>
);

const NetworkCell = ({ network, linkDown, hasDefaultRoute, vlan, trunks, securityGroups, antiSpoofing }: Nic) => (
  <>
    <PageLink href={networkPath(network)} className={LINK_CLASSES}>
      {network}
    </PageLink>
    {linkDown && <span className="block text-xs whitespace-nowrap text-soft">link down</span>}
    {hasDefaultRoute && <span className="block text-xs whitespace-nowrap text-soft">default route</span>}
    {vlan !== undefined && <span className="block text-xs whitespace-nowrap text-soft">VLAN {vlan}</span>}
    {trunks !== undefined && <span className="block text-xs wrap-anywhere text-soft">trunks {trunks}</span>}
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
        {listNicAddresses(nic).length === 0 && <span className="text-soft">not assigned by Quorate</span>}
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
      <PageLink href={connectionCheckPath({ to: vm.metadata.fullName })} className={`text-xs ${LINK_CLASSES}`}>
        Check a connection
      </PageLink>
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
      note={
        <Help
          topic="snapshots"
          text="Snapshots are stored with the VM's disks. To protect against disk loss, use backups."
        />
      }
      actions={createButton}
      flush={vm.status.snapshots.length > 0}
    >
      {vm.status.snapshots.length === 0 ? (
        <Empty icon={Camera} title="No snapshots" />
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
  const plan = useVmPlan(vm, isRevert ? { type: 'revert', snapshot: snapshot.name } : null);
  return (
    <ConfirmDialog
      title={isRevert ? `Revert ${name} to snapshot ${snapshot.name}?` : `Delete snapshot ${snapshot.name}?`}
      name={isRevert ? name : snapshot.name}
      verb={isRevert ? 'Revert' : 'Delete snapshot'}
      icon={isRevert ? Undo2 : Trash2}
      rule="developer"
      disabledReason={plan.disabledReason}
      request={(api) => api.vms[action].mutate}
      input={{ name, snapshot: snapshot.name, expectedId }}
      refresh="compute"
      errorTitle={isRevert ? 'Failed to revert the VM' : 'Failed to delete the snapshot'}
      onClose={onClose}
    >
      <p>
        {isRevert
          ? 'All changes made since this snapshot are lost, unless another snapshot contains them.'
          : "The VM's current state does not change, but you can no longer revert to this snapshot."}
      </p>
      {plan.content}
    </ConfirmDialog>
  );
};
