// Tests the removal of a departed replica's node against real etcd.

import { randomUUID } from 'node:crypto';
import type { JoinProgress } from '@quorate/core/cluster/join-saga';
import type { Member } from '@quorate/core/cluster/member';
import { AppError } from '@quorate/core/errors/app-error';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import { buildNodeRecord, createNodesStore, type NodeRecord } from '../../resources/definitions/node';
import { createVmsStore } from '../../resources/definitions/vm';
import { removeDepartedNode } from './departed-replicas';

const { signal } = new AbortController();
const JOIN_STARTED_MS = 1_000_000;
const VOTER = { role: 'voter', join: null } as const;
const LEARNER = {
  role: 'learner',
  join: { startedAt: new Date(JOIN_STARTED_MS).toISOString() } as JoinProgress,
} as const;
const FACTS: NodeRecord['facts'] = {
  cpus: 1,
  memoryBytes: 2 ** 30,
  arch: 'x64',
  accel: 'tcg',
  qemuVersion: '7.2.0',
  quorateVersion: '0.5.0',
};

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.61' });
});
afterAll(() => server?.stop());

const hostsWithCeph = new Set<string>();
const outcomes = new Map<string, string>();
const requireNoStorage = async (node: string): Promise<void> => {
  if (hostsWithCeph.has(node)) throw new AppError('STORAGE_AT_RISK', { message: 'Ceph still runs' });
};

/**
 * Stores a node, simulates the departure of the member with the same name, and returns whether the node still exists.
 */
const staysAfter = async (
  name: string,
  member: Pick<Member, 'role' | 'join'>,
  overrides: Partial<NodeRecord> = {},
): Promise<boolean> => {
  const etcd = server.client;
  const resources = createResources({ etcd });
  const store = createNodesStore(etcd, resources);
  const record = { ...buildNodeRecord({ name, publicKeyPem: null, facts: FACTS }, 0), isAlive: true, ...overrides };
  await etcd.txn({ compares: [], then: [store.put(record)] });
  const events = { toPut: async () => ({ kind: 'put' as const, key: `event/${name}`, value: Buffer.from(name) }) };
  const backupsOn = async (node: string) => (node === 'with-backup' ? [{ vm: 'web' }] : []);
  const imagesOnlyOn = async (node: string) => (node === 'with-image' ? ['golden'] : []);
  const deps = { etcd, events, resources, store, backupsOn, imagesOnlyOn, requireNoStorage };
  outcomes.set(name, await removeDepartedNode(deps, { name, ...member }, signal));
  return (await store.get(name, signal)) !== null;
};

describe('the node of a replica that has left', () => {
  it('is removed when it is empty', async () => {
    expect(await staysAfter('empty', VOTER)).toBe(false);
  });

  it('is removed with an undone join only if that join created it', async () => {
    expect(await staysAfter('new', LEARNER, { joinedAtMs: JOIN_STARTED_MS + 1 })).toBe(false);
    expect(await staysAfter('older', LEARNER, { joinedAtMs: JOIN_STARTED_MS - 1 })).toBe(true);
  });

  it('stays when it has a VM', async () => {
    const rest = {
      iso: null,
      seed: null,
      nics: [],
      ha: false,
      startOrder: 100,
      snapshots: [],
      createdAt: '2026-01-01T00:00:00.000Z',
      createdBy: 'admin',
    };
    const spec = {
      id: randomUUID(),
      name: 'web',
      project: 'default',
      cpus: 1,
      memoryBytes: 2 ** 24,
      disks: [],
      ...rest,
    };
    const put = createVmsStore(createResources({ etcd: server.client })).put({
      v: 1,
      spec,
      node: 'with-vm',
      desired: 'stopped',
      task: null,
    });
    await server.client.txn({ compares: [], then: [put] });
    expect(await staysAfter('with-vm', VOTER)).toBe(true);
  });

  it('stays when it may have the last copy of an image', async () => {
    expect(await staysAfter('with-image', VOTER)).toBe(true);
  });

  it('stays while Ceph runs on its host, and is removed afterward', async () => {
    hostsWithCeph.add('with-ceph');
    expect(await staysAfter('with-ceph', VOTER)).toBe(true);
    expect(outcomes.get('with-ceph')).toBe('postponed');

    hostsWithCeph.delete('with-ceph');
    expect(await staysAfter('with-ceph', VOTER)).toBe(false);
    expect(outcomes.get('with-ceph')).toBe('done');
  });

  it('stays when it has VM backups, is drained, has its own key, or its name is a member again', async () => {
    expect(await staysAfter('with-backup', VOTER)).toBe(true);
    expect(await staysAfter('drained', VOTER, { isDrained: true })).toBe(true);
    expect(await staysAfter('own-key', VOTER, { publicKeyPem: 'key' })).toBe(true);
    const [member] = await server.client.memberList();
    expect(await staysAfter(member?.name ?? '', VOTER)).toBe(true);
  });
});
