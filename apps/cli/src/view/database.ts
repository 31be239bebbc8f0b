// Formats the text output of `quorate cluster database` and `quorate cluster database --defrag`.

import { BUDGET_TITLES, type DatabaseUsage } from '@quorate/core/api/database';
import { formatBytes } from '@quorate/core/text/format';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { formatSeconds } from './format';
import { formatTable } from './table';

/** The age from which the output mentions when the records were counted. */
const STALE_COUNT_MS = 10_000;

/** Formats the database's quota, the size of each member and the usage by record type. */
export const formatDatabaseUsage = (usage: DatabaseUsage): string => {
  const { quotaBytes, members, families, inUseBytes, fullInMs } = usage;
  const sizes = formatTable(
    [
      { title: 'MEMBER', cell: ({ name, id }) => name || id },
      {
        title: 'DATABASE',
        cell: ({ sizeBytes }) => (sizeBytes === null ? '-' : formatBytes(sizeBytes)),
        align: 'right',
      },
      {
        title: 'QUOTA USED',
        cell: ({ sizeBytes }) => (sizeBytes === null ? '-' : `${Math.floor((100 * sizeBytes) / quotaBytes)}%`),
        align: 'right',
      },
    ],
    members,
  );
  const list = formatTable(
    [
      { title: 'RECORD TYPE', cell: ({ name }) => name },
      { title: 'KEYS', cell: ({ keys }) => String(keys), align: 'right' },
      { title: 'SIZE', cell: (family) => formatBytes(family.bytes), align: 'right' },
    ],
    families,
  );
  const lines = [
    `quota ${formatBytes(quotaBytes)}${inUseBytes === null ? '' : `; ${formatBytes(inUseBytes)} in use on ${sanitizeLine(usage.replica)}, including old revisions`}`,
    formatSpace(usage),
    ...(usage.isFull
      ? [
          'The database is full and accepts only reads and deletes. Run "quorate cluster database --defrag" to free space.',
        ]
      : []),
    ...(fullInMs === null || usage.isFull
      ? []
      : [`estimated to be full in ${formatSeconds(fullInMs / 1_000)}, based on growth over the last 24 hours`]),
  ];
  const { countedAgoMs } = usage;
  const age =
    countedAgoMs < STALE_COUNT_MS ? '' : `\nThe records were counted ${formatSeconds(countedAgoMs / 1_000)} ago.\n`;
  const footer = usage.isComplete
    ? age
    : '\nThe record counts are incomplete because counting is still in progress. Run the command again later.\n';
  return `${lines.join('\n')}\n\n${sizes}\n${formatBudgets(usage)}\n${list}${footer}`;
};

const formatSpace = ({ oldRevisionBytes, freePageBytes, reservedBytes }: DatabaseUsage): string =>
  [
    ...(oldRevisionBytes === null ? [] : [`${formatBytes(oldRevisionBytes)} of old revisions and overhead`]),
    ...(freePageBytes === null ? [] : [`${formatBytes(freePageBytes)} of free pages`]),
    `${formatBytes(reservedBytes)} reserved for VMs, backups and membership`,
  ].join('; ');

const formatBudgets = ({ budgets }: DatabaseUsage): string =>
  formatTable(
    [
      { title: 'DATA', cell: ({ name }) => BUDGET_TITLES[name] },
      { title: 'RECORDS', cell: (budget) => String(budget.count), align: 'right' },
      { title: 'SIZE', cell: ({ usedBytes }) => formatBytes(usedBytes), align: 'right' },
      { title: 'BUDGET', cell: ({ limitBytes }) => formatBytes(limitBytes), align: 'right' },
      { title: 'OLDEST', cell: ({ oldestAt }) => oldestAt ?? '-' },
    ],
    budgets,
  );
