import { hasNamespaces } from '../harness/namespaces';
import { testDir } from '../harness/paths';
import type { RunnableTopic } from './scenario';
import { createScenarioContext, type ScenarioContext, type TopicCluster } from './scenario-context';

type ClusterTopic = RunnableTopic<ScenarioContext>;

/** The number of log lines to print for each replica when a scenario fails. */
const LOG_LINES = 25;

/** Creates a topic whose scenarios run on a test cluster, with each replica in its own network namespace. */
export const defineClusterTopic = (
  topic: Pick<ClusterTopic, 'name' | 'title' | 'scenarios'> & {
    /** Returns a missing prerequisite other than network namespaces, or null if nothing is missing. */
    readonly needs?: () => string | null;
    readonly cluster: TopicCluster;
  },
): ClusterTopic => ({
  ...topic,
  findSkipReason: async () =>
    (await hasNamespaces()) ? (topic.needs?.() ?? null) : 'these scenarios require root and network namespaces',
  createEnvironment: async (log) => {
    const context = await createScenarioContext(topic.cluster, { dir: testDir(`scenarios-${topic.name}`), log });
    return {
      context,
      start: () => context.cluster.bootstrap(),
      settle: context.settle,
      close: async ({ hasFailed }) => {
        if (hasFailed) log(context.cluster.logs(LOG_LINES));
        await context.cluster.close({ keepFiles: hasFailed });
      },
    };
  },
});
