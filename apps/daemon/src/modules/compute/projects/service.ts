/** The API operations on projects. `admission.ts` enforces their limits. */
import {
  type CreateProjectInput,
  type Project,
  type ProjectUsage,
  type SavedProject,
  UNRESTRICTED_PROJECT_SPEC,
  type UpdateProjectInput,
} from '@quorate/core/api/projects';
import { getDefaultNetwork } from '@quorate/core/compute/network';
import { AppError } from '@quorate/core/errors/app-error';
import { DEFAULT_PROJECT, getLabelFields } from '@quorate/core/resources/metadata';
import type { ServiceContext } from '../../../platform/context';
import type { Resource } from '../../../platform/resources/resource-store';
import { keysForResource } from '../../../platform/store/keys';
import { type AuditedMutationContext, commit } from '../../../platform/store/txn';
import { readUsage } from '../admission/usage';
import { createNetworkRulesStore } from '../definitions/network-rules';
import { createProjectsStore, type ProjectRecord, projectNotFoundError, requireProject } from '../definitions/project';
import { createVmsStore } from '../definitions/vm';
import { requireEmpty } from './contents';
import { putDeletion, readDeletionTime } from './deletions';
import { warnAboutUnknownNames } from './unknown-names';

type ProjectsContext = Pick<ServiceContext, 'clock' | 'etcd' | 'events' | 'resources'>;

/** Every project has a default network and its own metrics. */
const MAX_PROJECTS = 256;

/** Creates the service. Operations that name an existing project throw `NOT_FOUND`. */
export const createProjectsService = (context: ProjectsContext) => {
  const { resources } = context;
  const store = createProjectsStore(resources);
  const get = async (name: string, signal: AbortSignal): Promise<Project> => {
    const [found, getUsage] = await Promise.all([store.get(name, signal), readUsage(resources, signal)]);
    if (found === null && name !== DEFAULT_PROJECT) throw projectNotFoundError(name);
    return toApiProject(name, found ?? undefined, getUsage(name));
  };
  const getSaved = async (name: string, signal: AbortSignal): Promise<SavedProject> => {
    const project = await get(name, signal);
    const warnings = await warnAboutUnknownNames(resources, project.spec, signal);
    return warnings.length === 0 ? project : { ...project, warnings };
  };
  return {
    get,
    /** Asks the local etcd member first, so that a read of an existing project does not need a quorum. */
    requireExisting: async (name: string, signal: AbortSignal): Promise<void> => {
      if (name === DEFAULT_PROJECT) return;
      const key = keysForResource('projects').getKey(name);
      const local = await context.etcd.get(key, { signal, serializable: true });
      if (local === null) await requireProject(resources, name, signal);
    },
    getDeletionTime: (name: string, signal: AbortSignal) => readDeletionTime(context.etcd, name, signal),
    /** Returns `default`, followed by the other projects sorted by name. */
    list: async (signal: AbortSignal): Promise<Project[]> => {
      const [cache, getUsage] = await Promise.all([store.read(signal), readUsage(resources, signal)]);
      const names = new Set([DEFAULT_PROJECT, ...cache.all().map(({ name }) => name)]);
      return [...names].map((name) => toApiProject(name, cache.get(name), getUsage(name)));
    },
    /** Throws `CONFLICT` if the name is taken, or `QUOTA_EXCEEDED`. */
    create: async (input: CreateProjectInput, mutation: AuditedMutationContext): Promise<SavedProject> => {
      await saveProject(context, { ...input, isNew: true }, mutation);
      return getSaved(input.name, mutation.signal);
    },
    /** Throws `CONFLICT` if `resourceVersion` is outdated. A limit may be lower than the current usage. */
    update: async (input: UpdateProjectInput, mutation: AuditedMutationContext): Promise<SavedProject> => {
      await saveProject(context, { ...input, isNew: false }, mutation);
      return getSaved(input.name, mutation.signal);
    },
    /** Throws `IN_USE` unless the project is empty, or `INVALID_INPUT` for `default`. */
    remove: async (name: string, mutation: AuditedMutationContext) => {
      await deleteProject(context, name, mutation);
      return { name };
    },
  };
};
export type ProjectsService = ReturnType<typeof createProjectsService>;

