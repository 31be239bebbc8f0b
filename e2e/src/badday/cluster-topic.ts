import { hasNamespaces } from '../harness/namespaces';
import type { ClusterScenario, ScenarioResult, Topic } from './scenario';
import { createScenarioContext, type ScenarioContext, type TopicCluster } from './scenario-context';

/** The number of log lines to print for each replica when a scenario fails. */
const LOG_LINES = 25;

/**
 * Creates a topic whose scenarios run one after another on the same cluster. The cluster is replaced after a scenario
 * fails or sets `usesUp`.
 */
export const defineClusterTopic = (topic: {
  readonly name: string;
  readonly title: string;
  /** Returns a missing prerequisite other than network namespaces, or null if nothing is missing. */
  readonly needs?: () => string | null;
  readonly cluster: TopicCluster;
  readonly scenarios: readonly ClusterScenario[];
}): Topic => ({
  name: topic.name,
  title: topic.title,
  scenarios: topic.scenarios,
  findSkipReason: async () =>
    (await hasNamespaces()) ? (topic.needs?.() ?? null) : 'these scenarios require root and network namespaces',
  run: async function* ({ isSelected, dir, log, onInterrupt }): AsyncIterable<ScenarioResult> {
    let context: ScenarioContext | null = null;
    const close = async (keepFiles = false) => {
      await context?.cluster.close({ keepFiles });
      context = null;
    };
    onInterrupt(close);
    try {
      for (const scenario of topic.scenarios.filter(isSelected)) {
        const startedAt = performance.now();
        const result = (outcome: ScenarioResult['outcome'], observed: string): ScenarioResult => ({
          row: scenario,
          outcome,
          seen: observed,
          seconds: (performance.now() - startedAt) / 1_000,
        });
        try {
          if (context === null) {
            context = await createScenarioContext(topic.cluster, { dir, log });
            await context.cluster.bootstrap();
            await context.settle();
          }
          const observed = await scenario.execute(context);
          if (!scenario.usesUp) await context.settle();
          yield result('kept', observed);
          if (scenario.usesUp) await close();
        } catch (error) {
          log(
            `${context?.cluster.logs(LOG_LINES) ?? ''}\n${error instanceof Error ? (error.stack ?? error.message) : String(error)}`,
          );
          yield result('broken', error instanceof Error ? error.message.slice(0, 300) : String(error));
          await close(true);
        }
      }
    } finally {
      await close();
    }
  },
});
