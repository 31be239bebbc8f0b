/** A test node with the backup service, real QEMU processes and real restic repositories. */
import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { existsSync, mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { type BackupFile, backupCalls } from '@quorate/core/vm-backups/backup-calls';
import { type RepositoryAccess, repositoryCalls } from '@quorate/core/vm-backups/repository-calls';
import type { VmSpec, Volume } from '@quorate/core/vms/vm';
import { getAttachedSlots } from '@quorate/core/vms/vm-disks';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { createTestLauncher, installedQemu } from '@quorate/qemu/testing/installed';
import { startBackupService } from '../backups/service';
import { createPoolService } from '../pools/service';
import { createRepositoryService, type Repositories } from '../repositories/service';
import type { GuestAgent } from '../vms/guest-agent';
import type { VmService } from '../vms/service';
import { openTestNode } from './test-node';

type BackupOptions = {
  /** The name of the repository. */
  readonly to?: string;
  readonly isFull?: boolean;
  readonly excludedSlots?: number[];
  /** Runs after the backup's point in time, and before any disk is read. */
  readonly during?: () => Promise<unknown>;
  readonly signal?: AbortSignal;
};
type Backup = { readonly repository: RepositoryAccess; readonly snapshotId: string; readonly files: BackupFile[] };

/** Returns a volume in the pool `local`, or in another pool under the node's directory. */
export const testVolume = (name: string, format: Volume['format'] = 'qcow2', pool = 'local'): Volume => ({
  pool: { name: pool, type: 'dir', path: null },
  name,
  format,
});

/** Starts the node. If the tests run as root, QEMU changes its user. `whileFrozen` replaces the guest agent's freeze. */
export const openBackupNode = async (guest: Partial<Pick<GuestAgent, 'whileFrozen'>> = {}) => {
  const launcher = await createTestLauncher();
  let beforeFirstDisk: BackupOptions['during'];
  const node = await openTestNode({ launcher }, (context, vms) => {
    // The test node keeps its pools directly in its directory, and the pool service expects them in `pools`.
    if (!existsSync(join(context.dir, 'pools'))) symlinkSync('.', join(context.dir, 'pools'));
    const pools = createPoolService(context);
    const service = createRepositoryService(context, { pools, proxySettings: DIRECT });
    const write: Repositories['write'] = (access, signal, work) =>
      service.write(access, signal, (writer) =>
        work({
          ...writer,
          addDisk: async (disk) => {
            if (disk.name === 'disk0.raw') await beforeFirstDisk?.();
            return writer.addDisk(disk);
          },
        }),
      );
    const repositories = { ...service, write };
    const use: VmService['use'] = (target, signal, work) =>
      vms.use(target, signal, (vm, lockSignal) =>
        work({ ...vm, guestAgent: vm.guestAgent && { ...vm.guestAgent, ...guest } }, lockSignal),
      );
    return startBackupService(context, { qemu: installedQemu, launcher, pools, vms: { ...vms, use }, repositories });
  });
  mkdirSync(join(node.dir, 'local'), { recursive: true });
  const getPath = ({ pool, name }: Volume): string => join(node.dir, pool.name, name);
  const initialized = new Set<string>();

  const backUp = async ({ spec }: { readonly spec: VmSpec }, options: BackupOptions = {}) => {
    const { to: name = 'repository', isFull, excludedSlots, during, signal } = options;
    const repository = {
      destination: { kind: 'pool', pool: testVolume(name).pool, name },
      password: 'p'.repeat(43),
    } as const;
    if (!initialized.has(name)) await node.call(repositoryCalls.init, { repository, create: true });
    initialized.add(name);
    beforeFirstDisk = during;
    const metadata = { manifest: '{}', timeMs: Date.now(), tags: [] };
    const input = { ...metadata, id: spec.id, repository, slots: getAttachedSlots(spec), excludedSlots, isFull };
    return { ...(await node.call(backupCalls.create, input, signal)), repository };
  };
  /** Restores one file of a backup, and returns the path of the new volume. */
  const restore = async (backup: Backup, name: string, volume = testVolume(randomUUID(), 'raw')): Promise<string> => {
    const files = backup.files.flatMap((file) => (file.name === name ? { ...file, volume } : []));
    await node.call(backupCalls.restore, { ...backup, files });
    return getPath(volume);
  };
  /** Creates a VM with the tiny test guest and an empty second disk, whose path is `dataPath`. */
  const createVmWithData = (sizeBytes: number, overrides: Partial<VmSpec> = {}, pool = 'local') => {
    const vm = node.createVm(overrides, pool);
    const volume = testVolume(`${vm.id}-data.qcow2`, 'qcow2', pool);
    execFileSync('qemu-img', ['create', '-q', '-f', 'qcow2', getPath(volume), String(sizeBytes)]);
    const spec: VmSpec = { ...vm.spec, disks: [...vm.spec.disks, { volume, sizeBytes, image: 'data' }] };
    return { ...vm, spec, dataPath: getPath(volume) };
  };
  return { ...node, getPath, backUp, restore, createVmWithData };
};
