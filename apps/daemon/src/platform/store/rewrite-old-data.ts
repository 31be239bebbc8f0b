/** Replaces the stored records of earlier releases, and deletes their files. See "Old data" in STORED.md. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Member } from '@quorate/core/cluster/member';
import { MIGRATIONS, type Migration, RETIRED_FILES } from '@quorate/core/old-data/migrations';
import { hasFeature } from '@quorate/core/versions/features';
import type { KeyValue, Op } from '@quorate/etcd/api';
import type { Feed } from '@quorate/kit/feed';
import type { Logger } from '@quorate/kit/logger';
import { runLoop } from '@quorate/kit/loop';
import { keys } from './keys';
import { isKeyOfKind, migrateRecord } from './migrations';
import { type RecordsEtcd, readAll } from './records';
import { commit } from './txn';

type RewriteDeps = {
  readonly etcd: RecordsEtcd;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
  readonly signal: AbortSignal;
  readonly restoreHold: { readonly untilEnded: (signal: AbortSignal) => Promise<void> };
  readonly observer: {
    readonly feed: Pick<Feed<{ readonly members: readonly Pick<Member, 'quorateVersion'>[] }>, 'watch'>;
  };
};

const PAGE_SIZE = 200;
const MAX_RETRY_DELAY_MS = 60_000;

/**
 * Rewrites the old records in the background, and retries until that has succeeded once. Every replica does this after
 * each start. No progress is stored, and a restore restarts all replicas, so restored records are rewritten too.
 *
 * @returns A promise that resolves when the rewrite has finished or the signal has aborted. It never rejects.
 */
export const startRewrite = (deps: RewriteDeps): Promise<void> => {
  const finished = new AbortController();
  const run = async (signal: AbortSignal): Promise<void> => {
    await deps.restoreHold.untilEnded(signal);
    for (const migration of MIGRATIONS) {
      await untilAllReplicasKnow(deps, migration, signal);
      await rewriteKind(deps, migration, signal);
    }
    finished.abort();
  };
  const signal = AbortSignal.any([deps.signal, finished.signal]);
  return runLoop({ name: 'old records', everyMs: MAX_RETRY_DELAY_MS, signal, logger: deps.logger, run }).done;
};

/** Call this only after etcd has served. Until then, the copy in `etcd-saved` may be the only etcd that reads the data. */
export const removeRetiredFiles = async (dataDir: string): Promise<void> => {
  await Promise.allSettled(
    RETIRED_FILES.replica.map((name) => rm(join(dataDir, name), { recursive: true, force: true })),
  );
};

/** An older replica could still use the old format. So could one whose version is unknown because it is down. */
const untilAllReplicasKnow = async ({ observer }: RewriteDeps, migration: Migration, signal: AbortSignal) => {
  for await (const { members } of observer.feed.watch(signal)) {
    const upgraded = members.filter(({ quorateVersion }) => quorateVersion && hasFeature(quorateVersion, migration));
    if (upgraded.length > 0 && upgraded.length === members.length) return;
  }
  throw signal.reason;
};

const rewriteKind = async ({ etcd, logger }: RewriteDeps, migration: Migration, signal: AbortSignal) => {
  const { kind } = migration;
  let count = 0;
  for (const listed of await readAll(etcd, { prefix: keys.root + kind, pageSize: PAGE_SIZE, signal })) {
    let kv = isKeyOfKind(listed.key, kind) ? listed : null;
    while (kv !== null) {
      const write = planWrite(kv, migration);
      if (write === null) break;
      const compares = [{ kind: 'mod-revision', key: kv.key, equals: kv.modRevision } as const];
      const result = await commit({ etcd }, { compares, then: [write], reads: [kv.key] }, { signal });
      if (result.ok) count += 1;
      // After a conflict, the record that the other writer has left may be old too.
      kv = result.ok ? null : (result.reads[0] ?? null);
    }
  }
  if (count > 0) logger.info({ kind, count }, 'migrated the records of an earlier release');
};

/** Returns null if the record has the current format. */
const planWrite = (kv: KeyValue, { isRetired }: Migration): Op | null => {
  if (isRetired) return { kind: 'delete', key: kv.key };
  const current = migrateRecord(kv);
  if (current === kv) return null;
  return { kind: 'put', key: kv.key, value: current.value, ...(kv.lease !== 0n && { lease: kv.lease }) };
};
