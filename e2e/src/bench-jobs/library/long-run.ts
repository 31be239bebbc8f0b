/** The `long-run` case: plain 10 KB jobs pass through a small database until 20 times its quota has passed. */
import { formatBytes } from '@quorate/core/text/format';
import type { ResultRow } from '../../bench/benchmark';
import { createCluster } from '../../harness/cluster';
import { getLongRunConfig, type LongRunResult, type LongRunSample, runLongRun } from '../../traffic/long-run';
import { benchJobsDir } from '../paths';
import { log } from '../report';
import type { StandaloneCase } from './cases';

const QUOTA_BYTES = 256 * 1024 * 1024;
const TARGET_QUOTAS = 20;
const SHORT_QUOTAS = 6;
/** A size is level if its peak in the last third of the run is at most this multiple of that in the second third. */
const LEVEL_FACTOR = 1.15;
const BLOCK = 50;
const LOG_LINES = 30;
const SIZES = [
  ['fileBytes', 'database size'],
  ['daemonBytes', 'memory of the daemon'],
  ['etcdBytes', 'memory of etcd'],
] as const satisfies readonly (readonly [keyof LongRunSample, string])[];

export const LONG_RUN_CASE: StandaloneCase = {
  name: 'long-run',
  run: async ({ replicaCounts, isShort }) => {
    const rows: ResultRow[] = [];
    for (const replicas of replicaCounts) {
      const result = await measure(replicas, (isShort ? SHORT_QUOTAS : TARGET_QUOTAS) * QUOTA_BYTES);
      rows.push(...toRows(result, { replicas, hasTarget: replicas === 1 && !isShort }));
    }
    return rows;
  },
};

const measure = async (replicas: number, totalBytes: number): Promise<LongRunResult> => {
  const cluster = await createCluster({
    dir: benchJobsDir('data', 'long-run'),
    count: replicas,
    founders: replicas,
    block: BLOCK,
    wholeLoopback: true,
    config: { ...getLongRunConfig(QUOTA_BYTES), hasAutomaticBackups: true },
  });
  try {
    await cluster.bootstrap();
    return await runLongRun(cluster, totalBytes);
  } catch (error) {
    log(cluster.logs(LOG_LINES));
    throw error;
  } finally {
    await cluster.close();
  }
};

const toRows = (
  { passedBytes, durationMs, lostJobs, vmBackups, warnings, samples }: LongRunResult,
  { replicas, hasTarget }: { readonly replicas: number; readonly hasTarget: boolean },
): ResultRow[] => {
  const title = `Long run, ${replicas === 1 ? '1 replica' : `${replicas} replicas`}`;
  const toVerdict = (isMet: boolean): ResultRow['verdict'] => {
    if (!hasTarget) return 'informs';
    return isMet ? 'met' : 'missed';
  };
  const getPeak = (field: keyof LongRunSample, third: number): number => {
    const inThird = samples.filter(({ progress }) => Math.ceil(3 * progress) === third);
    return Math.max(0, ...inThird.map((sample) => sample[field]));
  };
  const facts = [
    `${(passedBytes / QUOTA_BYTES).toFixed(1)} times the quota at ${(passedBytes / durationMs / 1_000).toFixed(1)} MB/s`,
    `${lostJobs} jobs lost`,
    vmBackups === null ? 'no VM backups, because QEMU is missing' : `${vmBackups} VM backups`,
    ...warnings,
  ];
  return [
    {
      label: `${title}: 10 KB jobs through ${formatBytes(QUOTA_BYTES)}`,
      measured: facts.join(', '),
      comparison: `${TARGET_QUOTAS} times the quota, no job lost, VM backups succeed`,
      verdict: toVerdict(lostJobs === 0 && warnings.length === 0 && vmBackups !== null),
    },
    ...SIZES.map(([field, name]) => ({
      label: `${title}: peak ${name} in each third`,
      measured: [1, 2, 3].map((third) => formatBytes(getPeak(field, third))).join(', '),
      comparison: 'level',
      verdict: toVerdict(getPeak(field, 3) <= LEVEL_FACTOR * getPeak(field, 2)),
    })),
  ];
};
