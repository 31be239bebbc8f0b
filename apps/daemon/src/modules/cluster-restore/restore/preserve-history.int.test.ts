// Tests that events and audit log entries survive a cluster restore. Two real etcd servers represent the data before
// and after the restore.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createChainVerifier, GENESIS } from '@quorate/core/audit/chain';
import type { AuditClass } from '@quorate/core/audit/entry';
import type { EtcdClient } from '@quorate/etcd/api';
import { readNewestFirst } from '@quorate/etcd/database-file';
import { databaseFilePath } from '@quorate/etcd/etcd-data';
import { restoreSnapshot } from '@quorate/etcd/etcdutl';
import { findEtcdTool, testPath } from '@quorate/etcd/testing/etcd-binary';
import { etcdctl } from '@quorate/etcd/testing/etcdctl';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type AuditDraft, sha256Hex } from '../../../platform/audit/records';
import { createAuditStore } from '../../../platform/audit/store';
import { createEventsStore } from '../../../platform/events/store';
import { keys, keysForAudit } from '../../../platform/store/keys';
import { isHistoryKey } from './preserve-history';
import { createRestoreStore, type OutcomeRecord } from './store';

const ID = '00112233445566aa';
/** `before` holds the data from before the restore. `after` holds the restored data. */
let before: TestEtcd;
let after: TestEtcd;
beforeAll(async () => {
  [before, after] = await Promise.all([
    startTestEtcd({ address: '127.0.101.20' }),
    startTestEtcd({ address: '127.0.101.21' }),
  ]);
});
afterAll(() => Promise.all([before?.stop(), after?.stop()]));
beforeEach(async () => {
  for (const { client } of [before, after])
    await client.txn({ compares: [], then: [{ kind: 'delete', key: keys.root, through: `${keys.root}\u{10ffff}` }] });
});

const draft = (target: string): AuditDraft => ({
  at: '2026-06-06T00:00:00.000Z',
  actor: { kind: 'session', name: 'ada', id: 's1', role: 'admin' },
  from: '192.0.2.7',
  replica: 'n1',
  action: 'jobs.cancel',
  target,
  input: '{}',
  before: null,
  after: null,
  result: 'done',
  code: null,
  requestId: target,
});
const append = async (client: EtcdClient, ...targets: readonly string[]) => {
  for (const target of targets) await createAuditStore(client).append(draft(target));
};
const appendEvent = (client: EtcdClient, id: string) =>
  createEventsStore(client).append({
    v: 1,
    id: id.repeat(24),
    type: 'replica.started',
    event_src_id: 'n1',
    subjectId: null,
    project: null,
    at: draft('').at,
    subject: 'n1',
    detail: id,
  });
const outcomeRecord: OutcomeRecord = {
  v: 1,
  id: ID,
  outcome: 'restored',
  snapshot: 's.db',
  coordinator: 'n1',
  by: 'ada',
  requester: null,
  reason: null,
  startedAtMs: 1,
  atMs: 2,
  counts: null,
};
/** Simulates a backup and its restore by copying all current keys from `before` to `after`. */
const simulateRestore = async () => {
  for (const { key, value } of (await before.client.range({ prefix: keys.root })).kvs)
    await after.client.txn({ compares: [], then: [{ kind: 'put', key, value }] });
};
const copyHistory = async () => {
  // Stopping etcd flushes all applied writes to its database file.
  await before.restart();
  return createRestoreStore(after.client).preserveHistory(ID, () =>
    readNewestFirst(databaseFilePath(before.flags.dataDir), isHistoryKey),
  );
};
const recordOutcome = () =>
  createRestoreStore(after.client).close(outcomeRecord, {
    audit: draft('the restore'),
    event: {
      v: 1,
      id: 'f'.repeat(24),
      type: 'cluster.restored',
      event_src_id: 'n1',
      subjectId: null,
      project: null,
      at: draft('').at,
      subject: ID,
      detail: '',
    },
  });
/** Chains the pending audit entries, verifies the hash chain, and returns the targets of all entries in order. */
const readVerifiedLog = async (client: EtcdClient, auditClass: AuditClass = 'security'): Promise<string[]> => {
  const audit = createAuditStore(client, auditClass);
  await audit.chainPending();
  const { entries } = await audit.range(1, 200);
  const { start } = await audit.anchor();
  const verifier = createChainVerifier(sha256Hex, start ?? GENESIS);
  for (const entry of entries) verifier.add(entry);
  expect(verifier.report()).toMatchObject({ ok: true, lastHash: (await audit.head())?.hash });
  return entries.map(({ target }) => target);
};
const readEventDetails = async () =>
  (await createEventsStore(after.client).page({ limit: 50 })).events.map(({ detail }) => detail).toSorted();

