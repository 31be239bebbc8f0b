/** Implements a storage pool as raw RBD images in a Ceph cluster. See DESIGN.md. */

import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { getPoolCapabilities } from '@quorate/core/storage/pool-types';
import type { PoolLocation } from '@quorate/core/vms/vm';
import { randomHex } from '@quorate/kit/ids';
import { stat, truncate } from '@quorate/kit/isolated-fs';
import { findStandaloneQcow2Problem } from '@quorate/qemu/disk-header';
import type { DiskLocation } from '@quorate/qemu/disk-location';
import { openOfflineDisk } from '@quorate/qemu/disks';
import { toRestoreMapName, toRestoringName } from '@quorate/qemu/restore-map';
import type { DriverContext, PoolDriver } from '../driver';
import { readSpace, requireNotFull } from './ceph-status';
import { type CephTools, createCephTools } from './ceph-tools';
import type { CephConnections } from './connections';
import type { RbdFencing } from './fencing';
import {
  copyImage,
  createDiskImages,
  createImage,
  describeImage,
  describeImages,
  findCurrentName,
  growImage,
  hasImage,
  type ImageContext,
  listNames,
  OBJECT_BYTES,
  readInfo,
  removeIfPresent,
  removeImage,
  requireSpace,
  sweepImages,
} from './images';

type RbdContext = Pick<DriverContext, 'nowMs' | 'tool'> & {
  readonly connections: CephConnections;
  readonly fencing: Pick<RbdFencing, 'waitForReleases'>;
  /** Like the method of the tools, but it starts no further process after it has succeeded once. */
  readonly requireQemuDriver: (ceph: CephTools) => Promise<void>;
  readonly searchPath: string;
  /** The node's local pool, which stores the temporary files. */
  readonly staging: Pick<PoolDriver, 'scratch' | 'withWorkspace'>;
  /** Aborts when the agent stops. */
  readonly signal: AbortSignal;
};
type Context = RbdContext & ImageContext;

const PING_TIMEOUT_MS = 15_000;
/** An address from a range for documentation (RFC 5737), which no real client has. */
const UNUSED_CLIENT_ADDRESS = '192.0.2.1:0/1';

/** Verifies that this node can write to the pool and can blocklist a client. Throws `POOL_UNUSABLE` or `POOL_FULL`. */
export const testRbdPool = async (pool: PoolLocation, ceph: CephTools): Promise<void> => {
  await ceph.requireQemuDriver();
  // The timeout is shorter than the replica's, so that the user learns that Ceph is the cause.
  await ceph.rbd(['ls', `${pool.path}`], { timeoutMs: 15_000 });
  await requireNotFull(ceph);
  const object = `quorate.test.${randomHex(8)}`;
  await ceph.addKey(object, 'test');
  await ceph.removeObject(object);
  await ceph.blocklist(UNUSED_CLIENT_ADDRESS, 1);
};

