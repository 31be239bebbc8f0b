/** Computes what each project counts toward its quota. Nothing is stored, so the totals cannot drift. */
import type { ProjectUsage } from '@quorate/core/api/projects';
import { addUsage, getVmUsage, NO_USAGE } from '@quorate/core/compute/project-limits';
import type { Resources } from '../../../platform/resources/resource-store';
import { createPoolsStore } from '../pools/store';
import { createVmsStore } from '../vms/store';

/** Returns a function that gives a project's usage. The usage includes every write acknowledged before the call. */
export const readUsage = async (resources: Resources, signal: AbortSignal) => {
  const [vms, images] = await Promise.all([
    createVmsStore(resources).read(signal),
    createPoolsStore(resources).images.read(signal),
  ]);
  const totals = new Map<string, ProjectUsage>();
  const getUsage = (project: string): ProjectUsage => totals.get(project) ?? NO_USAGE;
  const add = (project: string, usage: Partial<ProjectUsage>) =>
    totals.set(project, addUsage(getUsage(project), usage));
  for (const { metadata, value } of vms.all()) add(metadata.project, getVmUsage(value.spec));
  for (const { metadata, value } of images.all()) add(metadata.project, { diskBytes: value.content?.sizeBytes ?? 0 });
  return getUsage;
};
