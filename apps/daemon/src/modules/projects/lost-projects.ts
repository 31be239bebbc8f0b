/** Recreates a project that a cluster restore has lost, for the VMs and VM backups that still belong to it. */
import { ProjectSpecSchema } from '@quorate/core/projects/project';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import type { ServiceContext } from '../../platform/context';
import { createProjectsStore } from '../resources/definitions/project';

/**
 * Ensures that the project exists, so that no new project can take its name and get its contents. A recreated project
 * has its original ID, no members and the limits of a new project.
 *
 * @param project - Both values must be authenticated with the cluster key. An ID of null is not checked.
 * @returns False if another project has the name.
 * @throws AppError `RECORD_UNREADABLE`, and the errors of etcd.
 */
export const provideProject = async (
  { clock, events, resources }: Pick<ServiceContext, 'clock' | 'events' | 'resources'>,
  { name, id }: { readonly name: string; readonly id: string | null },
  signal: AbortSignal,
): Promise<boolean> => {
  if (name === DEFAULT_PROJECT || id === null) return true;
  const planCreation = async () => {
    const detail = `Project ${name} was created again, because it is missing from the restored data but still has VMs or VM backups. It has the default limits and no members.`;
    const identity = { v: 1, id, name, createdAt: new Date(clock.now()).toISOString(), createdBy: 'quorate' } as const;
    const metadata = { description: 'Created again after a cluster restore, for its existing VMs or VM backups.' };
    return {
      record: { ...identity, metadata, spec: ProjectSpecSchema.parse({}) },
      then: [await events.toPut({ type: 'project.created', subject: name, detail }, signal)],
    };
  };
  const store = createProjectsStore(resources);
  const project = await store.modify(name, (current) => (current === null ? planCreation() : null), { signal });
  return project?.metadata.id === id;
};
