import type { Worker } from '@quorate/core/api/workers';
import { formatTimeAgo } from './format';
import { formatTable } from './table';

export const formatWorkers = (workers: readonly Worker[], nowMs: number): string =>
  workers.length === 0
    ? 'No workers found. Check that workers.enabled is true on at least one replica.\n'
    : formatTable<Worker>(
        [
          { title: 'NAME', cell: ({ name }) => name },
          { title: 'TYPE', cell: ({ type }) => type },
          { title: 'RUNNING', cell: ({ running }) => String(running), align: 'right' },
          {
            title: 'LEASE',
            cell: ({ leaseSeconds }) => (leaseSeconds === null ? '' : `${leaseSeconds} s`),
            align: 'right',
          },
          { title: 'JOB KINDS', cell: ({ type, kinds }) => (type === 'replica' ? 'built-in kinds' : kinds.join(', ')) },
          { title: 'STARTED', cell: ({ startedAt }) => formatTimeAgo(startedAt, nowMs) },
          { title: 'ID', cell: ({ id }) => id },
        ],
        workers,
      );
