// Tests with real QEMU processes when a node starts its VMs again. The test plays the cluster.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { describe, expect, it } from 'vitest';
import { findQemusUnder, killQemusUnder, openTestNode } from '../testing/test-node';
import { STOPPED_FOR_SHUTDOWN } from './managed-vm';

type TestNode = Awaited<ReturnType<typeof openTestNode>>;

const POLL = { timeout: 30_000 };
const SHUTTING_DOWN = () => ({ isShuttingDown: true, waiting: [] });
const NO_WAIT = () => ({ isShuttingDown: false, waiting: [] });
const NO_QUORUM = (): never => {
  throw new AppError('NO_QUORUM', { message: 'the cluster has no quorum' });
};

const reboot = (node: TestNode) =>
  node.restart(async () => {
    killQemusUnder(node.dir);
    await expect.poll(() => findQemusUnder(node.dir)).toEqual([]);
    writeFileSync(join(node.dir, 'boot'), 'second');
  });
const pressUntilOff = (node: TestNode, vm: { readonly id: string }) =>
  expect
    .poll(() => node.call(vmCalls.stopForShutdown, { ids: [vm.id], isForced: false }).then(() => node.status(vm)), POLL)
    .toMatchObject({ state: 'stopped', pid: null, detail: STOPPED_FOR_SHUTDOWN });
/** Sets the cluster's response, and waits until the agent has acted on it at least once. */
const respondWith = async (node: TestNode, getStartTurns: TestNode['cluster']['getStartTurns']) => {
  let count = 0;
  node.cluster.getStartTurns = () => {
    count += 1;
    return getStartTurns();
  };
  await expect.poll(() => count, POLL).toBeGreaterThan(1);
};

describe.skipIf(installedQemu === null)('automatic starts', { timeout: 120_000 }, () => {
  it('keep a VM stopped until a replica ends the cluster shutdown, unless a user has stopped the VM', async () => {
    const node = await openTestNode({ powerOnWaitMs: 0 });
    node.cluster.getStartTurns = SHUTTING_DOWN;
    const vm = await node.boot({ name: 'web' });
    const stopped = await node.boot({ name: 'old' });
    await pressUntilOff(node, vm);
    await pressUntilOff(node, stopped);
    await node.call(vmCalls.stop, { ...stopped, waitMs: 0, isForced: false });
    await node.restart();
    await respondWith(node, NO_QUORUM);
    // A report would make the cluster forget that the VM should run.
    expect([findQemusUnder(node.dir), node.reported]).toEqual([[], []]);

    node.cluster.getStartTurns = NO_WAIT;
    await expect.poll(() => node.status(vm), POLL).toMatchObject({ state: 'running' });
    expect(await node.status(stopped)).toMatchObject({ state: 'stopped' });
  });

  it('wait for the turn that the cluster gives, and for a guest that is still booting', async () => {
    const node = await openTestNode();
    const db = await node.boot({ name: 'db', startOrder: 5, waitForGuestAgent: true });
    const web = await node.boot({ name: 'web' });
    const other = await node.boot({ name: 'web.shop', project: 'shop', startOrder: 5 });
    node.cluster.getStartTurns = () => ({
      isShuttingDown: false,
      waiting: [db, web].map(({ id }) => ({ id, startOrder: 1 })),
    });
    await reboot(node);
    await expect.poll(() => node.status(other), POLL).toMatchObject({ state: 'running' });
    const waitingFor = (order: number) => ({
      state: 'starting',
      pid: null,
      detail: expect.stringMatching(`order ${order}$`),
    });
    // VMs with the same start order are handled in any order, so the other VM can run before this wait is recorded.
    await expect.poll(() => node.status(db), POLL).toMatchObject(waitingFor(1));

    node.cluster.getStartTurns = NO_WAIT;
    await expect.poll(() => node.status(web), POLL).toMatchObject(waitingFor(5));
    expect(await node.status(db)).toMatchObject({ state: 'running', isBooting: true });
    await node.call(vmCalls.stop, { ...db, waitMs: 0, isForced: true });
    await expect.poll(() => node.status(web), POLL).toMatchObject({ state: 'running' });
  });

  it('wait for quorum for a limited time, except for start order 0', { tags: ['extended'] }, async () => {
    const deps = { powerOnWaitMs: 3_600_000 };
    const node = await openTestNode(deps);
    node.cluster.getStartTurns = NO_QUORUM;
    const router = await node.boot({ name: 'router', startOrder: 0, startDelay: 1 });
    const web = await node.boot({ name: 'web' });
    await pressUntilOff(node, web);
    await reboot(node);
    await expect.poll(() => node.status(web), POLL).toMatchObject({ detail: expect.stringContaining('quorum') });
    await expect.poll(async () => (await node.status(router))?.isBooting, POLL).toBeUndefined();
    expect(await node.status(router)).toMatchObject({ state: 'running' });
    expect(await node.status(web)).toMatchObject({ pid: null });

    deps.powerOnWaitMs = 1_000;
    await node.restart();
    await expect.poll(() => node.status(web), POLL).toMatchObject({ state: 'running' });
  });

  it('include a guest that ignored the button and was powered off', { tags: ['extended'] }, async () => {
    const node = await openTestNode();
    node.cluster.getStartTurns = SHUTTING_DOWN;
    const vm = await node.boot();
    await node.call(vmCalls.stopForShutdown, { ids: [vm.id], isForced: true });
    expect(await node.status(vm)).toMatchObject({ state: 'stopped', pid: null });
    node.cluster.getStartTurns = NO_WAIT;
    await expect.poll(() => node.status(vm), POLL).toMatchObject({ state: 'running' });
  });
});
