import type { BackupStatus } from '@quorate/core/cluster-backups/snapshots/reports';
import { formatList } from '../../lib/format';

/** Describes retention rules, for example "the last 7 backups, plus 7 daily and 4 weekly". */
export const describeRetention = ({
  newest,
  hourly,
  daily,
  weekly,
  monthly,
}: BackupStatus['replicas'][number]['retention']): string => {
  const tiers = [
    { count: hourly, unit: 'hourly' },
    { count: daily, unit: 'daily' },
    { count: weekly, unit: 'weekly' },
    { count: monthly, unit: 'monthly' },
  ].filter(({ count }) => count > 0);
  const newestText = newest === 1 ? 'the latest backup' : `the last ${newest} backups`;
  if (tiers.length === 0) return newestText;
  return `${newestText}, plus ${formatList(tiers.map(({ count, unit }) => `${count} ${unit}`))}`;
};
