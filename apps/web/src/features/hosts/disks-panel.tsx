import type { ListHostDisksOutput } from '@quorate/core/api/host-disks';
import {
  type Disk,
  describeMembers,
  describeMirror,
  describeMount,
  getMountPoint,
  type OtherArray,
  type Smart,
} from '@quorate/core/hosts/disks';
import { formatBytes } from '@quorate/core/text/format';
import { useQuery } from '@tanstack/react-query';
import { Eraser, Network, Plus, Replace, Trash2, Unplug } from 'lucide-react';
import { useState } from 'react';
import { ClusterLink } from '../../components/compute-components';
import { ReadFailure } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { useTRPC } from '../../lib/api-context';
import { capitalize, formatList } from '../../lib/format';
import { pageLink } from '../../lib/page-link';
import { LIVE_SLOW } from '../../lib/query-options';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { type Column, DataTable } from '../../ui/data-table';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import type { Tone } from '../../ui/tone';
import { DiskDialog, type DiskDialogRequest, type NfsResult } from './disk-dialogs';
import { ManagedHost } from './managed-host';

type Mount = ListHostDisksOutput['mounts'][number];

const SMART_LABELS: Record<Smart['status'], readonly [Tone, string]> = {
  passed: ['ok', 'Passed'],
  warning: ['warning', 'Warning'],
  failing: ['critical', 'Failing'],
  unknown: ['neutral', 'Unknown'],
};
const MOUNT_KINDS: Record<Mount['kind'], string> = { disk: 'One disk', mirror: 'Mirror', nfs: 'NFS' };

const MIRROR_TONES: Record<OtherArray['state'], Tone> = {
  healthy: 'ok',
  syncing: 'info',
  rebuilding: 'warning',
  degraded: 'critical',
  inactive: 'critical',
  unprotected: 'neutral',
  unknown: 'neutral',
};

const Detail = ({ children }: { readonly children: string }) => (
  <span className="block text-xs font-normal wrap-anywhere text-soft">{children}</span>
);

const describeSmart = ({
  smart: { reasons, temperatureCelsius, wearPercent, reallocatedSectors },
  isRotational,
}: Disk): string =>
  [
    ...reasons,
    ...(temperatureCelsius === null ? [] : [`${temperatureCelsius} °C`]),
    ...(wearPercent === null ? [] : [`${wearPercent}% worn`]),
    ...(wearPercent === null && !isRotational ? ['wear unknown'] : []),
    ...(reallocatedSectors ? [`reallocated sectors: ${reallocatedSectors}`] : []),
  ].join(', ');

const DISK_COLUMNS: Column<Disk>[] = [
  {
    header: 'Disk',
    cell: ({ id, path, model }) => (
      <>
        <span className="font-mono wrap-anywhere">{id}</span>
        <Detail>{model === null ? path : `${path}, ${model}`}</Detail>
      </>
    ),
    sortValue: ({ id }) => id,
  },
  {
    header: 'Size',
    align: 'right',
    cell: ({ sizeBytes }) => formatBytes(sizeBytes),
    sortValue: (disk) => disk.sizeBytes,
  },
  {
    header: 'SMART',
    cell: (disk) => (
      <>
        <StatusLabel tone={SMART_LABELS[disk.smart.status][0]}>{SMART_LABELS[disk.smart.status][1]}</StatusLabel>
        <Detail>{capitalize(describeSmart(disk))}</Detail>
      </>
    ),
  },
  {
    header: 'Use',
    cell: ({ use, contents }) => (
      <>
        {use === null ? `Available${contents.length > 0 ? ', but not empty' : ''}` : capitalize(use.message)}
        <Detail>{use?.kind === 'pool' || use?.kind === 'system' ? '' : contents.join(', ')}</Detail>
      </>
    ),
  },
];

const getMountTone = ({ state, mirror }: Mount): Tone =>
  state === 'mounted' ? MIRROR_TONES[mirror?.state ?? 'healthy'] : 'critical';

const describeStorage = ({ kind, source, disks, mirror }: Mount): string => {
  if (kind === 'nfs') return source;
  return (mirror ? describeMembers(mirror) : disks.join(', ')) || 'No disk is present';
};

