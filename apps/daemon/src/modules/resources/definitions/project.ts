/** Stores projects as resources, by name. The project `default` has a record only after it has been changed. */

import { projectKind } from '@quorate/core/api/projects';
import { AppError } from '@quorate/core/errors/app-error';
import { type ProjectSpec, UNRESTRICTED_PROJECT_SPEC } from '@quorate/core/projects/project';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { advice, step } from '@quorate/core/steps/advice';
import type { Compare } from '@quorate/etcd/api';
import type { Resources } from '../../../platform/resources/resource-store';
import { defineStandardResource } from './standard';

export const projectResource = defineStandardResource(projectKind);

export const createProjectsStore = (resources: Resources) => resources.of(projectResource);

/**
 * Reads a project's spec. A transaction that includes `unchanged` fails if the project was changed or deleted since.
 * `id` is undefined while the project `default` has no record.
 *
 * @throws AppError `NOT_FOUND` or `RECORD_UNREADABLE`.
 */
export const requireProject = async (
  resources: Resources,
  name: string,
  signal: AbortSignal,
): Promise<{ readonly id: string | undefined; readonly spec: ProjectSpec; readonly unchanged: Compare }> => {
  const store = createProjectsStore(resources);
  const found = await store.get(name, signal);
  if (found === null && name !== DEFAULT_PROJECT)
    throw new AppError('NOT_FOUND', {
      message: `project ${name} does not exist`,
      hint: advice`Run ${step('list-projects')} to list the projects. An administrator can run ${step('create-project', name)}.`,
    });
  return {
    id: found?.metadata.id,
    spec: found?.value.spec ?? UNRESTRICTED_PROJECT_SPEC,
    unchanged: store.unchanged(name, found?.modRevision ?? 0n),
  };
};