describe('preserving events and the audit log across a restore', () => {
  it('keeps sequence numbers and hashes, even if several replicas copy the entries repeatedly', async () => {
    await appendEvent(before.client, '1');
    await append(before.client, 'a', 'b');
    await simulateRestore();
    await append(before.client, 'c', 'd');
    await appendEvent(before.client, '2');
    const audit = createAuditStore(before.client);
    await before.client.txn({ compares: [], then: [audit.toPendingPut(draft('e'))] });
    const head = await audit.head();
    expect(await copyHistory()).toEqual({ entries: 2, events: 1 });
    expect(await createAuditStore(after.client).head()).toEqual(head);
    await Promise.all([
      copyHistory(),
      createRestoreStore(after.client).preserveHistory(ID, () =>
        readNewestFirst(databaseFilePath(before.flags.dataDir), isHistoryKey),
      ),
    ]);
    await recordOutcome();
    expect(await readVerifiedLog(after.client)).toEqual(['a', 'b', 'c', 'd', 'the restore', 'e']);
    expect(await readEventDetails()).toEqual(['', '1', '2']);
  });

  it('finds entries in a database whose revision was bumped by an earlier restore', async () => {
    await append(before.client, 'a');
    const directory = await mkdtemp(join(tmpdir(), 'quorate-traces-'));
    try {
      const file = join(directory, 's.db');
      const dataDir = join(directory, 'etcd');
      etcdctl(before.flags, 'snapshot', 'save', file);
      const member = {
        file,
        dataDir,
        name: 'n1',
        peerUrl: 'http://127.0.101.20:2380',
        clusterToken: 'restored',
        bumpRevision: 1_000n,
      };
      await restoreSnapshot(
        { binary: findEtcdTool('etcdutl'), path: testPath() },
        member,
        new AbortController().signal,
      );
      const found: string[] = [];
      for await (const { key } of readNewestFirst(databaseFilePath(dataDir), isHistoryKey)) found.push(key);
      expect(found).toContain(keysForAudit('security').entry(1));
    } finally {
      await rm(directory, { recursive: true, force: true });
    }
  });

  it('adds entries that only a replica that starts later has', async () => {
    await append(before.client, 'a');
    await simulateRestore();
    await append(before.client, 'b');
    await copyHistory();
    await recordOutcome();
    await append(before.client, 'late');
    await appendEvent(before.client, '3');
    await copyHistory();
    await copyHistory();
    expect(await readVerifiedLog(after.client)).toEqual(['a', 'b', 'the restore', 'late']);
    expect(await readEventDetails()).toEqual(['', '3']);
  });

  it('appends entries that exist only in the restored data after the entries of the previous data', async () => {
    await append(before.client, 'a');
    await simulateRestore();
    await append(after.client, 'only here', 'and this');
    await append(before.client, 'b');
    await copyHistory();
    expect((await readVerifiedLog(after.client)).toSorted()).toEqual(['a', 'and this', 'b', 'only here']);
    expect((await readVerifiedLog(after.client)).slice(0, 2)).toEqual(['a', 'b']);
  });

  it('preserves each class, even if one class was trimmed past the end of the backup', async () => {
    const data = createAuditStore(before.client, 'data');
    await data.append(draft('k1'));
    await append(before.client, 'a');
    await simulateRestore();
    await append(before.client, 'b');
    for (const target of ['k2', 'k3']) await data.append(draft(target));
    const [second] = (await data.range(2, 1)).entries;
    await data.trim(await data.anchor(), { seq: 2, hash: second?.hash ?? '', totalBytes: 0, nowMs: 1, by: 'n1' });
    await before.client.txn({ compares: [], then: [data.toPendingPut(draft('k4'))] });
    await createAuditStore(before.client, 'data-denied').append(draft('denied'));
    await copyHistory();
    expect(await readVerifiedLog(after.client)).toEqual(['a', 'b']);
    expect(await readVerifiedLog(after.client, 'data')).toEqual(['k3', 'k4']);
    expect(await readVerifiedLog(after.client, 'data-denied')).toEqual(['denied']);
  });

  it('keeps both logs readable if the backup of another cluster has a trimmed log', async () => {
    await append(after.client, 'x', 'y', 'z', 'zz');
    const audit = createAuditStore(after.client);
    const [second] = (await audit.range(2, 1)).entries;
    await audit.trim(await audit.anchor(), { seq: 2, hash: second?.hash ?? '', totalBytes: 0, nowMs: 1, by: 'n1' });
    await append(before.client, 'a');
    await copyHistory();
    expect((await readVerifiedLog(after.client)).toSorted()).toEqual(['a', 'z', 'zz']);
  });

  it('keeps the audit log trimmed if it was trimmed after the backup', async () => {
    await append(before.client, 'a', 'b');
    await simulateRestore();
    await append(before.client, 'c', 'd', 'e');
    const audit = createAuditStore(before.client);
    const third = (await audit.range(3, 1)).entries[0];
    await audit.trim(await audit.anchor(), { seq: 3, hash: third?.hash ?? '', totalBytes: 0, nowMs: 1, by: 'n1' });
    await copyHistory();
    expect(await readVerifiedLog(after.client)).toEqual(['d', 'e']);
  });
});
