/** Splits the used space of a storage pool by its content, and lists the largest items. */
import type { PoolUsage, PoolVolume, PoolVolumes } from '../api/pools';

/** The parts of a pool's capacity, in display order. */
export const USAGE_PARTS = [
  { key: 'diskBytes', label: 'Disks' },
  { key: 'snapshotBytes', label: 'Snapshots' },
  { key: 'imageBytes', label: 'Images' },
  { key: 'backupBytes', label: 'Backups' },
  { key: 'otherBytes', label: 'Other' },
  { key: 'freeBytes', label: 'Free' },
] as const;

type Content = Pick<PoolVolumes, 'volumes' | 'repositories'>;
export type PoolItem =
  ({ readonly kind: 'volume' } & PoolVolume) | ({ readonly kind: 'repository' } & PoolVolumes['repositories'][number]);

/**
 * Splits the space of one directory or Ceph pool. `otherBytes` is the used space that `content` does not explain. It is
 * never negative, so the parts can exceed the capacity on storage that compresses or deduplicates data.
 */
export const splitSpace = (
  { volumes, repositories }: Content,
  { totalBytes, freeBytes }: { readonly totalBytes: number; readonly freeBytes: number },
): NonNullable<PoolUsage['space']> => {
  const ofVms = volumes.filter(({ owner }) => owner?.kind === 'vm');
  const vmBytes = sumSizes(ofVms);
  const snapshotBytes = ofVms.reduce((sum, volume) => sum + (volume.snapshotBytes ?? 0), 0);
  const imageBytes = sumSizes(volumes.filter(({ owner }) => owner?.kind === 'image'));
  const backupBytes = sumSizes(repositories);
  const otherBytes = Math.max(0, totalBytes - freeBytes - vmBytes - imageBytes - backupBytes);
  const diskBytes = vmBytes - snapshotBytes;
  return { totalBytes, freeBytes, diskBytes, snapshotBytes, imageBytes, backupBytes, otherBytes };
};

/** Lists the volumes and backup repositories of a pool: missing volumes first, and then by size, largest first. */
export const listPoolItems = ({ volumes, repositories }: Content): PoolItem[] =>
  [
    ...volumes.map((volume) => ({ kind: 'volume' as const, ...volume })),
    ...repositories.map((repository) => ({ kind: 'repository' as const, ...repository })),
  ].sort((a, b) => (b.sizeBytes ?? Number.MAX_SAFE_INTEGER) - (a.sizeBytes ?? Number.MAX_SAFE_INTEGER));

/** Orders the locations of a pool by their share of free space, lowest first. Those with unknown space come first. */
export const sortFullestFirst = (usage: readonly PoolUsage[]): PoolUsage[] => {
  const getFreeShare = ({ space }: PoolUsage) => (space === null ? -1 : space.freeBytes / (space.totalBytes || 1));
  return usage.toSorted((a, b) => getFreeShare(a) - getFreeShare(b));
};

const sumSizes = (items: readonly { readonly sizeBytes: number | null }[]): number =>
  items.reduce((sum, { sizeBytes }) => sum + (sizeBytes ?? 0), 0);
