/**
 * The "upgrade" benchmark upgrades etcd from 3.5.16 to 3.7 on three replicas while Quorate's client library writes. It
 * reports failed writes and the longest write stall.
 */
import path from 'node:path';
import { UpgradeOutputSchema, type UpgradeStatus } from '@quorate/core/api/upgrade';
import { withEtcd } from '../harness/binaries';
import { findEtcdVersion } from '../harness/other-etcd';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { waitFor } from '../harness/wait-for';
import { startClientWrites } from '../traffic/client-writes';
import { PLAIN_HTTP, withBenchCluster } from './bench-cluster';
import { fillDatabase } from './fill-database';
import { defineInterleavedBenchmark } from './interleaved';
import { formatMs } from './stats';

const MEGABYTES = 100;
/** etcd cannot skip a minor version, so each version needs one rolling restart. */
const VERSIONS = ['3.5', '3.6', '3.7'] as const;
const UPGRADE_TIMEOUT_MS = 300_000;

export const etcdUpgradeBenchmark = defineInterleavedBenchmark({
  name: 'upgrade',
  metrics: {
    failed: {
      label: `Failed writes during an etcd upgrade from 3.5.16 to 3.7 with ${MEGABYTES} MB`,
      format: String,
      limit: 0,
    },
    stall: { label: 'Longest write stall during the upgrade', format: formatMs, limit: 200 },
    round: {
      label: `Average duration of each of ${VERSIONS.length} rolling restarts`,
      format: formatMs,
      limit: 60_000,
    },
  },
  measure: (environment) => {
    const programs = withEtcd(environment.build.binaries, findEtcdVersion('stale').dir);
    return withBenchCluster(
      { ...environment, build: { ...environment.build, binaries: programs } },
      { voters: 3, config: PLAIN_HTTP },
      async (cluster) => {
        await fillDatabase(cluster.replica(0), MEGABYTES);
        const etcdBinaries = VERSIONS.map((version) => path.join(findEtcdVersion(version).dir, 'etcd'));
        const writes = startClientWrites(cluster);
        await writes.warmUp();
        const startedAt = performance.now();
        expectSuccess(
          'quorate upgrade start',
          await cluster
            .replica(1)
            .quorate(['upgrade', 'start', '--etcd', ...etcdBinaries, '--yes', '--no-wait', '--json']),
        );
        const steps: { readonly atMs: number; readonly now: string | null }[] = [];
        const pollUpgrade = async () => {
          const status = await getUpgradeStatus(cluster.replicas);
          if (status !== null) steps.push({ atMs: performance.now() - startedAt, now: status.now });
          return status?.state === 'done' || status?.state === 'stopped' ? status : null;
        };
        const finalStatus = await waitFor(pollUpgrade, {
          timeoutMs: UPGRADE_TIMEOUT_MS,
          everyMs: 500,
          description: 'the upgrade to finish',
        });
        const durationMs = performance.now() - startedAt;
        const { acknowledged, failed, longestStalls } = await writes.stop();
        const stepAt = (atMs: number) => steps.findLast((step) => step.atMs <= atMs)?.now ?? 'planning';
        environment.log(
          `the slowest of ${acknowledged} writes:${longestStalls.map(({ ms, atMs }) => `\n  ${ms} ms at ${formatMs(atMs)}: ${stepAt(atMs)}`).join('')}`,
        );
        if (finalStatus.state !== 'done') throw new Error(`the upgrade stopped: ${finalStatus.now}`);
        return {
          failed: failed.length,
          stall: longestStalls[0]?.ms ?? Number.NaN,
          round: durationMs / VERSIONS.length,
        };
      },
    );
  },
});

/**
 * Reads the upgrade status over the local socket. Starting the CLI for each poll would take a third of a CPU from the
 * replicas.
 */
const getUpgradeStatus = async (replicas: readonly Replica[]): Promise<UpgradeStatus | null> => {
  for (const replica of replicas) {
    const response = await replica.query('upgrade.status').catch(() => null);
    if (response !== null) return UpgradeOutputSchema.parse(response).upgrade;
  }
  return null;
};
