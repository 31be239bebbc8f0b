/** Tests when VM backups are scanned automatically, and which project gets them, against real etcd. */
import { randomUUID } from 'node:crypto';
import type { Compare, Op } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { createResources } from '../../platform/resources/resource-store';
import { putDeletion } from '../projects/deletions';
import { createProjectsStore } from '../resources/definitions/project';
import { createVmsStore } from '../resources/definitions/vm';
import type { VmBackupRecord } from '../resources/definitions/vm-backup';
import { enqueueDueScan } from './automatic-scan';
import type { BackupsDeps } from './deps';
import { belongsToProject } from './scan';

const { signal } = new AbortController();
let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.242' });
});
afterAll(() => server?.stop());
beforeEach(() => server.clear());

/** Lets two replicas check concurrently, and returns the payloads of the scans that they enqueue. */
const checkScans = async (generation: number, nodes: string[]): Promise<unknown[]> => {
  const payloads: unknown[] = [];
  const prepare = async ({ payload }: { payload: unknown }) => ({
    enqueue: async ({ compares, ops }: { compares: Compare[]; ops: () => Op[] }) => {
      if (!(await server.client.txn({ compares, then: ops() })).succeeded) return null;
      return String(payloads.push(payload));
    },
  });
  const stubs = { etcd: server.client, generation, links: { connectedNodes: () => nodes } };
  const deps = { ...stubs, queue: { jobFactory: { prepare } } } as unknown as BackupsDeps;
  await Promise.all([enqueueDueScan(deps, signal), enqueueDueScan(deps, signal)]);
  return payloads;
};

it('scans once for each node after each restore', async () => {
  expect(await checkScans(1, ['n1'])).toEqual([]);
  expect(await checkScans(2, ['n1'])).toEqual([{ nodes: ['n1'] }]);
  expect(await checkScans(2, ['n1'])).toEqual([]);
  expect(await checkScans(2, ['n1', 'n2'])).toEqual([{ nodes: ['n2'] }]);
  expect(await checkScans(3, ['n1', 'n2'])).toEqual([{ nodes: ['n1', 'n2'] }]);
});

it('gives a backup only to the project that created it, unless the request accepts another', async () => {
  const resources = createResources({ etcd: server.client });
  const events = { toPut: async () => ({ kind: 'put', key: 'event', value: Buffer.alloc(0) }) };
  const stubs = { etcd: server.client, resources, events, clock: { now: Date.now }, vms: createVmsStore(resources) };
  const check = (project: string, projectId: string, acceptProject?: string) => {
    const record = { vm: { id: randomUUID(), project, projectId }, takenAtMs: 1_000 } as VmBackupRecord;
    return belongsToProject(stubs as unknown as BackupsDeps, record, { acceptProject, signal });
  };
  const readId = async (name: string) => (await createProjectsStore(resources).get(name, signal))?.metadata.id;

  expect([await check('shop', 'first'), await readId('shop')]).toEqual([true, 'first']);
  expect([await check('shop', 'second'), await check('shop', 'second', 'shop')]).toEqual([false, true]);
  await server.client.txn({ compares: [], then: [putDeletion('blog', 2_000)] });
  expect([await check('blog', 'deleted'), await readId('blog')]).toEqual([false, undefined]);
});
