/**
 * Tracks which blocks of a running VM's disks have changed since a backup, with QEMU's dirty bitmaps.
 *
 * A bitmap's name contains the ID of a restic snapshot, and the bitmap marks at least every block in which the disk
 * differs from that snapshot. No bitmap is ever cleared, disabled or stored in a disk file. A bitmap disappears with
 * its process or block node, unless a live migration or `exportBitmaps` has copied it.
 */
import * as z from 'zod';
import { closeNode } from '../live-storage';
import type { Qmp } from '../qmp';

/** The number of destinations for which changes are tracked. The least recently used destination is dropped. */
export const MAX_TRACKED_DESTINATIONS = 4;
/** Records the writes since the backup that is in progress. */
const NEXT_BITMAP = 'backup-next';
/** A copy of the parent's bitmap that does not change while the backup reads it. */
export const CHANGED_BITMAP = 'backup-changed';
/** A bitmap takes 512 KiB of memory for each TiB of the disk. */
export const GRANULARITY_BYTES = 256 * 1_024;
/** The block node of a file that holds only bitmaps. */
const STORE_NODE = 'bitmap-store';
const TRACKING_NAME = /^backup:(\d+):(\w+):([0-9a-f]{64})$/;

const BitmapSchema = z.object({
  name: z.string().default(''),
  recording: z.boolean(),
  busy: z.boolean().optional(),
  persistent: z.boolean().optional(),
});
const NodesSchema = z.array(
  z.object({
    'node-name': z.string(),
    image: z.object({ 'virtual-size': z.number() }),
    'dirty-bitmaps': z.array(BitmapSchema).default([]),
  }),
);
export type BlockNode = z.infer<typeof NodesSchema>[number];

/** Returns all block nodes of a process, with their sizes and bitmaps. */
export const queryBlockNodes = async (qmp: Qmp): Promise<readonly BlockNode[]> =>
  NodesSchema.parse(await qmp.run('query-named-block-nodes', { flat: true }, { timeoutMs: null }));

/** Parses the names of the bitmaps of completed backups, the latest first. Other names are left out. */
const parseTrackingNames = (names: readonly string[]) =>
  names
    .flatMap((name) => {
      const [, sequence, destination, snapshotId] = TRACKING_NAME.exec(name) ?? [];
      return snapshotId === undefined ? [] : [{ name, sequence: Number(sequence), destination, snapshotId }];
    })
    .sort((a, b) => b.sequence - a.sequence);

/** Returns the names of a node's bitmaps that have recorded every write since a completed backup. */
export const listTrackingNames = (node: BlockNode): string[] =>
  node['dirty-bitmaps'].flatMap(({ name, recording }) => (recording && TRACKING_NAME.test(name) ? name : []));

/** Returns the bitmap of a disk's last backup to a destination, or undefined. */
export const findParent = (names: readonly string[], destination: string) =>
  parseTrackingNames(names).find((bitmap) => bitmap.destination === destination);

/** `destination` is a stable name for the repository that has the restic snapshot. */
export type TrackedBackup = { readonly destination: string; readonly snapshotId: string };

/** Returns the name of the bitmap for a new backup, and those of a disk's bitmaps that the new one replaces. */
export const planTracking = (names: readonly string[], { destination, snapshotId }: TrackedBackup) => {
  const existing = parseTrackingNames(names);
  const kept = existing.filter((bitmap) => bitmap.destination !== destination).slice(0, MAX_TRACKED_DESTINATIONS - 1);
  return {
    added: `backup:${(existing[0]?.sequence ?? 0) + 1}:${destination}:${snapshotId}`,
    removed: existing.flatMap((bitmap) => (kept.includes(bitmap) ? [] : bitmap.name)),
  };
};

const action = (verb: 'add' | 'merge' | 'remove', node: Pick<BlockNode, 'node-name'>, data: object) => ({
  type: `block-dirty-bitmap-${verb}`,
  data: { node: node['node-name'], ...data },
});

