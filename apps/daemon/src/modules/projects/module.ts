/** The entry point of the projects module, which manages projects with their quotas and budgets. */
import type { ContextOf } from '../../platform/context';
import type { JobQueue } from '../jobs/service';
import type { NodesModule } from '../nodes/module';
import { createPoolShareReader } from '../resources/admission/pool-shares';
import { getCachedProject } from '../resources/admission/record-budgets';
import { startHistoryTrimming } from './history';
import { renderProjectMetrics } from './metrics';
import { createRequestBudgets } from './request-budgets';
import { createProjectsService } from './service';

export const startProjectsModule = (
  context: ContextOf<typeof createRequestBudgets | typeof startHistoryTrimming | typeof createProjectsService>,
  { nodes, queue }: { readonly nodes: NodesModule; readonly queue: JobQueue },
) => {
  const budgets = createRequestBudgets(context);
  startHistoryTrimming(context, queue.jobs);
  queue.setProjects((name) => getCachedProject(context.resources, name));
  const projects = createProjectsService(context, [
    (_, signal) => budgets.readUsage(signal),
    createPoolShareReader(nodes.links),
  ]);
  return { metricsText: () => renderProjectMetrics(projects), services: { budgets, projects } };
};
export type ProjectsModule = ReturnType<typeof startProjectsModule>;
