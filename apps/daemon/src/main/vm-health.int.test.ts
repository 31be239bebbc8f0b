/** Tests the path from the stored state of VMs to health checks and alerts, on an in-process replica. */

import { spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { killQemusUnder } from '@quorate/agent/testing/test-node';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { vmKind } from '@quorate/core/api/vms';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { VmRecord } from '../modules/resources/definitions/vm';
import type { ApiServices } from '../platform/rpc/services';
import { keys, keysForResource, keysForStatus } from '../platform/store/keys';
import { createApiHelpers, toCreateInput } from './testing/api-helpers';
import { createLocalReplica, type LocalReplica, runEtcdctl } from './testing/local-replica';

const POLL_OPTIONS = { timeout: 100_000, interval: 100 };
/** These tests wait for periodic checks. */
const SLOW_TEST = { tags: ['extended'], timeout: 150_000 };
const LONG_AGO = '2020-01-01T00:00:00.000Z';

let replica: LocalReplica;
let services: ApiServices;
const { expectJobSucceeds, mutate, waitForReadyNodes } = createApiHelpers(() => replica);
const alerts: unknown[] = [];
const webhook = createServer((request, response) => {
  void json(request).then((alert) => {
    alerts.push(alert);
    response.end();
  });
});

const put = (key: string, value: unknown) => runEtcdctl(replica, 'put', key, JSON.stringify(value));
const findCheck = async (code: string) =>
  ClusterStatusSchema.parse(await replica.call('query', 'cluster.status')).healthChecks.find(
    (check) => check.code === code,
  );
/** Stores a VM on a node that never connects, so that no agent overwrites its status. An HA VM should be running. */
const putVm = (name: string, { ha = false, memoryBytes = 2 ** 24 } = {}) => {
  const hardware = { cpus: 1, memoryBytes, disks: [], iso: null, seed: null, nics: [], snapshots: [] };
  const spec = {
    id: randomUUID(),
    name,
    project: 'default',
    ...hardware,
    ha,
    startOrder: 100,
    createdAt: LONG_AGO,
    createdBy: 'ada',
  };
  const record: VmRecord = { v: 1, spec, node: 'h1', desired: ha ? 'running' : 'stopped', task: null };
  return put(keysForResource('vms').getKey(name), record);
};
const putState = (name: string, state: string) => {
  const report = { node: 'h1', state, since: LONG_AGO, pid: null, detail: null, isRestartNeeded: false };
  return put(keysForStatus('vms').getKey(name), {
    v: 1,
    report,
    reportedAtMs: 1,
    observedGeneration: 1,
    conditions: [],
  });
};

beforeAll(async () => {
  await once(webhook.listen(0, '127.0.0.1'), 'listening');
  replica = await createLocalReplica('127.0.241.1', 'r0');
  await replica.serve(
    {
      node: { enabled: true, accel: 'tcg', allow_shared_user: true, watchdog_device: '/dev/watchdog999' },
      workers: { http_allow_local: true },
    },
    {
      onServices: (started) => {
        services = started;
      },
    },
  );
  await waitForReadyNodes(1);
}, 100_000);
afterAll(async () => {
  if (replica) killQemusUnder(replica.dataDir);
  await replica?.remove();
  webhook.close();
});

it('reports crashed VMs in one health check and one alert, and clears the check when they recover', async () => {
  for (const name of ['db', 'web']) await putVm(name);
  await putState('db', 'panicked');
  await putState('web', 'crashed');
  const expected = { title: '2 VMs have failed.', evidence: 'db on h1 had a kernel panic; web on h1 crashed' };
  await expect.poll(() => findCheck('VM_FAILED'), POLL_OPTIONS).toMatchObject(expected);

  const url = `http://127.0.0.1:${(webhook.address() as AddressInfo).port}`;
  await replica.call('mutation', 'alerts.putChannel', { name: 'pager', kind: 'webhook', url });
  await expect
    .poll(() => alerts, POLL_OPTIONS)
    .toContainEqual(expect.objectContaining({ code: 'VM_FAILED', state: 'raised', ...expected }));

  await putState('db', 'running');
  await putState('web', 'stopped');
  await expect.poll(() => findCheck('VM_FAILED'), POLL_OPTIONS).toBeUndefined();
});

it.runIf(installedQemu)('reports an HA VM of a lost node that no other node can run', async () => {
  await putVm('huge', { ha: true, memoryBytes: 2 ** 40 });
  await expect
    .poll(() => findCheck('VM_HA_RESTART_FAILED'), POLL_OPTIONS)
    .toMatchObject({ severity: 'critical', evidence: expect.stringMatching(/^huge: .*unallocated memory/) });
});

it.runIf(installedQemu)('reports an HA VM without failover capacity or a watchdog device', SLOW_TEST, async () => {
  const path = join(replica.poolsDir, 'shared');
  mkdirSync(path);
  await mutate('pools.create', toCreateInput('shared', { shared: true, path, nodes: ['r0'] }));
  await expectJobSucceeds('vms.create', toCreateInput('lone', { ha: true, image: 'tiny', memory: '16MiB', nics: [] }));
  await expect
    .poll(() => findCheck('VM_HA_CAPACITY_LOW'), POLL_OPTIONS)
    .toMatchObject({ evidence: 'without r0, lone would stay down' });
  await expect
    .poll(() => findCheck('NODE_WATCHDOG_FAILED'), POLL_OPTIONS)
    .toMatchObject({ evidence: expect.stringContaining('r0: /dev/watchdog999 does not exist') });
  await mutate('vms.stop', { name: 'lone', force: true });
  await expect.poll(() => findCheck('VM_HA_CAPACITY_LOW'), POLL_OPTIONS).toBeUndefined();
});

it('reports a nearly full pool, until space is freed', SLOW_TEST, async ({ skip }) => {
  const path = join(replica.poolsDir, 'small');
  mkdirSync(path);
  if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=64m', 'tmpfs', path]).status !== 0)
    skip('this test cannot mount a tmpfs');
  onTestFinished(() => void spawnSync('umount', ['--lazy', path]));
  writeFileSync(join(path, 'filler'), Buffer.alloc(60 * 2 ** 20));
  await mutate('pools.create', toCreateInput('small', { path, nodes: ['r0'] }));
  // The file system of the other pools may also be nearly full.
  const readEvidence = async () => (await findCheck('POOL_NEARLY_FULL'))?.evidence ?? '';
  await expect.poll(readEvidence, POLL_OPTIONS).toContain('small on r0 has');
  rmSync(join(path, 'filler'));
  await expect.poll(readEvidence, POLL_OPTIONS).not.toContain('small on r0 has');
  await runEtcdctl(replica, 'del', keysForResource('pools').getKey('small'));
});

it('reports a failed backup job, and a schedule that has created no backup', SLOW_TEST, async () => {
  await putVm('mail');
  const payload = { vm: 'mail', pool: 'missing' };
  await replica.call('mutation', 'jobs.enqueue', { kind: 'vm.backup', payload });
  await expect
    .poll(() => findCheck('VM_BACKUP_FAILED'), POLL_OPTIONS)
    .toMatchObject({ evidence: 'mail: storage pool missing does not exist' });

  const { id: vmId } = vmKind.resourceSchema.parse(await replica.call('query', 'vms.get', { name: 'mail' })).metadata;
  await put(keys.schedule('weekly'), {
    v: 1,
    name: 'weekly',
    timing: { everyMs: 7 * 86_400_000 },
    job: { kind: 'vm.backup', payload: { ...payload, vmId, project: 'default' }, queue: 'default', priority: 5 },
    missed: 'skip',
    overlap: 'skip',
    isPaused: false,
    createdAtMs: Date.parse(LONG_AGO),
    createdBy: 'ada',
    edit: 'first',
    doneMs: Date.now(),
    last: null,
    missedTicks: 0,
    problem: null,
  });
  await expect
    .poll(() => findCheck('VM_BACKUP_OVERDUE'), POLL_OPTIONS)
    .toMatchObject({ title: 'VM mail is overdue for a scheduled backup.' });
  const { text } = await services.metrics.exposition();
  expect(text.match(/^quorate_vm_backup_overdue.*/gm)).toEqual(['quorate_vm_backup_overdue{vm="mail"} 1']);
});

it('reports a pool whose directory is missing, until the pool is deleted', SLOW_TEST, async () => {
  const path = join(replica.dataDir, 'not-mounted');
  const place = { name: 'nas', type: 'dir', path };
  const pool = {
    v: 1,
    id: randomUUID(),
    name: 'nas',
    place,
    nodes: ['r0'],
    isShared: false,
    supportsLocks: null,
    createdAt: LONG_AGO,
    createdBy: 'ada',
  };
  await put(keysForResource('pools').getKey('nas'), pool);
  await expect
    .poll(() => findCheck('POOL_UNUSABLE'), POLL_OPTIONS)
    .toMatchObject({ title: 'Storage pool nas is unusable on 1 host.' });
  await runEtcdctl(replica, 'del', keysForResource('pools').getKey('nas'));
  await expect.poll(() => findCheck('POOL_UNUSABLE'), POLL_OPTIONS).toBeUndefined();
});
