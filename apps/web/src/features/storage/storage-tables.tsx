// The hosts and the disks of replicated storage, with their actions.

import type { StorageDisk, StorageStatus } from '@quorate/core/storage/schemas';
import { Replace, RotateCw, Trash2, Undo2 } from 'lucide-react';
import { HostLink } from '../../components/host-link';
import { formatBytes } from '../../lib/format';
import { ActionMenu, type MenuAction } from '../../ui/action-menu';
import { type Column, DataTable } from '../../ui/data-table';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import type { Tone } from '../../ui/tone';
import type { HostDisk, OpenDialog } from './storage-dialogs';

type StorageHost = StorageStatus['hosts'][number];
type TablesProps = { readonly status: StorageStatus; readonly busyReason: string | null; readonly open: OpenDialog };

const DISK_STATES = {
  up: { tone: 'ok', label: 'Up' },
  down: { tone: 'critical', label: 'Down' },
  incomplete: { tone: 'warning', label: 'Never started' },
  removing: { tone: 'info', label: 'Being removed' },
} as const satisfies Record<StorageDisk['state'], { readonly tone: Tone; readonly label: string }>;

const sumSizes = ({ disks }: StorageHost): number => disks.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);

const HOST_COLUMNS: readonly Column<StorageHost>[] = [
  { header: 'Host', cell: ({ name }) => <HostLink name={name} />, sortValue: ({ name }) => name },
  {
    header: 'State',
    cell: ({ isOnline }) => (
      <StatusLabel tone={isOnline ? 'ok' : 'critical'}>{isOnline ? 'Online' : 'Offline'}</StatusLabel>
    ),
  },
  {
    header: 'Monitor',
    cell: ({ monitor }) =>
      monitor === null ? (
        <span className="text-faint">none</span>
      ) : (
        <StatusLabel tone={DISK_STATES[monitor].tone}>{DISK_STATES[monitor].label}</StatusLabel>
      ),
  },
  {
    header: 'Disks up',
    align: 'right',
    cell: ({ disks }) => `${disks.filter(({ state }) => state === 'up').length} of ${disks.length}`,
  },
  { header: 'Size', align: 'right', cell: (host) => formatBytes(sumSizes(host)), sortValue: sumSizes },
];

const DISK_COLUMNS: readonly Column<HostDisk>[] = [
  {
    header: 'Disk',
    truncate: 'normal',
    cell: ({ id, osd }) => `${id} (OSD ${osd})`,
    sortValue: ({ osd }) => osd,
  },
  { header: 'Host', cell: ({ host }) => host, sortValue: ({ host }) => host },
  {
    header: 'State',
    cell: ({ state }) => <StatusLabel tone={DISK_STATES[state].tone}>{DISK_STATES[state].label}</StatusLabel>,
    sortValue: ({ state }) => state,
  },
  {
    header: 'Used',
    align: 'right',
    cell: ({ usedBytes, sizeBytes }) =>
      `${usedBytes === null ? 'Unknown' : formatBytes(usedBytes)} of ${formatBytes(sizeBytes)}`,
    sortValue: ({ usedBytes }) => usedBytes,
  },
  {
    header: 'Latency',
    align: 'right',
    cell: ({ latencyMs }) => (latencyMs === null ? <span className="text-soft">Unknown</span> : `${latencyMs} ms`),
    sortValue: ({ latencyMs }) => latencyMs,
  },
];

/** The rows have actions only while the storage is enabled. */
export const StorageTables = ({ status: { state, hosts }, busyReason: disabledReason, open }: TablesProps) => {
  const disks = hosts.flatMap(({ name, disks }) => disks.map((disk) => ({ ...disk, host: name })));
  const toRemoval = (risk: string | undefined) => ({
    label: 'Remove…',
    icon: Trash2,
    isDanger: true,
    disabledReason: disabledReason ?? (risk === undefined ? null : `Not possible, because ${risk}.`),
  });
  const toRestart = (noun: string, daemon: string, label: string): MenuAction => ({
    label: `Restart ${noun}…`,
    icon: RotateCw,
    onSelect: () => open({ action: 'restartDaemon', daemon, label }),
  });
  const listHostActions = ({ name, monitor, disks, removalRisk }: StorageHost): MenuAction[] => {
    // While Ceph does not respond, the status lists neither monitors nor disks.
    const mayHaveMonitor = monitor !== null || disks.length === 0;
    const restarts = [
      toRestart('monitor', `mon.${name}`, `the Ceph monitor of ${name}`),
      toRestart('manager', `mgr.${name}`, `the Ceph manager of ${name}`),
    ];
    return [
      ...(mayHaveMonitor ? restarts : []),
      { ...toRemoval(removalRisk), onSelect: () => open({ action: 'removeHost', name }) },
    ];
  };
  const renderHostMenu = (host: StorageHost) => (
    <ActionMenu name={`host ${host.name}`} actions={listHostActions(host)} />
  );
  const listDiskActions = (disk: HostDisk): MenuAction[] => [
    toRestart('OSD', `osd.${disk.osd}`, `OSD ${disk.osd} of ${disk.host}`),
    { label: 'Replace…', icon: Replace, disabledReason, onSelect: () => open({ action: 'add', replaces: disk }) },
    disk.state === 'removing'
      ? { label: 'Keep…', icon: Undo2, disabledReason, onSelect: () => open({ action: 'keepDisk', disk }) }
      : { ...toRemoval(disk.removalRisk), onSelect: () => open({ action: 'removeDisk', disk }) },
  ];
  const renderDiskMenu = (disk: HostDisk) => <ActionMenu name={`OSD ${disk.osd}`} actions={listDiskActions(disk)} />;
  const isEnabled = state === 'enabled';
  return (
    <div className="grid grid-cols-1 items-start gap-4 wide:grid-cols-2">
      <Panel title="Storage hosts" flush>
        <DataTable
          label="Storage hosts"
          rows={hosts}
          getRowId={({ name }) => name}
          columns={HOST_COLUMNS}
          actions={isEnabled ? renderHostMenu : undefined}
          isWide
        />
      </Panel>
      <Panel title="Replicated disks" flush>
        <DataTable
          label="Replicated disks"
          rows={disks}
          getRowId={({ osd }) => String(osd)}
          columns={DISK_COLUMNS}
          actions={isEnabled ? renderDiskMenu : undefined}
          isWide
        />
      </Panel>
    </div>
  );
};
