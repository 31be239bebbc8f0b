// The tRPC procedures and REST routes for schedules.

import { EnqueuedSchema, JOB_BODY_MAX_BYTES } from '@quorate/core/api/jobs';
import {
  ChangeScheduleInputSchema,
  ListSchedulesInputSchema,
  ListSchedulesOutputSchema,
  PutScheduleInputSchema,
  ScheduleInputSchema,
  ScheduleOutputSchema,
} from '@quorate/core/api/schedules';
import { canReadKind, requireReadKind } from '@quorate/core/jobs/job-access';
import { t } from '../../../platform/rpc/init';
import { operatorProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import type { ScheduleChanged, Schedules } from './schedules';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly schedules: Schedules;
  }
}

/** Creates or replaces a schedule. If the timing is unchanged, the schedule keeps its position in the ticks. */
const putSchedule = operatorProcedure
  .meta({
    rest: {
      method: 'PUT',
      path: '/v1/schedules/{name}',
      bodyLimitBytes: JOB_BODY_MAX_BYTES,
      summary: 'Create or replace a schedule',
      tag: 'jobs',
    },
    isOneWrite: true,
  })
  .input(PutScheduleInputSchema.strict())
  .output(ScheduleOutputSchema)
  .mutation(async ({ ctx, input, signal }) =>
    auditChange(ctx, await ctx.services.schedules.put(input, toMutationContext(ctx, signal))),
  );

const pauseSchedule = operatorProcedure
  .meta({
    rest: { method: 'POST', path: '/v1/schedules/{name}/pause', summary: 'Pause a schedule', tag: 'jobs' },
    isOneWrite: true,
  })
  .input(ChangeScheduleInputSchema.strict())
  .output(ScheduleOutputSchema)
  .mutation(async ({ ctx, input, signal }) =>
    auditChange(ctx, await ctx.services.schedules.pause(input, toMutationContext(ctx, signal))),
  );

const resumeSchedule = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/schedules/{name}/resume',
      summary: 'Resume a paused schedule',
      tag: 'jobs',
    },
    isOneWrite: true,
  })
  .input(ChangeScheduleInputSchema.strict())
  .output(ScheduleOutputSchema)
  .mutation(async ({ ctx, input, signal }) =>
    auditChange(ctx, await ctx.services.schedules.resume(input, toMutationContext(ctx, signal))),
  );

/** Deletes a schedule and keeps the jobs that it created. */
const removeSchedule = operatorProcedure
  .meta({
    rest: {
      method: 'DELETE',
      path: '/v1/schedules/{name}',
      summary: 'Delete a schedule, keeping the jobs that it created',
      tag: 'jobs',
    },
  })
  .input(ChangeScheduleInputSchema.strict())
  .output(ScheduleInputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const before = await ctx.services.schedules.remove(input, toMutationContext(ctx, signal));
    ctx.audit.change({ target: input.name, ...(before === null ? {} : { before }) });
    return { name: input.name };
  });

const runSchedule = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/schedules/{name}/run',
      status: 202,
      summary: "Enqueue a schedule's job now, without affecting the schedule",
      tag: 'jobs',
    },
  })
  .input(ScheduleInputSchema.strict())
  .output(EnqueuedSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const { job, isNew } = await ctx.services.schedules.run(input.name, toMutationContext(ctx, signal));
    ctx.audit.change({ target: input.name, after: { job: job.id } });
    return { job, isNew, links: { self: `/v1/jobs/${job.id}` } };
  });

type AuditContext = {
  readonly audit: {
    readonly change: (part: { readonly target?: string; readonly before?: unknown; readonly after?: unknown }) => void;
  };
};

const auditChange = ({ audit }: AuditContext, { before, after }: ScheduleChanged) => {
  audit.change({ target: after.name, ...(before === null ? {} : { before }), after });
  return { schedule: after };
};

const showSchedule = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/schedules/{name}',
      summary: 'Get a schedule and its next run times',
      tag: 'jobs',
    },
  })
  .input(ScheduleInputSchema.strict())
  .output(ScheduleOutputSchema)
  .query(async ({ ctx, input, signal }) => {
    const schedule = await ctx.services.schedules.get(input.name, signal ?? ctx.closing);
    requireReadKind(ctx.actor, schedule.job.kind);
    return { schedule };
  });

/** Lists schedules in name order. */
const listSchedules = viewerProcedure
  .meta({ rest: { method: 'GET', path: '/v1/schedules', summary: 'List schedules', tag: 'jobs' } })
  .input(ListSchedulesInputSchema.strict())
  .output(ListSchedulesOutputSchema)
  .query(({ ctx, input, signal }) => {
    // Filtering reads every large schedule, so it is skipped for callers that may read all kinds.
    const filter = ctx.actor.scopes === null ? {} : { isKindVisible: (kind: string) => canReadKind(ctx.actor, kind) };
    return ctx.services.schedules.list({ ...input, ...filter }, signal ?? ctx.closing);
  });

export const schedulesRouter = t.router({
  put: putSchedule,
  get: showSchedule,
  list: listSchedules,
  pause: pauseSchedule,
  resume: resumeSchedule,
  remove: removeSchedule,
  run: runSchedule,
});
