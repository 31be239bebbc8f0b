/** Tests that migrations, drains and rebalances cause no downtime without consent, with real etcd and fake nodes. */
import { registerMigrationLimits } from '@quorate/agent/vms/migration-slots';
import { vmKind } from '@quorate/core/api/vms';
import { migrationCalls } from '@quorate/core/vms/migration-calls';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type FakeNode, fakeNode, startReplica } from '../testing/fake-nodes';

const { signal } = new AbortController();
const CONTEXT = { actor: { name: 'ada' }, signal };
const POLL = { timeout: 45_000 };
const OLD_QEMU = '6.2.0';

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.52.43' });
});
afterAll(() => server?.stop());
beforeEach(() => server.clear());

/**
 * Starts nodes with the given QEMU versions, and the running VM `web` on n1. A migration to an older QEMU requires a
 * restart. The source records each request to leave, and never responds to it.
 */
const startCluster = async (versions: Record<string, string>, onJobStart = () => undefined as unknown) => {
  const leaves: { readonly isLive: boolean; readonly acceptedDowntime?: string | undefined }[] = [];
  const toNode = (name: string): FakeNode => ({
    ...fakeNode(name),
    labels: { name },
    registerHandlers: (agent) => {
      const host = { accel: 'tcg', cpuName: '', networkBackend: 'overlay' } as const;
      registerMigrationLimits(agent, { max_migrations: 2, migration_bytes_per_second: 0 });
      agent.handle(migrationCalls.host, async () => ({ ...host, version: versions[name] ?? '' }));
      agent.handle(migrationCalls.settle, async () => {
        onJobStart();
        return { isSettled: true, resumedAgoMs: null };
      });
      agent.handle(migrationCalls.expect, async () => ({}));
      agent.handle(migrationCalls.leave, (input, call) => {
        leaves.push(input);
        return new Promise((_, reject) => call.signal.addEventListener('abort', () => reject(call.signal.reason)));
      });
    },
  });
  const replica = startReplica(server.client, { nodes: Object.keys(versions).map(toNode) });
  const spec = { pool: 'nas', nics: [], ha: true, node: 'n1' };
  const { jobId } = await replica.vms.create(vmKind.createSchema.parse({ metadata: { name: 'web' }, spec }), CONTEXT);
  await expect.poll(async () => (await replica.jobs.show(jobId, signal)).phase, POLL).toBe('succeeded');
  return { replica, leaves };
};

describe('a migration', () => {
  it('prefers a node that can take the running guest, and restarts the guest only with consent', async () => {
    const { replica, leaves } = await startCluster({ n1: '7.2.0', n2: OLD_QEMU, n3: '7.2.0' });
    expect(await replica.vms.planMigration({ name: 'web' }, signal)).toMatchObject({ to: 'n3', method: 'live' });
    const request = { name: 'web', node: 'n2' };
    await expect(replica.vms.migrate(request, CONTEXT)).rejects.toMatchObject({ code: 'DOWNTIME_NOT_ALLOWED' });
    await replica.vms.migrate({ ...request, allowDowntime: true }, CONTEXT);
    await expect.poll(() => leaves, POLL).toMatchObject([{ isLive: false, acceptedDowntime: 'restart' }]);
  });

  it('does not restart a guest for which only a pause was accepted', async () => {
    const { replica, leaves } = await startCluster({ n1: '7.2.0', n2: OLD_QEMU });
    const request = { name: 'web', node: 'n2' };
    for (const allowDowntime of [false, true])
      await expect(
        replica.vms.migrate({ ...request, allowDowntime, acceptedDowntime: 'pause' }, CONTEXT),
      ).rejects.toMatchObject({ code: 'DOWNTIME_NOT_ALLOWED', data: { vms: [{ name: 'web', method: 'restart' }] } });
    await replica.vms.migrate({ ...request, acceptedDowntime: 'restart' }, CONTEXT);
    await expect.poll(() => leaves, POLL).toMatchObject([{ isLive: false, acceptedDowntime: 'restart' }]);
  });

  it('that was planned as live fails instead of restarting the guest, even if downtime was allowed', async () => {
    const versions = { n1: '7.2.0', n2: '7.2.0' };
    const { replica, leaves } = await startCluster(versions, () => Object.assign(versions, { n2: OLD_QEMU }));
    const { jobId } = await replica.vms.migrate({ name: 'web', allowDowntime: true }, CONTEXT);
    const failed = { phase: 'failed', error: { code: 'DOWNTIME_NOT_ALLOWED' } };
    await expect.poll(() => replica.jobs.show(jobId, signal), POLL).toMatchObject(failed);
    expect(leaves).toEqual([]);
  });
});

describe('a drain', () => {
  it('restarts a VM only if that downtime was confirmed', async () => {
    const { replica } = await startCluster({ n1: '7.2.0', n2: OLD_QEMU });
    expect((await replica.planDrain('n1', signal)).vms).toMatchObject([{ name: 'web', to: 'n2', method: 'restart' }]);
    const tooMild = { name: 'n1', confirmed: [{ name: 'web', method: 'pause' as const }] };
    await expect(replica.requireDrainConsent(tooMild, signal)).rejects.toMatchObject({ code: 'DOWNTIME_NOT_ALLOWED' });
    expect(await replica.drain(tooMild, CONTEXT)).toMatchObject({ tasks: [], vms: [{ method: 'stay' }] });

    const { tasks } = await replica.drain({ name: 'n1', confirmed: [{ name: 'web', method: 'restart' }] }, CONTEXT);
    expect(tasks).toMatchObject([{ name: 'web', node: 'n2' }]);
    expect((await replica.planDrain('n1', signal)).vms).toMatchObject([{ method: 'leaving' }]);
    expect((await replica.planDrain('n2', signal)).vms).toMatchObject([{ method: 'stay', isBusy: true }]);
    for (const node of ['n1', 'n2']) expect(await replica.listHostedVms(node, signal)).toMatchObject([{ name: 'web' }]);
  });

  it('stops a VM that no node can take only if a stop was confirmed', async () => {
    const { replica } = await startCluster({ n1: '7.2.0' });
    const confirmed = [{ name: 'web', method: 'restart' as const }];
    expect((await replica.drain({ name: 'n1', confirmed }, CONTEXT)).stops).toEqual([]);
    const { vms, stops } = await replica.drain({ name: 'n1', allowDowntime: true }, CONTEXT);
    expect(vms).toMatchObject([{ method: 'stop', reason: expect.stringContaining('no other host') }]);
    expect(stops).toMatchObject([{ name: 'web', jobId: null }]);
    await expect
      .poll(async () => (await replica.vms.get('web', signal)).status.state, { timeout: 20_000 })
      .toBe('stopped');
  });
});

it('leaves a restart out of a rebalance unless downtime is allowed', async () => {
  const { replica } = await startCluster({ n1: '7.2.0', n2: OLD_QEMU });
  await replica.vms.update({ name: 'web', spec: { placement: { requiredNodeSelectors: ['name=n2'] } } }, CONTEXT);
  const input = { maxMigrations: 5, includeLocalDisks: false };
  const restart = [{ name: 'web', method: 'restart' }];
  expect(await replica.vms.planRebalance(input, signal)).toMatchObject({ migrations: [], skipped: restart });
  expect((await replica.vms.planRebalance({ ...input, allowDowntime: true }, signal)).migrations).toMatchObject(
    restart,
  );
});