const toApiProject = (name: string, found: Resource<ProjectRecord> | undefined, used: ProjectUsage): Project => ({
  name,
  ...getLabelFields(found?.metadata),
  resourceVersion: found?.metadata.resourceVersion ?? '0',
  spec: found?.value.spec ?? UNRESTRICTED_PROJECT_SPEC,
  used,
  createdAt: found?.value.createdAt ?? null,
  createdBy: found?.value.createdBy ?? null,
});

const saveProject = async (
  context: ProjectsContext,
  input: UpdateProjectInput & { readonly isNew: boolean },
  { actor, audit, idempotency, signal }: AuditedMutationContext,
): Promise<void> => {
  const { name, spec, resourceVersion, isNew } = input;
  const store = createProjectsStore(context.resources);
  audit.change({ target: name, after: spec });
  const requestId = idempotency.seed(`save project ${name}`).toString('hex', 0, 8);
  const action = isNew ? 'created' : 'changed';
  const origin = isNew ? { createdBySet: actor.manifestSet } : {};
  for (;;) {
    const found = await store.get(name, signal);
    if (found?.value.requestId === requestId) return;
    const exists = found !== null || name === DEFAULT_PROJECT;
    if (!isNew && !exists) throw projectNotFoundError(name);
    if (isNew && exists)
      throw new AppError('CONFLICT', {
        message: `project ${name} already exists`,
        hint: `Choose a different name, or change the project with "quorate project set ${name}".`,
      });
    if (isNew && (await store.read(signal)).all().length >= MAX_PROJECTS)
      throw new AppError('QUOTA_EXCEEDED', {
        message: `the limit of ${MAX_PROJECTS} projects has been reached`,
        hint: 'Delete a project with "quorate project delete NAME".',
      });
    const revision = found?.modRevision ?? 0n;
    if (resourceVersion !== undefined && resourceVersion !== String(revision))
      throw new AppError('CONFLICT', {
        message: `project ${name} was changed by another request`,
        hint: 'Review the current settings, and retry your change.',
      });
    audit.change({ before: isNew ? null : (found?.value.spec ?? UNRESTRICTED_PROJECT_SPEC) });
    const { labels = found?.metadata.labels, description = found?.metadata.description } = input;
    const record: ProjectRecord = {
      ...found?.value,
      ...(isNew && { createdAt: new Date(context.clock.now()).toISOString(), createdBy: actor.name }),
      v: 1,
      metadata: { ...found?.value.metadata, ...origin, labels, description },
      name,
      spec,
      requestId,
    };
    const detail = `Project ${name} was ${action} by ${actor.name}`;
    const event = await context.events.toPut({ type: `project.${action}`, subject: name, detail }, signal);
    const txn = { compares: [store.unchanged(name, revision)], then: [store.put(record), event] };
    if ((await commit(context, txn, { signal })).ok) return;
  }
};

const deleteProject = async (
  context: ProjectsContext,
  name: string,
  { actor, audit, idempotency, signal }: AuditedMutationContext,
): Promise<void> => {
  const store = createProjectsStore(context.resources);
  audit.change({ target: name });
  if (name === DEFAULT_PROJECT)
    throw new AppError('INVALID_INPUT', {
      message: `project ${name} is built in and cannot be deleted`,
      hint: `To prevent new VMs in it, run "quorate project set ${name} --vms 0".`,
    });
  for (;;) {
    const found = await store.get(name, signal);
    if (found === null && idempotency.isRetry) return;
    if (found === null) throw projectNotFoundError(name);
    audit.change({ before: found.value.spec });
    const stillEmpty = await requireEmpty(context.resources, name, signal);
    const detail = `Project ${name} was deleted by ${actor.name}`;
    const event = await context.events.toPut({ type: 'project.deleted', subject: name, detail }, signal);
    const compares = [store.unchanged(name, found.modRevision), ...stillEmpty];
    const removeRules = createNetworkRulesStore(context.etcd).remove(getDefaultNetwork(name).name);
    // The allocation guard stops a concurrent change of those rules.
    const guard = createVmsStore(context.resources).allocationGuardAt(0n).then;
    const then = [event, ...store.remove(name), putDeletion(name, context.clock.now()), removeRules, ...guard];
    if ((await commit(context, { compares, then }, { signal })).ok) return;
  }
};
