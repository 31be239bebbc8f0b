// Selects the dialog for each action on replicated storage, and contains the plain confirmations.

import { DEFAULT_STORAGE_POOL } from '@quorate/core/api/storage';
import { ROTATE_KEYS_KIND } from '@quorate/core/storage/key-types';
import type { CephRelease, StorageDisk, StorageStatus } from '@quorate/core/storage/schemas';
import { Trash2 } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { ProtectDialog } from '../../components/protect-dialog';
import { TextField } from '../../ui/text-field';
import { DiskWizard } from './disk-wizard';
import { refreshStorage } from './storage-queries';

export type HostDisk = StorageDisk & { readonly host: string };
export type StorageDialogRequest =
  | { readonly action: 'enable' | 'resume' | 'attach' | 'protect' | 'rotateKeys' }
  | { readonly action: 'add'; readonly replaces?: HostDisk }
  | { readonly action: 'removeDisk' | 'keepDisk'; readonly disk: HostDisk }
  | { readonly action: 'removeHost'; readonly name: string }
  | { readonly action: 'restartDaemon'; readonly daemon: string; readonly label: string }
  | { readonly action: 'reserve'; readonly isReleased: boolean }
  | { readonly action: 'acknowledge'; readonly release: CephRelease };
export type OpenDialog = (request: StorageDialogRequest) => void;

type Closable = { readonly onClose: () => void };
type StatusProps = Closable & { readonly status: StorageStatus };
type DiskProps = Closable & { readonly disk: HostDisk };

const COMMON = { rule: 'admin', refresh: refreshStorage, awaitRefresh: true } as const;

export const StorageDialog = ({ request, ...props }: StatusProps & { readonly request: StorageDialogRequest }) => {
  switch (request.action) {
    case 'enable':
      return <DiskWizard {...props} />;
    case 'add':
      return <DiskWizard {...props} replaces={request.replaces} />;
    case 'resume':
      return <ResumeDialog {...props} />;
    case 'attach':
      return <AttachDialog {...props} />;
    case 'protect':
      return <ProtectDialog pool={props.status.pool ?? DEFAULT_STORAGE_POOL} onClose={props.onClose} />;
    case 'removeDisk':
      return <RemoveDiskDialog {...request} {...props} />;
    case 'keepDisk':
      return <KeepDiskDialog {...request} {...props} />;
    case 'removeHost':
      return <RemoveHostDialog {...request} {...props} />;
    case 'restartDaemon':
      return <RestartDaemonDialog {...request} {...props} />;
    case 'reserve':
      return <ReserveDialog {...request} {...props} />;
    case 'rotateKeys':
      return <RotateKeysDialog {...props} />;
    case 'acknowledge':
      return <AcknowledgeDialog {...request} {...props} />;
  }
};

const ResumeDialog = ({ status: { pool, network }, onClose }: StatusProps) => (
  <ConfirmDialog
    {...COMMON}
    title="Resume the setup of replicated storage?"
    verb="Resume setup"
    variant="primary"
    request={(api) => api.storage.enable.mutate}
    input={{ disks: [], pool: pool ?? undefined, network: network ?? undefined }}
    errorTitle="Failed to resume the setup"
    onClose={onClose}
  >
    <p>The setup continues with the disks that were confirmed when it started. No other disk is erased.</p>
  </ConfirmDialog>
);

const AttachDialog = ({ status, onClose }: StatusProps) => {
  const [pool, setPool] = useState(status.pool ?? DEFAULT_STORAGE_POOL);
  return (
    <ConfirmDialog
      {...COMMON}
      title="Attach the replicated storage?"
      verb="Attach"
      variant="primary"
      request={(api) => api.storage.attach.mutate}
      input={{ pool: pool.trim() }}
      errorTitle="Failed to attach the storage"
      onClose={onClose}
    >
      <p>Quorate reads the hosts and disks from Ceph, and creates the storage pool again. No disk is erased.</p>
      <TextField
        label="Storage pool"
        hint="Use the name that the pool had before."
        mono
        autoComplete="off"
        value={pool}
        onValue={setPool}
      />
    </ConfirmDialog>
  );
};

