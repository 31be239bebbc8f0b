import { rmSync } from 'node:fs';
import { hasNamespaces } from '../harness/namespaces';
import type { BadDay, Seen, Topic } from './bad-day';
import { openStage, type Stage, type TopicCluster } from './stage';

/** How many lines of each replica's log a broken promise shows. */
const LOG_LINES = 25;

/** A topic whose days are played on one cluster, one after the other. */
export const clusterTopic = (topic: {
  readonly name: string;
  readonly about: string;
  /** What else is missing here; null: nothing. */
  readonly needs?: () => string | null;
  readonly cluster: TopicCluster;
  readonly days: readonly BadDay[];
}): Topic => ({
  name: topic.name,
  about: topic.about,
  rows: topic.days,
  obstacle: async () =>
    (await hasNamespaces()) ? (topic.needs?.() ?? null) : 'these scenarios require root and network namespaces',
  run: async function* ({ isAsked, dir, say, onInterrupt }): AsyncIterable<Seen> {
    let stage: Stage | null = null;
    const close = async (keepFiles = false) => {
      await stage?.cluster.close({ keepFiles });
      stage = null;
    };
    onInterrupt(close);
    try {
      for (const day of topic.days.filter(isAsked)) {
        const startedAt = performance.now();
        const result = (outcome: Seen['outcome'], seen: string): Seen => ({
          row: day,
          outcome,
          seen,
          seconds: (performance.now() - startedAt) / 1_000,
        });
        try {
          if (stage === null) {
            stage = await openStage(topic.cluster, { dir, say });
            await stage.cluster.found();
            await stage.settle();
          }
          const seen = await day.play(stage);
          if (!day.usesUp) await stage.settle();
          yield result('kept', seen);
          if (day.usesUp) await close();
        } catch (error) {
          say(
            `${stage?.cluster.logs(LOG_LINES) ?? ''}\n${error instanceof Error ? (error.stack ?? error.message) : String(error)}`,
          );
          yield result('broken', error instanceof Error ? error.message.slice(0, 300) : String(error));
          await close(true);
          rmSync(`${dir}-${day.name}`, { recursive: true, force: true });
        }
      }
    } finally {
      await close();
    }
  },
});