const MOUNT_COLUMNS: Column<Mount>[] = [
  {
    header: 'Storage pool',
    cell: ({ pool, isRegistered }) => (
      <>
        {isRegistered ? (
          <ClusterLink href={pageLink('/storage', { name: pool })}>{pool}</ClusterLink>
        ) : (
          `${pool} (not registered)`
        )}
        <Detail>{getMountPoint(pool)}</Detail>
      </>
    ),
    sortValue: ({ pool }) => pool,
  },
  { header: 'Type', cell: ({ kind }) => MOUNT_KINDS[kind] },
  {
    header: 'State',
    cell: (mount) => <StatusLabel tone={getMountTone(mount)}>{capitalize(describeMount(mount))}</StatusLabel>,
  },
  { header: 'Storage', cell: describeStorage },
];

const ARRAY_COLUMNS: Column<OtherArray>[] = [
  { header: 'Array', cell: ({ name, isInUse }) => (isInUse ? name : `${name} (not in use)`) },
  { header: 'Type', cell: ({ kind }) => kind },
  { header: 'State', cell: ({ state }) => <StatusLabel tone={MIRROR_TONES[state]}>{capitalize(state)}</StatusLabel> },
  { header: 'Disks', cell: (array) => describeMembers(array) || 'Not listed' },
];

/** The tab of a host that shows its disks, and the pools that Quorate has created or mounted on it. */
export const DisksPanel = ({ name }: { readonly name: string }) => (
  <ManagedHost name={name} renderReadOnly={(problem) => <CurrentDisks name={name} problem={problem} />}>
    {({ disks }, problem) =>
      problem === null ? (
        <CurrentDisks name={name} />
      ) : (
        <Panel title="Last known disks">
          <p>{disks.disks.map(({ id, smart }) => `${id} (SMART ${smart.status})`).join(', ') || 'None'}</p>
        </Panel>
      )
    }
  </ManagedHost>
);

const CurrentDisks = ({ name, problem }: { readonly name: string; readonly problem?: string }) => {
  const { data, error } = useQuery(useTRPC().hostDisks.list.queryOptions({ name }, LIVE_SLOW));
  const disabledReason = usePageContext().disabledReasonFor('admin') ?? problem ?? null;
  // The request keeps the list from the time of the click, so an erase applies only to the content that was shown.
  const [request, setRequest] = useState<DiskDialogRequest | null>(null);
  const [result, setResult] = useState<NfsResult | null>(null);
  if (!data)
    return error ? (
      <ReadFailure error={error} subject="The disks" hasStaleData={false} />
    ) : (
      <Skeleton className="h-40" />
    );
  const available = data.disks.filter(({ use }) => use === null);
  const eraseReason = disabledReason ?? (available.length === 0 ? 'The host has no available disk.' : null);
  const listActions = (mount: Mount) => {
    const open = (action: 'delete' | 'unmount') => () => setRequest({ action, name, available, mount });
    const replace = {
      label: 'Replace a disk…',
      icon: Replace,
      disabledReason: eraseReason,
      onSelect: () => setRequest({ action: 'replace', name, available, pool: mount.pool, mirror: mount.mirror }),
    };
    const erase = {
      label: 'Delete and erase…',
      icon: Trash2,
      isDanger: true,
      disabledReason,
      onSelect: open('delete'),
    };
    const unmount = { label: 'Unmount on all hosts…', icon: Unplug, disabledReason, onSelect: open('unmount') };
    return { disk: [erase], mirror: [replace, erase], nfs: [unmount] }[mount.kind];
  };
  const renderWipeButton = ({ id, oldStorage }: Disk) => {
    if (oldStorage === undefined) return null;
    const disks = data.disks.filter((disk) => disk.id === id || oldStorage.otherDisks.includes(disk.id));
    const blocked = disks.find((disk) => disk.fingerprint === null);
    return (
      <Button
        size="small"
        icon={Eraser}
        aria-label={`Wipe ${id}`}
        disabledReason={disabledReason ?? (blocked ? `Disk ${blocked.id} ${blocked.use?.message}.` : null)}
        onClick={() => setRequest({ action: 'wipe', name, disks })}
      >
        Wipe
      </Button>
    );
  };
  const buttons = (
    <>
      <Button
        size="small"
        icon={Network}
        disabledReason={disabledReason}
        onClick={() => setRequest({ action: 'mount' })}
      >
        Mount NFS export
      </Button>
      <Button
        size="small"
        variant="primary"
        icon={Plus}
        disabledReason={eraseReason}
        onClick={() => setRequest({ action: 'create', name, available })}
      >
        Create pool on disks
      </Button>
    </>
  );
  return (
    <>
      <ReadFailure error={error} subject="The disks" hasStaleData />
      {data.missingPackages.length > 0 && (
        <Notice tone="warning" title="Some disk features are not available">
          The host lacks these packages: {formatList(data.missingPackages)}.
        </Notice>
      )}
      {result && <SkippedNodes {...result} />}
      <SystemMirrorPanel {...data} onReplace={setRequest} />
      <OtherArraysPanel arrays={data.otherArrays} />
      <Panel title="Physical disks" flush>
        {data.disks.length === 0 ? (
          <p className="p-4 text-soft">The host reports no disks.</p>
        ) : (
          <DataTable
            label="Physical disks"
            rows={data.disks}
            getRowId={({ id }) => id}
            columns={DISK_COLUMNS}
            {...(data.disks.some(({ oldStorage }) => oldStorage) && { actions: renderWipeButton })}
            isWide
          />
        )}
      </Panel>
      <Panel title="Mounted storage" actions={buttons} flush>
        {data.mounts.length === 0 ? (
          <p className="p-4 text-soft">No storage is mounted.</p>
        ) : (
          <DataTable
            label="Mounted storage"
            rows={data.mounts}
            getRowId={({ pool }) => pool}
            columns={MOUNT_COLUMNS}
            actions={(mount) => <ActionMenu name={mount.pool} actions={listActions(mount)} />}
          />
        )}
      </Panel>
      {request && <DiskDialog request={request} onNfsResult={setResult} onClose={() => setRequest(null)} />}
    </>
  );
};

