import type { BackupState } from '@quorate/core/cluster-backups/snapshots/catalog';
import { toRulesText } from '@quorate/core/cluster-backups/snapshots/rules-text';
import { BackupRulesSchema } from '@quorate/core/config/backup-schema';
import type { QuorateEvent } from '@quorate/core/events/event';
import { HOUR_MS } from '@quorate/core/units';
import type { TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createBackupMonitor } from '../backup-monitor';
import type { BackupReplica } from '../choose-replica';
import { createDeletedFiles } from '../deleted-files';
import { createLocalBackupState } from '../local-state';
import { createIdleDetector, createScheduledBackupPass } from '../periodic';
import { createBackupsStore } from '../store';
import { createSnapshotCreator } from '../take-snapshot';
import { createTestTakeDeps } from './snapshot-helpers';

/** Creates a fake replica that backs up a test etcd. Tests advance its clock and run its schedule passes manually. */
export const createFakeBackupReplica = (
  etcd: TestEtcd,
  dir: string,
  options: {
    name?: string;
    policy?: Partial<BackupState['policy']>;
    rules?: object;
    startMs?: number;
    generation?: number;
    generationSinceMs?: number;
  } = {},
) => {
  const { name = 'n1', policy = {}, rules = {}, startMs = Date.UTC(2026, 5, 6, 3, 15) } = options;
  let nowMs = startMs;
  const clock = { ...systemClock, now: () => nowMs };
  const store = createBackupsStore(etcd.client);
  const retention = { newest: 7, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
  const fullPolicy = {
    enabled: true,
    intervalMs: 6 * HOUR_MS,
    dir,
    retention,
    each: false,
    copies: true,
    targetAgeMs: 12 * HOUR_MS,
    ...policy,
  };
  const state = createLocalBackupState(
    { store, clock, logger: silentLogger, onPublished: () => undefined },
    {
      replica: name,
      policy: fullPolicy,
      fileRules: toRulesText(BackupRulesSchema.parse({ enabled: true, ...rules })),
      explicitKeys: {},
    },
  );
  const events: Pick<QuorateEvent, 'type' | 'subject'>[] = [];
  const verified: string[] = [];
  const others: BackupReplica[] = [];
  const base = createTestTakeDeps(etcd);
  const snapshotDeps = {
    ...base,
    clock,
    of: () => ({ ...base.of(), replica: name, generation: options.generation ?? base.of().generation }),
  };
  const monitor = createBackupMonitor(clock);
  const { clusterId, generation } = snapshotDeps.of();
  const cluster = () => ({ clusterId, generation, generationSinceMs: options.generationSinceMs ?? 0 });
  const snapshotCreator = createSnapshotCreator({
    snapshotDeps,
    cluster,
    store,
    state,
    logger: silentLogger,
    recordEvent: ({ type, subject }) => void events.push({ type, subject }),
    deletedFiles: createDeletedFiles({
      file: { recovery_period: 0, interval: fullPolicy.intervalMs, retention: retention.newest },
      isRetentionExplicit: false,
      dataDir: dir,
      clock,
    }),
    verify: async (file) => void verified.push(file),
    getWriteOptions: () => ({ bytesPerSecond: 0 }),
    isSuspendedClone: () => false,
    metrics: monitor,
  });
  const idleDetector = createIdleDetector(etcd.client, () => [name]);
  const replicas = () => [{ name, isReachable: true, isLeader: false }, ...others];
  const runPass = createScheduledBackupPass({
    store,
    state,
    snapshotCreator,
    idleDetector,
    clock,
    logger: silentLogger,
    replicas,
    cluster,
  });
  return {
    now: monitor,
    snapshotCreator,
    runPass,
    store,
    state,
    events,
    verified,
    others,
    advanceClock: (ms: number) => {
      nowMs += ms;
    },
  };
};
