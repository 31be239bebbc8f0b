/**
 * Gives a raw volume a backing file during an instant restore. A second volume, the restore map, is a qcow2 image that
 * has the raw volume as its external data file. QEMU records there which clusters the raw volume already has. See
 * "Instant restore into Ceph" in apps/agent/src/backups/DESIGN.md.
 */
import { getPoolCapabilities } from '@quorate/core/storage/pool-types';
import type { Volume } from '@quorate/core/vms/vm';
import type { SlottedDisk } from '@quorate/core/vms/vm-disks';
import { diskNode, restoreSourceNode } from './arguments';
import { toBlockOptions } from './disk-location';

type Extent = { readonly offset: number; readonly length: number };

/** The start of the name that the raw volume has until it is complete. */
export const RESTORING_PREFIX = '.quorate-incomplete-';

const SECTOR_BYTES = 512;
const CLUSTER_BITS = 20;
const CLUSTER_BYTES = 2 ** CLUSTER_BITS;
const ENTRY_BYTES = 8;
/** The clusters of the map that follow its header. The L2 tables are consecutive. */
const CLUSTERS = { refcountTable: 1, refcounts: 2, l1: 3, l2: 4 };
/** This bit in the upper half of a table entry lets QEMU write to the cluster in place. */
const IS_WRITABLE = 2 ** 31;
const EXTERNAL_DATA_FEATURE = 4;
const TOP_OPTIONS = { driver: 'raw', cache: { direct: true }, discard: 'unmap' };

/** Returns true if the volume cannot have a backing file of its own. */
export const needsRestoreMap = ({ pool }: Pick<Volume, 'pool'>): boolean => !getPoolCapabilities(pool).storesFiles;
export const toRestoringName = (name: string): string => RESTORING_PREFIX + name;
export const toRestoreMapName = (name: string): string => `.quorate-restore-map-${name}`;
export const restoreMapNode = (slot: number): string => `restore-map${slot}`;
const restoreDataNode = (slot: number): string => `restore-data${slot}`;

/**
 * Builds the map of a new disk, which takes 1 MiB for each 128 GiB. The format is specified in QEMU's
 * `docs/interop/qcow2`. Only the clusters with data in the backup are unallocated, which `qemu-img` cannot arrange.
 *
 * @param extents - The ranges in which the backup has data.
 * @returns The map, and the offset from which the caller must copy the rest of the disk. QEMU would enlarge the raw
 *   volume if it copied a partial cluster.
 */
export const buildRestoreMap = (sizeBytes: number, extents: readonly Extent[]) => {
  const clusterCount = Math.ceil(sizeBytes / CLUSTER_BYTES);
  const wholeCount = Math.floor(sizeBytes / CLUSTER_BYTES);
  const tableCount = Math.ceil((clusterCount * ENTRY_BYTES) / CLUSTER_BYTES);
  const map = Buffer.alloc((CLUSTERS.l2 + tableCount) * CLUSTER_BYTES);
  const writeOffset = (position: number, cluster: number, flags = 0): void => {
    map.writeUInt32BE(flags + Math.floor((cluster * CLUSTER_BYTES) / 2 ** 32), position);
    map.writeUInt32BE((cluster * CLUSTER_BYTES) % 2 ** 32, position + 4);
  };
  const locate = (table: keyof typeof CLUSTERS, index: number) => CLUSTERS[table] * CLUSTER_BYTES + index * ENTRY_BYTES;

  map.write('QFI\xfb', 'latin1');
  map.writeUInt32BE(3, 4); // version
  map.writeUInt32BE(CLUSTER_BITS, 20);
  writeOffset(24, clusterCount); // size
  map.writeUInt32BE(tableCount, 36); // l1_size
  writeOffset(40, CLUSTERS.l1);
  writeOffset(48, CLUSTERS.refcountTable);
  map.writeUInt32BE(1, 56); // refcount_table_clusters
  map.writeUInt32BE(EXTERNAL_DATA_FEATURE, 76);
  map.writeUInt32BE(4, 96); // refcount_order, for 16 bits
  map.writeUInt32BE(104, 100); // header_length

  writeOffset(locate('refcountTable', 0), CLUSTERS.refcounts);
  for (let index = 0; index < CLUSTERS.l2 + tableCount; index += 1)
    map.writeUInt16BE(1, locate('refcounts', 0) + 2 * index);
  for (let index = 0; index < tableCount; index += 1)
    writeOffset(locate('l1', index), CLUSTERS.l2 + index, IS_WRITABLE);
  for (let index = 0; index < clusterCount; index += 1) writeOffset(locate('l2', index), index, IS_WRITABLE);
  for (const { offset, length } of extents) {
    const end = Math.min(wholeCount, Math.ceil((offset + length) / CLUSTER_BYTES));
    map.fill(0, locate('l2', Math.floor(offset / CLUSTER_BYTES)), locate('l2', end));
  }
  return { map, tailOffset: wholeCount * CLUSTER_BYTES };
};

/**
 * Returns the options of the block node of an incomplete disk. qcow2 would record a discard or a cluster of zeros only
 * in the map, and leave the old data in the raw volume. Discards are therefore ignored, and a request to write zeros is
 * split into parts of a cluster, which qcow2 writes as data. Only the filter `blkdebug` can split such requests.
 */
export const describeMappedDisk = ({ slot, volume, sizeBytes }: SlottedDisk, getPath: (volume: Volume) => string) => {
  const describe = (name: string) => toBlockOptions({ path: getPath({ ...volume, name }), format: 'raw' }).file;
  const image = {
    'node-name': restoreMapNode(slot),
    driver: 'qcow2',
    file: describe(toRestoreMapName(volume.name)),
    'data-file': { 'node-name': restoreDataNode(slot), ...describe(toRestoringName(volume.name)) },
    backing: restoreSourceNode(slot),
    // A flush then writes 4 KiB instead of a whole table.
    'l2-cache-entry-size': 4_096,
  };
  const filter = { driver: 'blkdebug', 'max-write-zero': CLUSTER_BYTES / 2, image };
  const size = Math.ceil(sizeBytes / SECTOR_BYTES) * SECTOR_BYTES;
  const file = { driver: 'raw', size, discard: 'ignore', file: filter };
  return { 'node-name': diskNode(slot), ...TOP_OPTIONS, file };
};

/** Returns the options for `blockdev-reopen` that connect a complete disk directly to its raw volume. */
export const describeUnmappedDisk = (slot: number) => ({
  'node-name': diskNode(slot),
  ...TOP_OPTIONS,
  file: restoreDataNode(slot),
});
