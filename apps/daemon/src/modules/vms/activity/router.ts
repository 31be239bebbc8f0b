// The tRPC and REST route for a VM's activity. It is part of the router for VMs.

import { canViewAllProjects, canViewProject } from '@quorate/core/access/project-access';
import type { Job } from '@quorate/core/api/jobs';
import { VmActivityInputSchema, VmActivitySchema } from '@quorate/core/api/vm-activity';
import { canReadKind } from '@quorate/core/jobs/job-access';
import { viewerProcedure } from '../../../platform/rpc/procedures';
import { createOwnerLookup } from '../../../platform/rpc/project-access';
import { BY_NAME } from '../../resources/admission/route-rules';
import { withVmNames } from './describe-request';
import { type ActivitySources, getSearchEndMs, listActivity } from './list-activity';

const PAGE_SIZE = 200;
/** The clocks of replicas differ, so the first entry of a VM can be older than the VM. */
const CLOCK_SLACK_MS = 3_600_000;
/** An event's ID starts with its time in this many hexadecimal digits. */
const EVENT_TIME_DIGITS = 12;

const toEventCursor = (atMs: number): string => atMs.toString(16).padStart(EVENT_TIME_DIGITS, '0');

/** A member sees what happened while the VM was in one of the member's projects. */
export const vmActivity = viewerProcedure
  .meta({
    project: BY_NAME,
    rest: {
      method: 'GET',
      path: '/v1/vms/{name}/activity',
      tag: 'vms',
      summary: "List who changed a VM, with the old and new values, together with the VM's jobs and events",
    },
  })
  .input(VmActivityInputSchema.strict())
  .output(VmActivitySchema)
  .query(async ({ ctx, input, signal = ctx.closing }) => {
    const { actor, services } = ctx;
    const { metadata, spec } = await services.vms.get(input.name, signal);
    const { id, createdAt } = metadata;
    const getOwner = await createOwnerLookup(ctx, signal);
    const isVisible = (project: string | null, at: string): boolean => {
      const owner = getOwner(project, Date.parse(at));
      return owner === null ? canViewAllProjects(actor) : canViewProject(actor, owner);
    };
    const endMs = getSearchEndMs(input.cursor);
    const period = {
      since: new Date((Date.parse(createdAt ?? '') || CLOCK_SLACK_MS) - CLOCK_SLACK_MS).toISOString(),
      until: endMs === undefined ? undefined : new Date(endMs).toISOString(),
    };
    const sources: ActivitySources = {
      requests: async (cursor) => {
        const page = await services.audit.list(
          { class: 'security', text: id, ...period, limit: PAGE_SIZE, cursor },
          signal,
        );
        const items = page.entries.filter(({ subject, at }) => subject?.id === id && isVisible(subject.project, at));
        return { items, nextCursor: page.nextCursor };
      },
      events: async (cursor = endMs === undefined ? undefined : toEventCursor(endMs)) => {
        const page = await services.events.list({ subjectId: id, limit: PAGE_SIZE, cursor }, signal);
        const isBeforeVm = page.nextCursor !== null && page.nextCursor < toEventCursor(Date.parse(period.since));
        const items = page.events.filter(({ project, at }) => isVisible(project, at));
        return { items, nextCursor: isBeforeVm ? null : page.nextCursor };
      },
      jobs: async (cursor) => {
        const isOfVm = (job: Job): boolean =>
          job.payload['vmId'] === id && canReadKind(actor, job.kind) && isVisible(job.project, job.createdAt);
        const page = await services.jobs.list({ search: id, limit: PAGE_SIZE, cursor }, signal);
        return { items: page.jobs.filter(isOfVm), nextCursor: page.nextCursor };
      },
    };
    const activity = await listActivity(sources, input);
    const items = await withVmNames(activity.items, async () => {
      // A rule can name a VM that does not exist yet.
      const results = await Promise.allSettled((spec.spread ?? []).map((name) => services.vms.get(name, signal)));
      return results.flatMap((result) => (result.status === 'fulfilled' ? [result.value.metadata] : []));
    });
    return { ...activity, items };
  });
