/**
 * The "upgrade" benchmark upgrades etcd from 3.5.16 to 3.7 on three replicas while Quorate's client library writes. It
 * reports failed writes and the longest write stall.
 */
import { withEtcd } from '../harness/binaries';
import { createEtcdInstallation } from '../harness/installed-etcd';
import { testDir } from '../harness/paths';
import { startUpgrade, superviseUpgrade } from '../harness/upgradable-installation';
import { startClientWrites } from '../traffic/client-writes';
import { PLAIN_HTTP, withBenchCluster } from './bench-cluster';
import { fillDatabase } from './fill-database';
import { defineInterleavedBenchmark } from './interleaved';
import { formatMs } from './stats';

const MEGABYTES = 100;
/** etcd cannot skip a minor version, so each version needs one rolling restart. */
const VERSIONS = ['3.5', '3.6', '3.7'] as const;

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
      label: `Average duration of each of ${VERSIONS.length} upgrades, with its backup`,
      format: formatMs,
      limit: 60_000,
    },
  },
  measure: (environment) => {
    const etcd = createEtcdInstallation(testDir('bench-upgrade-bin'));
    etcd.install('stale');
    const programs = withEtcd(environment.build.binaries, etcd.dir);
    return withBenchCluster(
      { ...environment, build: { ...environment.build, binaries: programs } },
      { voters: 3, config: PLAIN_HTTP },
      async (cluster) => {
        await fillDatabase(cluster.replica(0), MEGABYTES);
        const writes = startClientWrites(cluster);
        await writes.warmUp();
        const startedAt = performance.now();
        for (const version of VERSIONS) {
          etcd.install(version);
          await startUpgrade(cluster.replica(1));
          await superviseUpgrade(cluster);
        }
        const durationMs = performance.now() - startedAt;
        const { acknowledged, failed, longestStalls } = await writes.stop();
        environment.log(
          `the slowest of ${acknowledged} writes:${longestStalls.map(({ ms, atMs }) => `\n  ${ms} ms at ${formatMs(atMs)}`).join('')}`,
        );
        return {
          failed: failed.length,
          stall: longestStalls[0]?.ms ?? Number.NaN,
          round: durationMs / VERSIONS.length,
        };
      },
    );
  },
});
