import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createChainCheck, GENESIS } from '@quorate/core/audit/chain';
import type { EtcdClient } from '@quorate/etcd/api';
import { readNewestFirst } from '@quorate/etcd/database-file';
import { databaseFileOf } from '@quorate/etcd/etcd-data';
import { restoreSnapshot } from '@quorate/etcd/etcdutl';
import { findEtcdTool, testPath } from '@quorate/etcd/testing/etcd-binary';
import { etcdctl } from '@quorate/etcd/testing/etcdctl';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type AuditDraft, createAuditStore, sha256Hex } from '../../../platform/audit/store';
import { createEventsStore } from '../../../platform/events/store';
import { keys } from '../../../platform/store/keys';
import { isTrace } from './carry-traces';
import { createRestoreStore, type Restored } from './store';

const ID = '00112233445566aa';
/** What was served before, and what is put in its place. */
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
const happen = (client: EtcdClient, id: string) =>
  createEventsStore(client).append({
    v: 1,
    id: id.repeat(24),
    type: 'replica.started',
    event_src_id: 'n1',
    at: draft('').at,
    subject: 'n1',
    detail: id,
  });
const row: Restored = {
  v: 1,
  id: ID,
  outcome: 'restored',
  snapshot: 's.db',
  coordinator: 'n1',
  by: 'ada',
  asker: null,
  reason: null,
  beganAtMs: 1,
  atMs: 2,
  counts: null,
};
/** As a snapshot brings it: everything that is there now. */
const snapshot = async () => {
  for (const { key, value } of (await before.client.range({ prefix: keys.root })).kvs)
    await after.client.txn({ compares: [], then: [{ kind: 'put', key, value }] });
};
const carry = async () => {
  // What etcd had applied is in its database when it has stopped.
  await before.restart();
  return createRestoreStore(after.client).carry(ID, () =>
    readNewestFirst(databaseFileOf(before.flags.dataDir), isTrace),
  );
};
const close = () =>
  createRestoreStore(after.client).close(row, {
    audit: draft('the restore'),
    event: {
      v: 1,
      id: 'f'.repeat(24),
      type: 'cluster.restored',
      event_src_id: 'n1',
      at: draft('').at,
      subject: ID,
      detail: '',
    },
  });
/** What the log tells, in order, once everything has its number; the chain has to be whole. */
const log = async (client: EtcdClient): Promise<string[]> => {
  const audit = createAuditStore(client);
  await audit.settleOwed();
  const { entries } = await audit.range(1, 200);
  const { start } = await audit.anchor();
  const check = createChainCheck(sha256Hex, start ?? GENESIS);
  for (const entry of entries) check.add(entry);
  expect(check.report()).toMatchObject({ ok: true, lastHash: (await audit.head())?.hash });
  return entries.map(({ target }) => target);
};
const events = async () =>
  (await createEventsStore(after.client).page({ limit: 50 })).events.map(({ detail }) => detail).toSorted();

describe('events and audit log in restored data', () => {
  it('go on: entries keep number and hash, whoever carries them over how often', async () => {
    await happen(before.client, '1');
    await append(before.client, 'a', 'b');
    await snapshot();
    await append(before.client, 'c', 'd');
    await happen(before.client, '2');
    const audit = createAuditStore(before.client);
    await before.client.txn({ compares: [], then: [audit.owe(draft('e'))] });
    const head = await audit.head();
    expect(await carry()).toEqual({ entries: 2, events: 1 });
    expect(await createAuditStore(after.client).head()).toEqual(head);
    await Promise.all([
      carry(),
      createRestoreStore(after.client).carry(ID, () => readNewestFirst(databaseFileOf(before.flags.dataDir), isTrace)),
    ]);
    await close();
    expect(await log(after.client)).toEqual(['a', 'b', 'c', 'd', 'the restore', 'e']);
    expect(await events()).toEqual(['', '1', '2']);
  });

  it('are found also behind an earlier restore, which raised the revision', async () => {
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
      for await (const { key } of readNewestFirst(databaseFileOf(dataDir), isTrace)) found.push(key);
      expect(found).toContain(keys.auditEntry(1));
    } finally {
      await rm(directory, { recursive: true, force: true });
    }
  });

  it('are whole also where a replica comes later that had heard of more', async () => {
    await append(before.client, 'a');
    await snapshot();
    await append(before.client, 'b');
    await carry();
    await close();
    await append(before.client, 'late');
    await happen(before.client, '3');
    await carry();
    await carry();
    expect(await log(after.client)).toEqual(['a', 'b', 'the restore', 'late']);
    expect(await events()).toEqual(['', '3']);
  });

  it('keep what only the restored data held, behind what was served last', async () => {
    await append(before.client, 'a');
    await snapshot();
    await append(after.client, 'only here', 'and this');
    await append(before.client, 'b');
    await carry();
    expect((await log(after.client)).toSorted()).toEqual(['a', 'and this', 'b', 'only here']);
    expect((await log(after.client)).slice(0, 2)).toEqual(['a', 'b']);
  });

  it('begin where the log was shortened to since the snapshot', async () => {
    await append(before.client, 'a', 'b');
    await snapshot();
    await append(before.client, 'c', 'd', 'e');
    const audit = createAuditStore(before.client);
    const third = (await audit.range(3, 1)).entries[0];
    await audit.trim(await audit.anchor(), { seq: 3, hash: third?.hash ?? '', nowMs: 1, by: 'n1' });
    await carry();
    expect(await log(after.client)).toEqual(['d', 'e']);
  });
});
