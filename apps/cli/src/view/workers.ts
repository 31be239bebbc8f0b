import type { Worker } from '@quorate/core/api/workers';
import { table } from './table';
import { ago } from './words';

/** One line per worker. */
export const workersView = (workers: readonly Worker[], nowMs: number): string =>
  workers.length === 0
    ? 'No workers found. Check that workers.enabled is true on at least one replica.\n'
    : table<Worker>(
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
          { title: 'STARTED', cell: ({ startedAt }) => ago(startedAt, nowMs) },
          { title: 'ID', cell: ({ id }) => id },
        ],
        workers,
      );
