/** Tests a request to create a VM that reaches several replicas, against real etcd and with a fake node. */
import { createHash } from 'node:crypto';
import { vmKind } from '@quorate/core/api/vms';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { createResources } from '../../../platform/resources/resource-store';
import { createVmsStore } from '../../resources/definitions/vm';
import { fakeNode, startReplica } from '../testing/fake-nodes';

const { signal } = new AbortController();
const INPUT = vmKind.createSchema.parse({ metadata: { name: 'web' }, spec: { ha: true, memory: '1GiB', nics: [] } });

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.13' });
});
afterAll(() => server?.stop());
beforeEach(() => server.clear());

const requestWithKey = (key: string) => {
  const seed = (label: string) => createHash('sha256').update(`${key} ${label}`).digest();
  return { actor: { name: 'ada' }, signal, idempotency: { seed, isRetry: false } };
};
const readTask = async () =>
  (await createVmsStore(createResources({ etcd: server.client })).get('web', signal))?.value.task;
const untilCreatedBy = (jobId: string) =>
  expect.poll(readTask, { timeout: 45_000 }).toMatchObject({ jobId, isDone: true });

describe('a request to create a VM', () => {
  it('returns the first job when it is retried on another replica before its response was stored', async () => {
    const node = fakeNode('n1');
    const first = startReplica(server.client, { nodes: [node] });
    const second = startReplica(server.client, { nodes: [node] });
    const task = await first.vms.create(INPUT, requestWithKey('a'));
    expect(await second.vms.create(INPUT, requestWithKey('a'))).toEqual(task);
    await untilCreatedBy(task.jobId);
    expect(await second.vms.create(INPUT, requestWithKey('a'))).toEqual(task);
    await expect(second.vms.create(INPUT, requestWithKey('b'))).rejects.toMatchObject({ code: 'CONFLICT' });
    expect(second.commitAttempts()).toBe(0);
    expect(node.vms.size).toBe(1);
  });

  it('adds the new VM to the audit entry, without the cloud-init secrets', async () => {
    const { vms } = startReplica(server.client, { nodes: [fakeNode('n1')] });
    const change = vi.fn();
    const metadata = { name: 'web', labels: { app: 'web' } };
    const spec = { ...INPUT.spec, cloudInit: { user: 'ada', userData: '#!/bin/sh\necho hunter2' } };
    await vms.create({ metadata, spec }, { ...requestWithKey('a'), audit: { change } });
    const after = {
      metadata: { labels: { app: 'web' }, description: '' },
      spec: { memory: '1GiB', ha: true, disks: [{ pool: 'nas' }], cloudInit: { user: 'ada' } },
    };
    // The audit entry merges the calls of a request.
    expect(Object.assign({}, ...change.mock.calls.flat())).toMatchObject({ before: null, after });
    expect(JSON.stringify(change.mock.calls)).not.toMatch(/hunter2|\/srv\/nas/);
  });

  it('creates one VM when a retry commits before the first attempt', async () => {
    const node = fakeNode('n1');
    const fast = startReplica(server.client, { nodes: [node] });
    const retry = () => fast.vms.create(INPUT, requestWithKey('a'));
    const slow = startReplica(server.client, { nodes: [node], beforeCommit: retry });
    const task = await slow.vms.create(INPUT, requestWithKey('a'));
    expect(await retry()).toEqual(task);
    await untilCreatedBy(task.jobId);
    expect(node.vms.size).toBe(1);
  });
});

it.each([
  { nodes: ['n1', 'n2'], soleNode: 'n1', expected: 'n2' },
  { nodes: ['n1', 'n2'], soleNode: 'n2', expected: 'n1' },
  { nodes: ['n1'], soleNode: 'n1', expected: 'n1' },
])('restores a backup from $soleNode on $expected, among $nodes', async ({ nodes, soleNode, expected }) => {
  const template = {
    ...{ name: 'web', cpus: 1, memoryBytes: 2 ** 30, settings: {}, firmwareVolumes: [], networks: [] },
    disks: [{ virtualBytes: 2 ** 20 }],
    devices: { disks: [{}], nics: [], ha: false, pools: ['nas'], guest: {} },
  };
  const backups = {
    locateBackup: async () => ({ soleNode }),
    getVmTemplate: async () => template,
    restoreDisks: async () => undefined,
  };
  const { vms } = startReplica(server.client, { nodes: nodes.map(fakeNode), backups });
  const input = { id: 'backup', as: 'copy', project: 'default', start: false };
  expect(await vms.restore(input, requestWithKey('a'))).toMatchObject({ node: expected });
});