const copyActions = (node: BlockNode, from: string, to: { readonly name: string; readonly disabled: boolean }) => [
  action('add', node, { ...to, granularity: GRANULARITY_BYTES }),
  action('merge', node, { target: to.name, bitmaps: [from] }),
];

const runTransaction = async (qmp: Qmp, actions: readonly object[]): Promise<void> => {
  if (actions.length > 0) await qmp.run('transaction', { actions }, { timeoutMs: null });
};

/** Starts to record the writes for the next backup. This must happen before the point in time of this backup. */
export const startTracking = (qmp: Qmp, disks: readonly BlockNode[]): Promise<void> =>
  runTransaction(
    qmp,
    disks.map((disk) => action('add', disk, { name: NEXT_BITMAP, granularity: GRANULARITY_BYTES })),
  );

/** Copies a parent's bitmap to `CHANGED_BITMAP`. This must happen after the point in time of the backup. */
export const copyChanges = (qmp: Qmp, disk: BlockNode, parentBitmap: string): Promise<void> =>
  runTransaction(qmp, copyActions(disk, parentBitmap, { name: CHANGED_BITMAP, disabled: true }));

/** Makes a stored snapshot the parent of the next backup to its destination, in one step for all disks. */
export const commitTracking = (qmp: Qmp, disks: readonly BlockNode[], backup: TrackedBackup): Promise<void> =>
  runTransaction(
    qmp,
    disks.flatMap((disk) => {
      const names = disk['dirty-bitmaps'].map(({ name }) => name);
      const { added, removed } = planTracking(names, backup);
      return [
        ...copyActions(disk, NEXT_BITMAP, { name: added, disabled: false }),
        ...removed.map((name) => action('remove', disk, { name })),
      ];
    }),
  );

/** `file` is an otherwise empty qcow2 image with the size of the disk `node`, relative to the VM's directory. */
type BitmapTransfer = { readonly node: string; readonly file: string; readonly names: readonly string[] };

/** Closes the file of an interrupted `exportBitmaps` or `importBitmaps`. */
export const closeBitmapStore = (qmp: Qmp): Promise<void> => closeNode(qmp, STORE_NODE);

const transferBitmaps = async (qmp: Qmp, { node, file, names }: BitmapTransfer, isExport: boolean): Promise<void> => {
  const from = isExport ? node : STORE_NODE;
  const to = { 'node-name': isExport ? STORE_NODE : node };
  await closeBitmapStore(qmp);
  await qmp.run('blockdev-add', {
    driver: 'qcow2',
    'node-name': STORE_NODE,
    'read-only': !isExport,
    backing: null,
    file: { driver: 'file', filename: file, locking: 'off' },
  });
  const actions = names.flatMap((name) => [
    action('add', to, { name, granularity: GRANULARITY_BYTES, persistent: isExport }),
    action('merge', to, { target: name, bitmaps: [{ node: from, name }] }),
  ]);
  try {
    await runTransaction(qmp, actions);
  } finally {
    await closeBitmapStore(qmp);
  }
};

/**
 * Copies bitmaps of a disk to a file that QEMU's user may write. QEMU stores them when it closes the file, and reports
 * no error if that fails. The bitmaps are then missing from the file, so every later use of them fails.
 */
export const exportBitmaps = (qmp: Qmp, transfer: BitmapTransfer): Promise<void> =>
  transferBitmaps(qmp, transfer, true);

/** Gives a disk all of these bitmaps from a file, or none of them. The guest must not have run yet. */
export const importBitmaps = (qmp: Qmp, transfer: BitmapTransfer): Promise<void> =>
  transferBitmaps(qmp, transfer, false);

/** Removes the bitmaps that exist only during a backup. */
export const removeTemporaryBitmaps = (qmp: Qmp, nodes: readonly BlockNode[]): Promise<void> =>
  runTransaction(
    qmp,
    nodes.flatMap((node) =>
      node['dirty-bitmaps'].flatMap(({ name }) =>
        name === NEXT_BITMAP || name === CHANGED_BITMAP ? action('remove', node, { name }) : [],
      ),
    ),
  );
