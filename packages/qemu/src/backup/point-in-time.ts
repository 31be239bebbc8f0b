/**
 * Exports the disks of a running VM over NBD as they were at one instant, while the guest continues to write.
 *
 * During a backup, each disk has these block nodes:
 *
 *     guest device -> switch -> filter (copy-before-write) -> disk
 *     NBD export   -> view   -> filter                     -> scratch
 *
 * The filter copies a block to the scratch file before the guest overwrites it. If that fails, reads from the view fail
 * and the guest's write succeeds. A device can be moved to another node only one at a time, so each device first gets a
 * pass-through node, the switch. One `blockdev-reopen` then points all switches at their filters.
 */

import { dirname } from 'node:path';
import { MIB } from '@quorate/core/units';
import { withTimeout } from '@quorate/kit/abort';
import { stat, truncate } from '@quorate/kit/isolated-fs';
import * as z from 'zod';
import { withoutBackupPrefix } from '../arguments';
import { allowGuestWrites, readMount } from '../disk-access';
import type { DiskTool } from '../disk-tool';
import { withPassedFiles } from '../pass-file';
import type { Qmp } from '../qmp';
import { type BlockNode, CHANGED_BITMAP, queryBlockNodes, removeTemporaryBitmaps } from './bitmaps';
import { openExport, type Process, removeExportSocket, startExportServer } from './export-server';

type Role = 'switch' | 'filter' | 'view' | 'scratch';

/** The longest time that a guest's write waits for the scratch file. Guests typically time out after 30 seconds. */
const COPY_TIMEOUT_SECONDS = 10;
const RELEASE_TIMEOUT_MS = 30_000;
/**
 * The cluster size of the scratch file, which is the unit in which the filter copies. No request to a view may cross a
 * cluster boundary: QEMU 7.2 answers from the current disk if a request starts in a copied cluster and continues into
 * one that is not copied. For the same reason, the view's block status is not used.
 */
const CLUSTER_BYTES = 256 * 1_024;
const SECTOR_BYTES = 512;
const BlocksSchema = z.array(
  z.object({ qdev: z.string().optional(), inserted: z.object({ 'node-name': z.string() }).optional() }),
);

const nodeName = (role: Role, disk: string): string => `backup-${role}-${disk}`;

/** These commands wait for the guest's disk requests. After a timeout, the cleanup could not know their effect. */
const run = (qmp: Qmp, command: string, args = {}) => qmp.run(command, args, { timeoutMs: null });

const describeSwitch = (disk: string, file: string) => ({
  driver: 'raw',
  'node-name': nodeName('switch', disk),
  file,
  discard: 'unmap',
});

/** Moves the guest's device from one block node to another. Does nothing if no device uses `from`. */
const moveDevice = async (qmp: Qmp, from: string, to: string): Promise<void> => {
  const blocks = BlocksSchema.parse(await run(qmp, 'query-block'));
  const path = blocks.find(({ inserted }) => inserted?.['node-name'] === from)?.qdev;
  if (path !== undefined) await run(qmp, 'qom-set', { path, property: 'drive', value: to });
};

/**
 * Adds the nodes for one disk, without affecting the guest's writes yet. Call `removePointInTime` afterward, also if
 * this fails.
 *
 * @param scratch - A temporary file, which the caller can delete as soon as this returns. QEMU writes at most about
 *   `maxBytes` to the file, even if the agent dies.
 */
export const preparePointInTime = async (
  vm: Process & { readonly signal: AbortSignal },
  disk: BlockNode,
  { path, maxBytes, tool }: { readonly path: string; readonly maxBytes: number; readonly tool: DiskTool },
): Promise<void> => {
  const { qmp, signal } = vm;
  const name = disk['node-name'];
  const sizeBytes = disk.image['virtual-size'];
  await tool.create({ path, format: 'qcow2', sizeBytes, base: null, clusterBytes: CLUSTER_BYTES }, signal);
  const size = Math.ceil(((await stat(path)).size + maxBytes) / MIB) * MIB;
  await truncate(path, size);
  await allowGuestWrites(path, (await readMount(dirname(path))).fileSystem);
  await withPassedFiles(vm, async (pass) => {
    const file = { driver: 'file', filename: await pass(path, { isWritable: true }), locking: 'off' };
    await run(qmp, 'blockdev-add', {
      driver: 'qcow2',
      'node-name': nodeName('scratch', name),
      'auto-read-only': false,
      cache: { 'no-flush': true },
      backing: null,
      // A raw node with a size rejects writes beyond that size.
      file: { driver: 'raw', size, file },
    });
  });
  await run(qmp, 'blockdev-add', {
    driver: 'copy-before-write',
    'node-name': nodeName('filter', name),
    file: name,
    target: nodeName('scratch', name),
    discard: 'unmap',
    'on-cbw-error': 'break-snapshot',
    'cbw-timeout': COPY_TIMEOUT_SECONDS,
  });
  await run(qmp, 'blockdev-add', describeSwitch(name, name));
  await moveDevice(qmp, name, nodeName('switch', name));
};

