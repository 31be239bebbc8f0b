/**
 * Limits the number of migrations in which this node takes part. The node counts them itself, so the limit applies to
 * the jobs of all replicas, and the slot of a replica that has died is released when its link closes.
 */
import { PassThrough } from 'node:stream';
import type { Config } from '@quorate/core/config/schema';
import { migrationCalls, migrationStreams } from '@quorate/core/vms/migration-calls';
import { untilAborted } from '@quorate/kit/abort';
import { createFairQueue } from '@quorate/kit/fair-queue';
import type { AgentContext } from '../context';

/** Registers the calls for this node's migration limits. The projects take turns for the slots. */
export const registerMigrationLimits = (
  { handle, serve }: Pick<AgentContext, 'handle' | 'serve'>,
  config: Pick<Config['node'], 'max_migrations' | 'migration_bytes_per_second'>,
): void => {
  const queue = createFairQueue(config.max_migrations);
  handle(migrationCalls.limits, async () => ({
    isFull: queue.isFull(),
    bytesPerSecond: config.migration_bytes_per_second,
  }));
  // The signal aborts when the replica stops waiting, and also when the stream closes.
  serve(migrationStreams.slot, async ({ project = '' }, signal) => {
    const release = await queue.acquire(project, { signal });
    void untilAborted(signal).then(release);
    return new PassThrough();
  });
};
