/** Says which steps free enough space when a cluster backup does not fit on its disk. */
import { advice, joinAdvice, step, type Wording } from '../../steps/advice';
import { formatBytes } from '../../text/format';
import type { Retention } from './retention';

type FullDisk = {
  readonly host: string;
  /** Sizes of the stored backups, oldest first. */
  readonly sizesBytes: readonly number[];
  /** The size of the deleted backups that are still recoverable. */
  readonly deletedBytes: number;
  /** True if a backup keeps its space for a while after its deletion. */
  readonly hasRecoveryPeriod: boolean;
  /** How much more free space the next backup needs. */
  readonly missingBytes: number;
  readonly retention: Retention;
  /**
   * The `workers.backup` keys that the replica's configuration sets, each with its location, such as
   * "/etc/quorate/quorate.yaml:12".
   */
  readonly setIn: Readonly<Record<string, string>>;
};

const TIERS = ['hourly', 'daily', 'weekly', 'monthly'] as const;

/**
 * Returns the hint for a DISK_FULL error of a backup. A key in the replica's configuration overrides the cluster's
 * policy, so the hint names the file for such a key and the command for the others.
 */
export const adviseOnFullDisk = (disk: FullDisk): Wording => {
  const { host, sizesBytes, deletedBytes, hasRecoveryPeriod, missingBytes, retention, setIn } = disk;
  const purge = `run "quorated backup purge --cluster" as root on ${host}`;
  if (deletedBytes >= missingBytes)
    return `Deleted backups still use ${formatBytes(deletedBytes)}. To free that space, ${purge}. Enlarge the disk so that it does not fill again, because it must also hold deleted backups during their recovery period.`;
  const fitting = countFitting(sizesBytes, missingBytes - deletedBytes);
  if (fitting === 0)
    return advice`Deleting old backups would not free enough space. Enlarge the disk, or use a larger one: ${formatSettingSteps({ dir: 'DIR' }, setIn)}.`;
  const tiers = TIERS.filter((tier) => retention[tier] > 0);
  const values = {
    retention: Math.min(fitting, retention.newest),
    ...Object.fromEntries(tiers.map((tier) => [`keep_${tier}`, 0])),
  };
  const policy = [
    `retention is ${retention.newest}`,
    ...tiers.map((tier) => `keep_${tier} is ${retention[tier]}`),
  ].join(', ');
  const lastStep = hasRecoveryPeriod ? `, and then ${purge} to free the space of the deleted backups` : '';
  return advice`The disk has space for only ${fitting} retained ${fitting === 1 ? 'backup' : 'backups'} plus the next backup, but ${policy}. Enlarge the disk, or ${formatSettingSteps(values, setIn)}${lastStep}.`;
};

/** How many of the latest backups can stay if the oldest are deleted until `missingBytes` are free. */
const countFitting = (sizesBytes: readonly number[], missingBytes: number): number => {
  let freedBytes = 0;
  for (const [index, sizeBytes] of sizesBytes.entries()) {
    freedBytes += sizeBytes;
    if (freedBytes >= missingBytes) return sizesBytes.length - index - 1;
  }
  return 0;
};

const formatSettingSteps = (values: Readonly<Record<string, string | number>>, setIn: FullDisk['setIn']): Wording => {
  const entries = Object.entries(values);
  const flags = entries
    .filter(([key]) => setIn[key] === undefined)
    .map(([key, value]) => `--${key.replace('_', '-')} ${value}`);
  const edits = entries
    .filter(([key]) => setIn[key] !== undefined)
    .map(([key, value]) => `workers.backup.${key} to ${value} in ${setIn[key]}`);
  const steps = [
    ...(flags.length === 0 ? [] : [advice`run ${step('edit-cluster-backup-policy', null, flags.join(' '))}`]),
    ...(edits.length === 0 ? [] : [`set ${edits.join(' and ')} and restart quorated`]),
  ];
  return joinAdvice(steps, ', then ');
};
