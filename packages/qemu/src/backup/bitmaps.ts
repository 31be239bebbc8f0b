/**
 * Tracks which blocks of a running VM's disks have changed since a backup, with QEMU's dirty bitmaps.
 *
 * A bitmap's name contains the ID of a restic snapshot, and the bitmap marks at least every block in which the disk
 * differs from that snapshot. No bitmap is ever cleared, disabled or stored in a disk file. A bitmap therefore either is
 * correct, or has disappeared together with its process or block node.
 */
import { z } from 'zod';
import type { Qmp } from '../qmp';

/** The number of destinations for which changes are tracked. The least recently used destination is dropped. */
export const MAX_TRACKED_DESTINATIONS = 4;
/** Records the writes since the backup that is in progress. */
const NEXT_BITMAP = 'backup-next';
/** A copy of the parent's bitmap that does not change while the backup reads it. */
export const CHANGED_BITMAP = 'backup-changed';
/** A bitmap takes 512 KiB of memory for each TiB of the disk. */
const GRANULARITY_BYTES = 256 * 1_024;
const TRACKING_NAME = /^backup:(\d+):(\w+):([0-9a-f]{64})$/;

const NodesSchema = z.array(
  z.object({
    'node-name': z.string(),
    image: z.object({ 'virtual-size': z.number() }),
    'dirty-bitmaps': z.array(z.object({ name: z.string().default(''), recording: z.boolean() })).default([]),
  }),
);
export type BlockNode = z.infer<typeof NodesSchema>[number];

/** Returns all block nodes of a process, with their sizes and bitmaps. */
export const queryBlockNodes = async (qmp: Qmp): Promise<readonly BlockNode[]> =>
  NodesSchema.parse(await qmp.run('query-named-block-nodes', { flat: true }, { timeoutMs: null }));

/** Returns the bitmaps of a node's completed backups, the latest first. */
const listTracking = (node: BlockNode) =>
  node['dirty-bitmaps']
    .flatMap(({ name, recording }) => {
      const [, sequence, destination, snapshotId] = TRACKING_NAME.exec(name) ?? [];
      return snapshotId === undefined ? [] : [{ name, recording, sequence: Number(sequence), destination, snapshotId }];
    })
    .sort((a, b) => b.sequence - a.sequence);

/** Returns the bitmap of a disk's last backup to a destination, or undefined. */
export const findParent = (node: BlockNode, destination: string) =>
  listTracking(node).find((bitmap) => bitmap.destination === destination && bitmap.recording);

const action = (verb: 'add' | 'merge' | 'remove', node: BlockNode, data: object) => ({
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
export const commitTracking = (
  qmp: Qmp,
  disks: readonly BlockNode[],
  { destination, snapshotId }: { readonly destination: string; readonly snapshotId: string },
): Promise<void> =>
  runTransaction(
    qmp,
    disks.flatMap((disk) => {
      const existing = listTracking(disk);
      const kept = existing
        .filter((bitmap) => bitmap.destination !== destination)
        .slice(0, MAX_TRACKED_DESTINATIONS - 1);
      const name = `backup:${(existing[0]?.sequence ?? 0) + 1}:${destination}:${snapshotId}`;
      return [
        ...copyActions(disk, NEXT_BITMAP, { name, disabled: false }),
        ...existing.flatMap((bitmap) => (kept.includes(bitmap) ? [] : action('remove', disk, { name: bitmap.name }))),
      ];
    }),
  );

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