const SystemMirrorPanel = ({
  name,
  disks,
  systemMirror: mirror,
  onReplace,
}: ListHostDisksOutput & { readonly onReplace: (request: DiskDialogRequest) => void }) => {
  const { disabledReasonFor } = usePageContext();
  if (mirror === undefined) return null;
  // The dialog proposes the first disk. A disk that was only missing is the best choice, and a failed one the worst.
  const getRank = ({ id, use }: Disk) => {
    if (mirror.members.some((member) => member.id === id && member.state === 'stale')) return 0;
    return use === null ? 1 : 2;
  };
  const available = disks
    .filter(({ use, systemCopy }) => use === null || systemCopy !== undefined)
    .sort((a, b) => getRank(a) - getRank(b));
  const getDisabledReason = (): string | null => {
    if (!mirror.isReplaceable) return "Quorate's installer has not created this mirror. Replace its disks with mdadm.";
    return disabledReasonFor('admin') ?? (available.length === 0 ? 'The host has no available disk.' : null);
  };
  const button = (
    <Button
      size="small"
      icon={Replace}
      disabledReason={getDisabledReason()}
      onClick={() => onReplace({ action: 'replace', name, available, pool: null, mirror })}
    >
      Replace a system disk
    </Button>
  );
  return (
    <Panel title="System mirror" actions={button}>
      <div className="flex flex-wrap items-center gap-x-4 gap-y-1">
        <StatusLabel tone={MIRROR_TONES[mirror.state]}>{capitalize(describeMirror(mirror))}</StatusLabel>
        <span className="wrap-anywhere">{describeMembers(mirror)}</span>
      </div>
    </Panel>
  );
};

const OtherArraysPanel = ({ arrays }: { readonly arrays: OtherArray[] | undefined }) =>
  arrays && (
    <Panel title="RAID arrays" flush>
      <DataTable
        label="RAID arrays"
        rows={arrays}
        getRowId={({ kind, name }) => `${kind}/${name}`}
        columns={ARRAY_COLUMNS}
      />
    </Panel>
  );

const SkippedNodes = ({ action, pool, skipped }: NfsResult) =>
  skipped.length > 0 && (
    <Notice tone="warning" role="status" title={`Storage pool ${pool} was not ${action}ed on some hosts`}>
      {skipped.map(({ node, reason }) => (
        <p key={node}>{`${node}: ${reason}`}</p>
      ))}
    </Notice>
  );