const RemoveDiskDialog = ({ disk: { id, host, osd }, onClose }: DiskProps) => (
  <ConfirmDialog
    {...COMMON}
    title={`Remove disk ${id} of ${host}?`}
    name={id}
    verb="Remove disk"
    icon={Trash2}
    request={(api) => api.storage.removeDisk.mutate}
    input={{ osd }}
    errorTitle="Failed to remove the disk"
    onClose={onClose}
  >
    <p>
      The data of the disk is copied to the other disks while VMs keep running. The disk is removed only when its data
      is safe. Until then, you can keep the disk.
    </p>
  </ConfirmDialog>
);

const KeepDiskDialog = ({ disk: { id, host, osd }, onClose }: DiskProps) => (
  <ConfirmDialog
    {...COMMON}
    title={`Keep disk ${id} of ${host}?`}
    verb="Keep disk"
    variant="primary"
    request={(api) => api.storage.keepDisk.mutate}
    input={{ osd }}
    errorTitle="Failed to keep the disk"
    onClose={onClose}
  >
    <p>The removal is canceled, and Ceph stores data on the disk again.</p>
  </ConfirmDialog>
);

const RemoveHostDialog = ({ name, onClose }: Closable & { readonly name: string }) => (
  <ConfirmDialog
    {...COMMON}
    title={`Remove ${name} from the replicated storage?`}
    name={name}
    verb="Remove host"
    icon={Trash2}
    request={(api) => api.storage.removeHost.mutate}
    input={{ name }}
    errorTitle="Failed to remove the host"
    onClose={onClose}
  >
    <p>
      All replicated disks of the host are removed when their data is safe on other hosts. The host does not need to be
      online, and it stays in the cluster.
    </p>
  </ConfirmDialog>
);

const RestartDaemonDialog = ({ daemon, label, onClose }: Closable & Readonly<Record<'daemon' | 'label', string>>) => (
  <ConfirmDialog
    {...COMMON}
    title={`Restart ${label}?`}
    verb="Restart"
    variant="primary"
    request={(api) => api.storage.restartDaemon.mutate}
    input={{ daemon }}
    errorTitle="Failed to restart the daemon"
    onClose={onClose}
  >
    <p>
      VMs keep running, but their writes can pause for some seconds. Quorate rejects a restart that would stop the
      storage.
    </p>
  </ConfirmDialog>
);

const ReserveDialog = ({ isReleased, onClose }: Closable & { readonly isReleased: boolean }) => (
  <ConfirmDialog
    {...COMMON}
    title={isReleased ? 'Release the reserve?' : 'Restore the reserve?'}
    verb={isReleased ? 'Release reserve' : 'Restore reserve'}
    variant={isReleased ? 'danger' : 'primary'}
    request={(api) => api.storage.setReserve.mutate}
    input={{ isReleased }}
    errorTitle="Failed to change the reserve"
    onClose={onClose}
  >
    <p>
      {isReleased
        ? 'A full pool can then use 2% more of each disk, so that you can delete VMs, disks or snapshots. Running VMs also write to this space, so first stop the VMs that filled the pool.'
        : 'Ceph stops writes at the usual limit again. Free space or add disks first, so that the pool is below that limit.'}
    </p>
  </ConfirmDialog>
);

const RotateKeysDialog = ({ onClose }: Closable) => (
  <ConfirmDialog
    {...COMMON}
    title="Rotate the keys of Ceph's daemons?"
    verb="Rotate keys"
    variant="primary"
    request={(api) => api.tasks.start.mutate}
    input={{ kind: ROTATE_KEYS_KIND }}
    errorTitle="Failed to start the rotation"
    onClose={onClose}
  >
    <p>The daemons restart one at a time. VMs keep running, but their writes can pause for some seconds.</p>
  </ConfirmDialog>
);

const AcknowledgeDialog = ({ release: { version, notice }, onClose }: Closable & { readonly release: CephRelease }) => (
  <ConfirmDialog
    {...COMMON}
    title={`Acknowledge the notice about Ceph ${version}?`}
    verb="Acknowledge"
    variant="primary"
    request={(api) => api.storage.acknowledgeRelease.mutate}
    input={{ version }}
    errorTitle="Failed to acknowledge the notice"
    onClose={onClose}
  >
    <p>{notice}</p>
    <p>The health check stops reporting this release.</p>
  </ConfirmDialog>
);
