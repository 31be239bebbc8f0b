import type { BackupState } from '@quorate/core/backup/catalogue';
import { rulesTextOf } from '@quorate/core/backup/rules-text';
import { BackupRulesSchema } from '@quorate/core/config/backup-schema';
import type { QuorateEvent } from '@quorate/core/events/event';
import type { TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createBackupsNow } from '../backups-now';
import type { ReplicaNow } from '../choose-replica';
import { createOwnState } from '../own-state';
import { createPeriodicTurn, createStillness } from '../periodic';
import { createBackupsStore } from '../store';
import { createBackupTaker } from '../take-snapshot';
import { takingFrom } from './taking';

export const HOUR_MS = 3_600_000;

/** A replica that takes backups of a test etcd, with a clock that is put forward by hand. */
export const createTakingReplica = (
  etcd: TestEtcd,
  dir: string,
  given: {
    name?: string;
    policy?: Partial<BackupState['policy']>;
    rules?: object;
    startMs?: number;
    generation?: number;
    generationSinceMs?: number;
  } = {},
) => {
  const { name = 'n1', policy = {}, rules = {}, startMs = Date.UTC(2026, 5, 6, 3, 15) } = given;
  let nowMs = startMs;
  const clock = { ...systemClock, now: () => nowMs };
  const store = createBackupsStore(etcd.client);
  const retention = { newest: 7, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
  const full = {
    enabled: true,
    intervalMs: 6 * HOUR_MS,
    dir,
    retention,
    each: false,
    copies: true,
    targetAgeMs: 12 * HOUR_MS,
    ...policy,
  };
  const state = createOwnState(
    { store, clock, logger: silentLogger, onTold: () => undefined },
    { replica: name, policy: full, fileRules: rulesTextOf(BackupRulesSchema.parse({ enabled: true, ...rules })) },
  );
  const events: Pick<QuorateEvent, 'type' | 'subject'>[] = [];
  const verified: string[] = [];
  const others: ReplicaNow[] = [];
  const base = takingFrom(etcd);
  const taking = {
    ...base,
    clock,
    of: () => ({ ...base.of(), replica: name, generation: given.generation ?? base.of().generation }),
  };
  const now = createBackupsNow(clock);
  const { clusterId, generation } = taking.of();
  const cluster = () => ({ clusterId, generation, generationSinceMs: given.generationSinceMs ?? 0 });
  const taker = createBackupTaker({
    taking,
    cluster,
    store,
    state,
    logger: silentLogger,
    recordEvent: ({ type, subject }) => void events.push({ type, subject }),
    verify: async (file) => void verified.push(file),
    writing: () => ({ bytesPerSecond: 0 }),
    isHeldAsCopy: () => false,
    notes: now,
  });
  const stillness = createStillness(etcd.client, () => [name]);
  const replicas = () => [{ name, isReachable: true, isLeader: false }, ...others];
  const turn = createPeriodicTurn({ store, state, taker, stillness, clock, logger: silentLogger, replicas, cluster });
  return {
    now,
    taker,
    turn,
    store,
    state,
    events,
    verified,
    others,
    pass: (ms: number) => {
      nowMs += ms;
    },
  };
};
