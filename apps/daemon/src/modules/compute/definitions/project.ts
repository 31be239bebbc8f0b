/** Stores projects as resources, by name. The project `default` has a record only after it has been changed. */
import { type ProjectSpec, StoredProjectSpecSchema, UNRESTRICTED_PROJECT_SPEC } from '@quorate/core/api/projects';
import { AppError } from '@quorate/core/errors/app-error';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import type { Compare } from '@quorate/etcd/api';
import { z } from 'zod';
import {
  type ResourceDefinition,
  type Resources,
  StoredMetadataSchema,
} from '../../../platform/resources/resource-store';
import { createCodec } from '../../../platform/store/records';

const ProjectRecordSchema = z.object({
  v: z.literal(1),
  metadata: StoredMetadataSchema,
  name: z.string(),
  spec: StoredProjectSpecSchema,
  /** Identifies a retry of the request that last saved the project. It is derived from the idempotency key. */
  requestId: z.string(),
  createdAt: z.string().optional(),
  createdBy: z.string().optional(),
});
export type ProjectRecord = z.infer<typeof ProjectRecordSchema>;
export const projectCodec = createCodec(ProjectRecordSchema);

const projectResource: ResourceDefinition<ProjectRecord, never, never> = {
  kind: 'projects',
  schema: ProjectRecordSchema,
  reportSchema: z.never(),
  getName: ({ name }) => name,
  getSpec: ({ spec }) => spec,
  indexes: {},
};

/** Returns the store of projects. */
export const createProjectsStore = (resources: Resources) => resources.of(projectResource);

/** Builds the error for a project that does not exist, or that the caller may not see. */
export const projectNotFoundError = (name: string): AppError =>
  new AppError('NOT_FOUND', {
    message: `project ${name} does not exist`,
    hint: `Run "quorate project list" to list the projects. An administrator can run "quorate project create ${name}".`,
  });

/**
 * Reads a project's spec. A transaction that includes `unchanged` fails if the project was changed or deleted since.
 *
 * @throws AppError `NOT_FOUND` or `RECORD_UNREADABLE`.
 */
export const requireProject = async (
  resources: Resources,
  name: string,
  signal: AbortSignal,
): Promise<{ readonly spec: ProjectSpec; readonly unchanged: Compare }> => {
  const store = createProjectsStore(resources);
  const found = await store.get(name, signal);
  if (found === null && name !== DEFAULT_PROJECT) throw projectNotFoundError(name);
  return {
    spec: found?.value.spec ?? UNRESTRICTED_PROJECT_SPEC,
    unchanged: store.unchanged(name, found?.modRevision ?? 0n),
  };
};
