/** etcd of three replicas with data is brought from 3.5.16 to 3.7 under writes of the product's own client: what failed, and how long one had to wait. */
import path from 'node:path';
import { UpgradeOutputSchema, type UpgradeStatus } from '@quorate/core/api/upgrade';
import { otherEtcd } from '../harness/other-etcd';
import { withEtcd } from '../harness/programs';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { waitFor } from '../harness/wait-for';
import { startClientWrites } from '../traffic/client-writes';
import { withBenchCluster } from './bench-cluster';
import { fillDatabase } from './fill-database';
import { partInTurn } from './in-turn';
import { formatMs } from './stats';

const MEGABYTES = 100;
/** One round each, as etcd goes from one minor version to the next. */
const VERSIONS = ['3.5', '3.6', '3.7'] as const;
const UPGRADE_WITHIN_MS = 300_000;

export const etcdUpgrade = partInTurn({
  name: 'upgrade',
  figures: {
    failed: { what: `etcd 3.5.16 → 3.7 under ${MEGABYTES} MB: failed writes`, format: String, limit: 0 },
    stall: { what: '… longest stall of a writer', format: formatMs, limit: 200 },
    round: { what: `… each of ${VERSIONS.length} rounds, on average`, format: formatMs, limit: 60_000 },
  },
  measure: (scene) => {
    const programs = withEtcd(scene.build.programs, otherEtcd('stale').dir);
    return withBenchCluster({ ...scene, build: { ...scene.build, programs } }, { voters: 3 }, async (cluster) => {
      await fillDatabase(cluster.replica(0), MEGABYTES);
      const way = VERSIONS.map((version) => path.join(otherEtcd(version).dir, 'etcd'));
      const writes = startClientWrites(cluster);
      await writes.warmUp();
      const startedAt = performance.now();
      expectSuccess(
        'upgrade start',
        await cluster.replica(1).quorate(['upgrade', 'start', '--etcd', ...way, '--yes', '--no-wait', '--json']),
      );
      const steps: { readonly atMs: number; readonly now: string | null }[] = [];
      const isOver = async () => {
        const now = await statusAt(cluster.replicas);
        if (now !== null) steps.push({ atMs: performance.now() - startedAt, now: now.now });
        return now?.state === 'done' || now?.state === 'stopped' ? now : null;
      };
      const end = await waitFor(isOver, { timeoutMs: UPGRADE_WITHIN_MS, everyMs: 500, what: 'the upgrade to be over' });
      const durationMs = performance.now() - startedAt;
      const { acknowledged, failed, longestStalls } = await writes.stop();
      const during = (atMs: number) => steps.findLast((step) => step.atMs <= atMs)?.now ?? 'planning';
      scene.say(
        `of ${acknowledged} writes the slowest:${longestStalls.map(({ ms, atMs }) => `\n  ${ms} ms at ${formatMs(atMs)}: ${during(atMs)}`).join('')}`,
      );
      if (end.state !== 'done') throw new Error(`the upgrade stopped: ${end.now}`);
      return { failed: failed.length, stall: longestStalls[0]?.ms ?? Number.NaN, round: durationMs / VERSIONS.length };
    });
  },
});

/** Over the socket: a command that is started for each look would take a third of a processor from the replicas. */
const statusAt = async (replicas: readonly Replica[]): Promise<UpgradeStatus | null> => {
  for (const replica of replicas) {
    const answer = await replica.ask('upgrade.status').catch(() => null);
    if (answer !== null) return UpgradeOutputSchema.parse(answer).upgrade;
  }
  return null;
};
