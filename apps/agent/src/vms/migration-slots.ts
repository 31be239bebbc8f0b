/**
 * Limits the number of migrations in which this node takes part. The node counts them itself, so the limit applies to
 * the jobs of all replicas, and the slot of a replica that has died is released when its link closes.
 */
import { EventEmitter, once } from 'node:events';
import { PassThrough } from 'node:stream';
import { migrationCalls, migrationStreams } from '@quorate/core/compute/migration-calls';
import type { Config } from '@quorate/core/config/schema';
import type { AgentContext } from '../context';

/** Registers the calls for this node's migration limits. Slots are granted in the order of the requests. */
export const registerMigrationLimits = (
  { handle, serve }: Pick<AgentContext, 'handle' | 'serve'>,
  config: Pick<Config['node'], 'max_migrations' | 'migration_bytes_per_second'>,
): void => {
  /** The requests that hold a slot, followed by those that wait. */
  const queue: AbortSignal[] = [];
  const events = new EventEmitter().setMaxListeners(0);
  handle(migrationCalls.limits, async () => ({
    isFull: queue.length >= config.max_migrations,
    bytesPerSecond: config.migration_bytes_per_second,
  }));
  // The signal aborts when the replica stops waiting, and also when the stream closes.
  serve(migrationStreams.slot, async (_input, signal) => {
    signal.throwIfAborted();
    queue.push(signal);
    signal.addEventListener('abort', () => {
      queue.splice(queue.indexOf(signal), 1);
      events.emit('released');
    });
    while (queue.indexOf(signal) >= config.max_migrations) await once(events, 'released', { signal });
    return new PassThrough();
  });
};
