// The health checks about storage pools and images.

import { NFS_MOUNT_OPTIONS } from '../../nodes/pool-file-system';
import { advice, joinAdvice, step } from '../../steps/advice';
import { formatBytes, pluralize } from '../../text/format';
import { definePublishedCheck } from '../declaration';
import { describeFirst, shorten } from '../format-list';
import { toPart, toSymptom } from '../parts';

/** One directory of a storage pool. `node` is null for a directory that several nodes share. */
type PoolDirectory = { readonly pool: string; readonly node: string | null };

export const poolChecks = {
  POOL_MOUNT_UNSAFE: definePublishedCheck<{ readonly pool: string; readonly node: string; readonly reason: string }>({
    guide: 'guides/nfs-and-ceph#high-availability-on-nfs',
    action: 'show-storage',
    example: [
      { pool: 'nas', node: 'host-4', reason: "NFS 3 may accept a failed host's delayed writes after a failover" },
    ],
    describe: (directories) => ({
      severity: 'critical',
      title: `${countPools(directories)} mounted with unsafe NFS settings.`,
      impact:
        'These settings can corrupt VM disks. HA VMs in the pool cannot start on the affected hosts or fail over to them.',
      evidence: describeFirst(directories, (entry) => `${describeDirectory(entry)}: ${shorten(entry.reason)}`),
      remedy: `Put the host into maintenance, unmount the export, and mount it with the options "${NFS_MOUNT_OPTIONS}". Leave the kernel parameter nfs.recover_lost_locks off.`,
    }),
  }),
  /** `isFull` means that writes can fail at any moment. */
  POOL_NEARLY_FULL: definePublishedCheck<
    PoolDirectory & {
      readonly freeBytes: number;
      readonly totalBytes: number;
      readonly isFull: boolean;
      readonly storesFiles?: boolean;
    }
  >({
    guide: 'guides/storage-pools#health-checks',
    action: 'show-storage',
    example: [{ pool: 'nas', node: null, freeBytes: 2 ** 35, totalBytes: 2 ** 40, isFull: false }],
    aboutItem: ({ pool, node, isFull }) => ({
      part: toPart(isFull ? 'pool-full' : 'pool-space', pool, node),
      // The built-in pool is in the data directory.
      needs: pool === 'local' ? [toPart('disk-space', node)] : [],
      isDirect: true,
    }),
    describe: (directories) => ({
      severity: directories.some(({ isFull }) => isFull) ? 'critical' : 'warning',
      title: `${countPools(directories)} nearly full.`,
      impact: joinAdvice([
        'VM disks grow as guests write to them.',
        ...listKinds(directories).map((storesFiles) =>
          storesFiles
            ? 'When a storage pool is full, the VMs that write to it are paused.'
            : 'When a Ceph pool is full, the VMs that write to it hang.',
        ),
      ]),
      evidence: describeFirst(
        directories,
        (entry) =>
          `${describeDirectory(entry)} has ${formatBytes(entry.freeBytes)} of ${formatBytes(entry.totalBytes)} free`,
      ),
      remedy: joinAdvice([
        ...listKinds(directories).map((storesFiles) =>
          storesFiles
            ? 'Enlarge the file system, delete VMs, snapshots or VM backups that you do not need, or migrate VMs to another pool. Deleted VM backups keep their space until root runs "quorated backup purge --vms".'
            : 'Add capacity to Ceph, raise the quota of the Ceph pool, or delete VMs or snapshots that you do not need.',
        ),
        advice`Run ${step('show-pool', null, 'NAME')} to see what uses the space.`,
      ]),
    }),
  }),
  POOL_UNUSABLE: definePublishedCheck<{
    readonly pool: string;
    readonly node: string;
    readonly reason: string;
    readonly storesFiles?: boolean;
  }>({
    guide: 'guides/storage-pools#health-checks',
    action: 'show-storage',
    example: [{ pool: 'nas', node: 'host-4', reason: 'its file system may not be mounted' }],
    aboutItem: ({ pool, node, storesFiles = true }) => ({
      part: toPart('pool', pool, node),
      needs: [
        toPart('node', node),
        toPart('pool', pool),
        // A fault of one storage host can block the pool on every node.
        ...(storesFiles ? [] : [toPart('ceph', node), toPart('storage-members')]),
      ],
    }),
    describe: (directories) => ({
      severity: 'critical',
      title: `${countPools(directories)} unusable on ${pluralize(new Set(directories.map(({ node }) => node)).size, 'host')}.`,
      impact:
        'A host cannot start VMs from a storage pool that it cannot access, and its running VMs may hang or be paused. Its HA VMs wait too, unless another host can use the pool and the pool is on Ceph, NFS 4.1 or NFS 4.2.',
      evidence: describeFirst(directories, (entry) => `${describeDirectory(entry)}: ${shorten(entry.reason)}`),
      remedy: joinAdvice([
        ...listKinds(directories).map((storesFiles) =>
          !storesFiles
            ? advice`Check that the host can reach Ceph over the storage network. For replicated storage, ${step('show-storage')} shows the cause.`
            : "On the host, check that the pool's file system is mounted and responds, and that Quorate can access the directory.",
        ),
        'The pool then becomes usable automatically.',
      ]),
    }),
  }),
  /** `silentHosts` may have a copy, but did not respond. */
  IMAGE_UNAVAILABLE: definePublishedCheck<{
    readonly image: string;
    readonly canDownload: boolean;
    readonly silentHosts: readonly string[];
  }>({
    guide: 'guides/storage-pools#health-checks',
    example: [{ image: 'golden', canDownload: false, silentHosts: [] }],
    aboutItem: ({ image, silentHosts }) =>
      toSymptom('image', image, ...silentHosts.map((host) => toPart('node', host))),
    describe: (images) => ({
      severity: images.every(({ canDownload }) => canDownload) ? 'info' : 'warning',
      title: `${images.length === 1 ? `Image ${images[0]?.image} has` : `${images.length} images have`} no copy on a reachable host.`,
      impact:
        'A VM cannot be created from an image without a copy, unless the same file can still be downloaded from its URL.',
      evidence: describeFirst(
        images,
        ({ image, silentHosts }) =>
          `${image} (${silentHosts.length === 0 ? 'no host has a copy' : 'some hosts did not respond'})`,
      ),
      remedy: advice`Start a host that has a copy, or download the image again with ${step('copy-image')}. If all copies are lost, delete the image and create it again.`,
    }),
  }),
};

/** Returns the distinct values of `storesFiles`, which is false for a Ceph pool. */
const listKinds = (pools: readonly { readonly storesFiles?: boolean }[]): boolean[] => [
  ...new Set(pools.map(({ storesFiles = true }) => storesFiles)),
];

const countPools = (items: readonly PoolDirectory[]): string => {
  const pools = new Set(items.map(({ pool }) => pool));
  return pools.size === 1 ? `Storage pool ${items[0]?.pool} is` : `${pools.size} storage pools are`;
};

const describeDirectory = ({ pool, node }: PoolDirectory): string => (node === null ? pool : `${pool} on ${node}`);