/** Sets the point in time of all prepared disks, and starts the NBD server. */
export const startPointInTime = async ({ qmp, dir }: Process, disks: readonly BlockNode[]): Promise<void> => {
  const options = disks.map(({ 'node-name': name }) => describeSwitch(name, nodeName('filter', name)));
  await run(qmp, 'blockdev-reopen', { options });
  await startExportServer({ qmp, dir });
};

/**
 * Opens a disk as of the point in time. QEMU rejects this if any writer can bypass the filter. `listChanged` requires
 * `hasChanges`, which says that the disk has a `CHANGED_BITMAP`.
 */
export const openPointInTime = async (
  { qmp, dir, signal }: Process & { readonly signal: AbortSignal },
  { 'node-name': disk }: BlockNode,
  { hasChanges }: { readonly hasChanges: boolean },
) => {
  const viewNode = nodeName('view', disk);
  const scratchNode = nodeName('scratch', disk);
  await run(qmp, 'blockdev-add', { driver: 'snapshot-access', 'node-name': viewNode, file: nodeName('filter', disk) });
  for (const name of [viewNode, scratchNode, disk]) {
    const bitmaps = name === disk && hasChanges ? [CHANGED_BITMAP] : [];
    await run(qmp, 'block-export-add', { type: 'nbd', id: `export-${name}`, 'node-name': name, bitmaps });
  }
  const connect = (name: string, bitmap?: string) => openExport(dir, { name, bitmap }, signal);
  async function* listExtents(name: string, bitmap?: string) {
    const client = await connect(name, bitmap);
    try {
      yield* client.listExtents();
    } finally {
      client.close();
    }
  }
  const view = await connect(viewNode);
  return {
    sizeBytes: view.sizeBytes,
    read: async (target: Buffer, offset: number): Promise<void> => {
      for (let done = 0; done < target.length;) {
        const part = target.subarray(done, done + CLUSTER_BYTES - ((offset + done) % CLUSTER_BYTES));
        await view.read(part, offset + done);
        done += part.length;
      }
    },
    /** Lists the ranges that may contain data. The ranges can overlap. */
    async *listData() {
      // Data is copied to the scratch file before it leaves the disk, so this order misses nothing.
      yield* listExtents(disk);
      yield* listExtents(scratchNode);
      // This read fails if any copy has failed.
      await view.read(Buffer.alloc(SECTOR_BYTES), 0);
    },
    listChanged: () => listExtents(disk, CHANGED_BITMAP),
    close: view.close,
  };
};

/** Removes whatever an unfinished or finished backup has added to the process, except the bitmaps of stored backups. */
export const removePointInTime = async ({ qmp, dir }: Process): Promise<void> => {
  const nodes = await queryBlockNodes(qmp);
  const names = nodes.map((node) => node['node-name']);
  const disks = new Set(names.filter((name) => withoutBackupPrefix(name) !== name).map(withoutBackupPrefix));
  // Without these nodes, a running NBD server belongs to an incoming migration. With them, it may not have started yet.
  if (disks.size > 0) await run(qmp, 'nbd-server-stop').catch(() => undefined);
  for (const disk of disks) {
    const remove = async (role: Role, successor?: string): Promise<void> => {
      const name = nodeName(role, disk);
      if (!names.includes(name)) return;
      await retryWhileInUse(qmp, async () => {
        if (successor !== undefined) await moveDevice(qmp, name, successor);
        await run(qmp, 'blockdev-del', { 'node-name': name });
      });
    };
    await remove('view');
    // `blockdev-reopen` is not used here, because it fails if the disk cannot be flushed, such as in a full pool.
    await remove('switch', nodeName('filter', disk));
    await remove('filter', disk);
    await remove('scratch');
  }
  await removeTemporaryBitmaps(qmp, nodes);
  await removeExportSocket(dir);
};

/** QEMU frees exports and unplugged devices in the background, and their nodes are in use until then. */
const retryWhileInUse = async (qmp: Qmp, step: () => Promise<void>): Promise<void> => {
  const tryStep = () =>
    step().then(
      () => true,
      () => null,
    );
  await qmp.until(tryStep, { signal: withTimeout(undefined, RELEASE_TIMEOUT_MS), everyMs: 20 }).catch(step);
};
