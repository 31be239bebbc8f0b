/** The tRPC procedures that change queues. The `jobs.queues` procedure lists them. */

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

/** Sets limits and keeps those that are omitted. A limit applies to built-in and external workers alike. */
const changeQueue = operatorProcedure
  .meta({
    rest: {
      method: 'PATCH',
      path: '/v1/queues/{name}',
      summary: 'Set the concurrency limits and the retention of a queue',
      tag: 'jobs',
    },
  })
  .input(ChangeQueueInputSchema.strict())
  .output(QueueSchema)
  .mutation(async ({ ctx, input, signal }) => {
    requireControlQueue(ctx.actor, input.name);
    return auditChange(ctx, await ctx.services.queues.change(input, signal ?? ctx.closing));
  });

/** Pauses a queue. Running jobs continue. */
const pauseQueue = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/queues/{name}/pause',
      summary: 'Pause a queue, so that no new jobs start',
      tag: 'jobs',
    },
  })
  .input(QueueInputSchema.strict())
  .output(QueueSchema)
  .mutation(async ({ ctx, input, signal }) => {
    requireControlQueue(ctx.actor, input.name);
    return auditChange(ctx, await ctx.services.queues.pause(input.name, signal ?? ctx.closing));
  });

const resumeQueue = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/queues/{name}/resume',
      summary: 'Resume a paused queue',
      tag: 'jobs',
    },
  })
  .input(QueueInputSchema.strict())
  .output(QueueSchema)
  .mutation(async ({ ctx, input, signal }) => {
    requireControlQueue(ctx.actor, input.name);
    return auditChange(ctx, await ctx.services.queues.resume(input.name, signal ?? ctx.closing));
  });

/** Drains a queue. The request waits for running jobs, so it does not count against the limit on concurrent writes. */
const drainQueue = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/queues/{name}/drain',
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
    auditChange(ctx, changed);
    return changed.drained;
  });

const auditChange = ({ audit }: { readonly audit: AuditNotes }, { before, after }: ChangedQueue): Queue => {
  audit.change({
    target: after.name,
    ...(before === null ? {} : { before: toAuditFields(before) }),
    after: toAuditFields(after),
  });
  return after;
};

/** Selects the fields for the audit log. Counts are excluded, because users do not change them. */
const toAuditFields = ({ isPaused, concurrency, retention }: Queue) => ({ isPaused, concurrency, retention });

export const queuesRouter = t.router({
  change: changeQueue,
  pause: pauseQueue,
  resume: resumeQueue,
  drain: drainQueue,
});
