/** The API operations on projects. `admission.ts` enforces their limits, which may be lower than the current usage. */
import { projectKind } from '@quorate/core/api/projects';
import { getDefaultNetwork } from '@quorate/core/networks/network';
import { toBudgetStatus } from '@quorate/core/projects/budgets';
import { UNRESTRICTED_PROJECT_SPEC } from '@quorate/core/projects/project';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import type { ServiceContext } from '../../platform/context';
import { keysForResource } from '../../platform/store/keys';
import type { AuditedMutationContext } from '../../platform/store/txn';
import { BUDGET_USAGE_READERS, type BudgetUsageReader } from '../resources/admission/budget-usage';
import { readUsage } from '../resources/admission/usage';
import { createResourceService } from '../resources/api/service';
import { getBuiltInFields } from '../resources/api/writer';
import { createNetworksStore } from '../resources/definitions/network';
import { projectResource, requireProject } from '../resources/definitions/project';
import { requireEmpty } from './contents';
import { putDeletion, readDeletionTime } from './deletions';
import { warnAboutUnknownNames } from './unknown-names';

type ProjectsContext = Pick<ServiceContext, 'clock' | 'etcd' | 'events' | 'resources'>;

/** Every project has a default network and its own metrics. */
const MAX_PROJECTS = 256;

/**
 * Creates the service. A deletion throws `IN_USE` unless the project is empty.
 *
 * @param usageReaders - Readers of the budgets whose use only a running service knows.
 */
export const createProjectsService = (context: ProjectsContext, usageReaders: readonly BudgetUsageReader[] = []) => {
  const { clock, etcd, events, resources } = context;
  const putEvent = (
    name: string,
    action: 'created' | 'changed' | 'deleted',
    { actor, signal }: AuditedMutationContext,
  ) =>
    events.toPut(
      { type: `project.${action}`, subject: name, detail: `Project ${name} was ${action} by ${actor.name}` },
      signal,
    );
  return {
    ...createResourceService(context, projectResource, {
      maxCount: MAX_PROJECTS,
      canUpdateBuiltIn: true,
      listBuiltIn: () => [{ ...getBuiltInFields(projectKind, DEFAULT_PROJECT), spec: UNRESTRICTED_PROJECT_SPEC }],
      prepareDescribe: async (_projects, signal) => {
        const [getUsage, ...getters] = await Promise.all([
          readUsage(resources, signal),
          ...[...BUDGET_USAGE_READERS, ...usageReaders].map((read) => read(resources, signal)),
        ]);
        return ({ name, value: { spec } }) => {
          const used = getUsage(name);
          const budgetUse = Object.assign({ vms: used.vms }, ...getters.map((get) => get(name)));
          return { status: { used, budgets: toBudgetStatus({ name, spec }, budgetUse) } };
        };
      },
      planSave: async ({ fields, current }, mutation) => ({
        record: fields,
        then: [await putEvent(fields.name, current === null ? 'created' : 'changed', mutation)],
      }),
      requireUnused: async (name, signal) => ({ compares: await requireEmpty(resources, name, signal) }),
      planDelete: async ({ name }, mutation) => ({
        then: [
          await putEvent(name, 'deleted', mutation),
          putDeletion(name, clock.now()),
          ...createNetworksStore(resources).remove(getDefaultNetwork(name).name),
        ],
      }),
      findWarnings: ({ spec }, signal) => warnAboutUnknownNames(resources, spec, signal),
    }),
    /** Asks the local etcd member first, so that a read of an existing project does not need a quorum. */
    requireExisting: async (name: string, signal: AbortSignal): Promise<void> => {
      if (name === DEFAULT_PROJECT) return;
      const local = await etcd.get(keysForResource('projects').getKey(name), { signal, serializable: true });
      if (local === null) await requireProject(resources, name, signal);
    },
    getDeletionTime: (name: string, signal: AbortSignal) => readDeletionTime(etcd, name, signal),
  };
};
export type ProjectsService = ReturnType<typeof createProjectsService>;
