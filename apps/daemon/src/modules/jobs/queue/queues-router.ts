/** Changing queues. Who lists them asks `jobs.queues`. */

import { type Queue, QueueSchema } from '@quorate/core/api/jobs';
import {
  ChangeQueueInputSchema,
  DrainQueueInputSchema,
  DrainQueueOutputSchema,
  QueueInputSchema,
} from '@quorate/core/api/queues';
import { requireControlQueue } from '@quorate/core/jobs/job-access';
import { t } from '../../../platform/rpc/init';
import { operatorProcedure } from '../../../platform/rpc/procedures';
import type { AuditNotes } from '../../../platform/store/txn';
import type { ChangedQueue, QueueSettings } from './queue-settings';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly queues: QueueSettings;
  }
}

/** Limits that are absent stay. A limit holds for all jobs of the queue, whoever runs them. */
const changeQueue = operatorProcedure
  .meta({
    rest: {
      method: 'PATCH',
      path: '/v1/queues/{name}',
      status: 200,
      summary: 'Set the concurrency limits of a queue',
      tag: 'jobs',
    },
  })
  .input(ChangeQueueInputSchema.strict())
  .output(QueueSchema)
  .mutation(async ({ ctx, input, signal }) => {
    requireControlQueue(ctx.actor, input.name);
    return noted(ctx, await ctx.services.queues.change(input, signal ?? ctx.closing));
  });

/** What runs goes on; nothing begins any more. */
const pauseQueue = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/queues/{name}/pause',
      status: 200,
      summary: 'Pause a queue, so that no new jobs start',
      tag: 'jobs',
    },
  })
  .input(QueueInputSchema.strict())
  .output(QueueSchema)
  .mutation(async ({ ctx, input, signal }) => {
    requireControlQueue(ctx.actor, input.name);
    return noted(ctx, await ctx.services.queues.pause(input.name, signal ?? ctx.closing));
  });

const resumeQueue = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/queues/{name}/resume',
      status: 200,
      summary: 'Resume a paused queue',
      tag: 'jobs',
    },
  })
  .input(QueueInputSchema.strict())
  .output(QueueSchema)
  .mutation(async ({ ctx, input, signal }) => {
    requireControlQueue(ctx.actor, input.name);
    return noted(ctx, await ctx.services.queues.resume(input.name, signal ?? ctx.closing));
  });

/** Waits for what runs: so it does not count in the window of writes. */
const drainQueue = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/queues/{name}/drain',
      status: 200,
      summary: 'Pause a queue and wait for its running jobs to finish',
      tag: 'jobs',
    },
    writes: () => 0,
  })
  .input(DrainQueueInputSchema.strict())
  .output(DrainQueueOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    requireControlQueue(ctx.actor, input.name);
    const changed = await ctx.services.queues.drain(input, signal ?? ctx.closing);
    noted(ctx, changed);
    return changed.drained;
  });

const noted = ({ audit }: { readonly audit: AuditNotes }, { before, after }: ChangedQueue): Queue => {
  audit.change({ target: after.name, ...(before === null ? {} : { before: rulesOf(before) }), after: rulesOf(after) });
  return after;
};

/** Counts change by themselves: they are no part of what somebody did. */
const rulesOf = ({ isPaused, concurrency }: Queue) => ({ isPaused, concurrency });

export const queuesRouter = t.router({
  change: changeQueue,
  pause: pauseQueue,
  resume: resumeQueue,
  drain: drainQueue,
});