export const createRbdDriver = (pool: PoolLocation, rbdContext: RbdContext): PoolDriver => {
  const { connections, searchPath, staging, tool } = rbdContext;
  const ceph = createCephTools(pool, searchPath, () => connections.getLogin(pool));
  const context = { ...rbdContext, pool, ceph };
  const withPool = <T>(work: () => Promise<T>): Promise<T> => connections.refresh(pool).then(work);
  const afterReleases = <T>(work: () => Promise<T>): Promise<T> =>
    rbdContext.fencing.waitForReleases(pool).then(() => withPool(work));
  const isOpen = (name: string) => afterReleases(async () => (await ceph.listWatchers(name)).length > 0);
  const locate: PoolDriver['locate'] = ({ name }) => ({ path: ceph.getPath(name), format: 'raw' });
  return {
    capabilities: getPoolCapabilities(pool),
    getPath: ceph.getPath,
    locate,
    openOffline: (volume, tools) => openOfflineDisk(locate(volume), tools),
    // Ceph blocks writes to a full pool instead of failing them.
    isFull: async () => false,
    restores: {
      isComplete: (name) => withPool(() => hasImage(context, name)),
      complete: (name) =>
        withPool(async () => void (await ceph.rbd(['rename', ...[toRestoringName(name), name].map(ceph.toSpec)]))),
      removeMap: (name) => afterReleases(() => removeIfPresent(context, toRestoreMapName(name))),
    },
    requireReadable: () => withPool(() => requireNotFull(ceph)),
    mark: () => withPool(() => testRbdPool(pool, ceph).then(() => true)),
    unmark: () => connections.forget(pool),
    space: () =>
      withPool(async () => {
        await rbdContext.requireQemuDriver(ceph);
        // The monitors report the space even if no OSD responds.
        await ceph.requireLogin();
        return readSpace(ceph);
      }),
    ping: async () => {
      try {
        await ceph.readObject('rbd_directory', PING_TIMEOUT_MS);
        return { kind: 'responding', rejectsFencedWrites: true };
      } catch (error) {
        if (isAppError(error, 'POOL_UNUSABLE') && error.data.isFinal === false) return { kind: 'lost', error };
        throw error;
      }
    },
    requireSpace: (bytes) => withPool(() => requireSpace(context, bytes)),
    names: () => withPool(() => listNames(context)),
    fileSize: (name) =>
      withPool(async () => (await readInfo(context, await findCurrentName(context, name)))?.size ?? null),
    describe: (name) => withPool(() => describeImage(context, name)),
    describeAll: (names) => withPool(() => describeImages(context, names)),
    isOpen,
    isInUse: ({ name }) => isOpen(name),
    createDisk: (disk, signal) => withPool(() => createDiskImages(context, disk, signal)),
    copy: (names, signal) => withPool(() => copyImage(context, names, signal)),
    create: (name, fill, needsBytes) =>
      withPool(async () => {
        if ((await readInfo(context, name)) !== null) return;
        await staging.scratch((path) => fill(path).then(() => importFile(context, path, name)), needsBytes);
      }),
    replace: (name, fill) =>
      withPool(() => staging.scratch((path) => fill(path).then(() => overwriteImage(context, path, name)))),
    withFile: (volume, use, signal) =>
      withPool(async () => {
        await requireNotFull(ceph);
        const from = locate(volume);
        const exportAndUse = async (path: string) => {
          await tool.convert({ from, to: { path, format: volume.format }, base: null }, { signal });
          return use(path);
        };
        return staging.scratch(exportAndUse, await tool.measure(from, signal));
      }),
    scratch: staging.scratch,
    withWorkspace: (use) =>
      withPool(() =>
        staging.withWorkspace((workspace) =>
          use({ ...workspace, publish: (path, name) => importFile(context, path, name) }),
        ),
      ),
    remove: (name) => afterReleases(() => removeImage(context, name)),
    sweep: () => withPool(() => sweepImages(context)),
  };
};

/** Validates the file from which a volume is created. The volume's name determines the format, never the content. */
const toSource = async (path: string, name: string): Promise<DiskLocation> => {
  if (!name.endsWith('.qcow2')) return { path, format: 'raw' };
  const problem = await findStandaloneQcow2Problem(path);
  if (problem !== null) throw new AppError('IMAGE_INVALID', { message: `${name} ${problem}` });
  return { path, format: 'qcow2' };
};

const importFile = async (context: Context, path: string, name: string): Promise<void> => {
  const { tool, signal } = context;
  const from = await toSource(path, name);
  const [sizeBytes, needsBytes] = await Promise.all([tool.readSize(from, signal), tool.measure(from, signal)]);
  const fill = (to: DiskLocation) => tool.convert({ from, to, base: null, isTargetEmpty: true }, { signal });
  await createImage(context, { name, format: from.format, sizeBytes, needsBytes, fill }, signal);
};

/** Ceph cannot replace an image atomically, but a seed or a TPM state fits into one atomic write. */
const overwriteImage = async (context: Context, path: string, name: string): Promise<void> => {
  const { ceph, staging, tool, signal } = context;
  const info = await readInfo(context, name);
  if (info === null) return importFile(context, path, name);
  await requireNotFull(ceph);
  await staging.scratch(async (raw) => {
    await tool.convert({ from: await toSource(path, name), to: { path: raw, format: 'raw' }, base: null }, { signal });
    const sizeBytes = Math.max(info.size, (await stat(raw)).size);
    if (sizeBytes > OBJECT_BYTES)
      throw new AppError('QUOTA_EXCEEDED', {
        message: `volume ${name} would exceed 4 MiB, which is the limit for TPM state in an RBD pool`,
        hint: "Delete some of the VM's snapshots.",
      });
    await truncate(raw, sizeBytes);
    if (sizeBytes > info.size) await growImage(context, name, sizeBytes);
    await ceph.writeOnce(name, raw, sizeBytes);
  });
};
