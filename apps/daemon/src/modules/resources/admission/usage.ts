/** Computes what each project counts toward its quota. No total is stored, so the totals cannot drift. */

import { isPublicImage } from '@quorate/core/catalog/public-images';
import { type ProjectUsage, toQuotaLimits } from '@quorate/core/projects/project';
import {
  addUsage,
  formatQuotaAmount,
  NO_USAGE,
  QUOTA_FIELDS,
  QUOTA_LABELS,
} from '@quorate/core/projects/project-limits';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { hasProcess } from '@quorate/core/vms/vm';
import type { Resources } from '../../../platform/resources/resource-store';
import { createPoolsStore, type ImageRecord } from '../definitions/pool';
import { createProjectsStore } from '../definitions/project';
import { createVmsStore, type VmRecord, type VmsStore } from '../definitions/vm';
import { getRecordedUsage } from './vm-quota';

type Statuses = Pick<VmsStore['cache'], 'status'>;

/** Returns true if a VM has a process or is about to get one. */
export const mayBeRunning = ({ spec, desired }: VmRecord, statuses: Statuses): boolean =>
  desired === 'running' || hasProcess(statuses.status(spec.name).report?.state ?? 'stopped');

/** Returns what a VM counts toward its project's quota. A running VM that was downsized counts with its process's size. */
export const getCountedUsage = (record: VmRecord, statuses: Statuses): ProjectUsage => {
  const usage = getRecordedUsage(record);
  const { runningSize, change, task, spec } = record;
  if (runningSize === undefined || !mayBeRunning(record, statuses)) return usage;
  // `runningSize` is only an upper limit. The node's report has the size of the process once the node has the spec.
  const hasNodeSpec = task === null ? change?.state === 'applied' : task.isDone;
  const report = hasNodeSpec ? statuses.status(spec.name).report : null;
  if (report?.isRestartNeeded === false) return usage;
  const reported = report?.running ?? runningSize;
  return {
    ...usage,
    cpus: Math.max(usage.cpus, Math.min(runningSize.cpus, reported.cpus)),
    memoryBytes: Math.max(usage.memoryBytes, Math.min(runningSize.memoryBytes, reported.memoryBytes)),
  };
};

/** Returns what an image counts toward its project's quota. The size is unknown until the import ends. */
export const getImageUsage = (image: ImageRecord): Partial<ProjectUsage> => ({
  diskBytes: isPublicImage(image) ? 0 : (image.content?.sizeBytes ?? 0),
});

/**
 * Returns a function that gives a project's usage, which includes every write that was acknowledged before the call.
 */
export const readUsage = async (resources: Resources, signal: AbortSignal, excludedVm?: string) => {
  const [vms, images] = await Promise.all([
    createVmsStore(resources).read(signal),
    createPoolsStore(resources).images.read(signal),
  ]);
  return (project: string): ProjectUsage =>
    [
      ...vms
        .find('project', project)
        .flatMap(({ name, value }) => (name === excludedVm ? [] : getCountedUsage(value, vms))),
      ...images
        .all()
        .flatMap(({ metadata, value }) =>
          (metadata.project ?? DEFAULT_PROJECT) === project ? getImageUsage(value) : [],
        ),
    ].reduce<ProjectUsage>(addUsage, NO_USAGE);
};

/** Returns the facts of the health check `PROJECT_OVER_QUOTA`. A quota that is exactly used up is not a problem. */
export const findExceededQuotas = async (resources: Resources, signal: AbortSignal) => {
  const projects = (await createProjectsStore(resources).read(signal)).all();
  if (projects.length === 0) return [];
  const getUsage = await readUsage(resources, signal);
  return projects.flatMap(({ name, value }) => {
    const usage = getUsage(name);
    return QUOTA_FIELDS.flatMap((field) => {
      const used = usage[field];
      const limit = toQuotaLimits(value.spec.quota)[field];
      if (limit === null || used <= limit) return [];
      return {
        project: name,
        quota: QUOTA_LABELS[field],
        used: formatQuotaAmount(field, used),
        limit: formatQuotaAmount(field, limit),
      };
    });
  });
};
