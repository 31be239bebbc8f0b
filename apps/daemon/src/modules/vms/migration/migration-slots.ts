/** Makes a migration wait until both of its nodes are below their limit `node.max_migrations`. */
import { setTimeout } from 'node:timers/promises';
import type { NodeLinks } from '@quorate/agent/client/links';
import { AppError } from '@quorate/core/errors/app-error';
import { migrationCalls, migrationStreams } from '@quorate/core/vms/migration-calls';
import type { JobRun } from '../../jobs/job-kind';

type SlotRequest = {
  readonly from: string;
  readonly to: string;
  /** The projects take turns for a node's slots. */
  readonly project?: string;
  /** The bandwidth limit that the user has requested. */
  readonly bytesPerSecond?: number | undefined;
  /** Called every second while the migration waits. If it throws, the migration fails with that error. */
  readonly checkWhileWaiting?: () => void;
  readonly run: Pick<JobRun, 'progress' | 'signal'>;
};

const CHECK_INTERVAL_MS = 1_000;

/**
 * Runs `use` while this replica holds a migration slot on both nodes.
 *
 * @param use - Receives the lowest bandwidth limit of the request and the nodes in bytes per second, or 0 for none.
 * @throws AppError `NODE_UNREACHABLE`.
 */
export const withMigrationSlots = async <T>(
  links: NodeLinks,
  { from, to, project, run, bytesPerSecond: requestedRate, checkWhileWaiting }: SlotRequest,
  use: (bytesPerSecond: number) => Promise<T>,
): Promise<T> => {
  const released = new AbortController();
  const signal = AbortSignal.any([run.signal, released.signal]);
  const rates = requestedRate === undefined ? [] : [requestedRate];
  try {
    // All jobs acquire slots in the order of the node names, so no two jobs can wait for each other.
    for (const node of [...new Set([from, to])].sort()) {
      const { isFull, bytesPerSecond } = await links.call({ node, call: migrationCalls.limits }, {}, { signal });
      if (bytesPerSecond > 0) rates.push(bytesPerSecond);
      if (isFull) run.progress({ percent: null, message: `waiting for other migrations on host ${node}` });
      const opening = links.open({ node, stream: migrationStreams.slot }, { project }, signal);
      while ((await Promise.race([opening, setTimeout(CHECK_INTERVAL_MS, null)])) === null) checkWhileWaiting?.();
      const slot = await opening;
      // A broken link releases the slot, so the job must not continue when it gets the other slot.
      slot.once('error', (error) => released.abort(error));
      if (isFull) run.progress({ percent: null, message: 'preparing the migration' });
    }
    return await use(rates.length === 0 ? 0 : Math.min(...rates));
  } finally {
    released.abort(new AppError('CANCELLED', { message: 'the migration has ended' }));
  }
};
