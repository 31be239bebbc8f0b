import type { DatabaseUsage, DefragmentStatus, DefragmentStep } from '@quorate/core/api/database';
import { oneLine, table } from './table';
import { bytes, count, seconds } from './words';

/** A count that is younger is as good as one of now. */
const OLD_MS = 10_000;

/** How full the database is, and what fills it. */
export const databaseView = (usage: DatabaseUsage): string => {
  const { quotaBytes, members, families, inUseBytes, fullInMs } = usage;
  const sizes = table(
    [
      { title: 'MEMBER', cell: ({ name, id }) => name || id },
      { title: 'DATABASE', cell: ({ sizeBytes }) => (sizeBytes === null ? '-' : bytes(sizeBytes)), align: 'right' },
      {
        title: 'QUOTA USED',
        cell: ({ sizeBytes }) => (sizeBytes === null ? '-' : `${Math.floor((100 * sizeBytes) / quotaBytes)}%`),
        align: 'right',
      },
    ],
    members,
  );
  const list = table(
    [
      { title: 'RECORD TYPE', cell: ({ name }) => name },
      { title: 'KEYS', cell: ({ keys }) => String(keys), align: 'right' },
      { title: 'SIZE', cell: (family) => bytes(family.bytes), align: 'right' },
    ],
    families,
  );
  const lines = [
    `quota ${bytes(quotaBytes)}${inUseBytes === null ? '' : `; ${bytes(inUseBytes)} in use on ${oneLine(usage.replica)}, including history`}`,
    ...(usage.isFull
      ? ['The database is full and accepts only reads and deletes. Run "quorate cluster defrag" to free space.']
      : []),
    ...(fullInMs === null || usage.isFull
      ? []
      : [`estimated to be full in ${seconds(fullInMs / 1_000)}, based on growth over the last 24 hours`]),
  ];
  const { countedAgoMs = 0 } = usage;
  const age = countedAgoMs < OLD_MS ? '' : `\nThe records were counted ${seconds(countedAgoMs / 1_000)} ago.\n`;
  const rest = usage.isComplete
    ? age
    : '\nThe record counts are incomplete because counting is still in progress. Run the command again later.\n';
  return `${lines.join('\n')}\n\n${sizes}\n${list}${rest}`;
};

/** One step in one line. */
export const stepLine = ({ action, member, phase, message, bytesBefore, bytesAfter }: DefragmentStep): string => {
  const sizes = bytesBefore === null || bytesAfter === null ? '' : ` ${bytes(bytesBefore)} → ${bytes(bytesAfter)}`;
  const head = `${action}${member === null ? '' : ` ${oneLine(member)}`}`;
  return `${head.padEnd(24)} ${phase}${sizes}${message === '' ? '' : ` (${oneLine(message)})`}`;
};

/** What it came to. */
export const reclaimEnd = ({ replica, steps }: DefragmentStatus): string => {
  const done = steps.filter(({ action, phase }) => action === 'defragment' && phase === 'done').length;
  const skipped = steps.filter(({ phase }) => phase === 'skipped').length;
  return `${count(done, 'member')} defragmented${skipped === 0 ? '' : `, ${skipped} skipped`} (coordinated by ${oneLine(replica)})\n`;
};
