// Tests how a node converges on a desired state, with real QEMU processes. On the tiny test guest's serial console, O
// powers off, and I ignores the power button.

import { AppError } from '@quorate/core/errors/app-error';
import type { DesiredPower } from '@quorate/core/vms/change-result';
import type { VmSpec } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { TINY_GREETING } from '@quorate/qemu/tiny-guest';
import { describe, expect, it } from 'vitest';
import { openTestNode } from '../testing/test-node';

const RUNNING = { state: 'running' } as const;
type TestNode = Awaited<ReturnType<typeof openTestNode>>;

/** Sends one change, whose ID and fencing token are both `serial`. */
const send = (node: TestNode, { spec, serial }: { spec: VmSpec; serial: number }, power: DesiredPower | null) =>
  node.call(vmCalls.converge, { vms: [{ id: spec.id, spec, fence: String(serial), changeId: String(serial), power }] });
const untilStatus = (node: TestNode, spec: VmSpec, expected: object) =>
  expect.poll(() => node.status(spec), { timeout: 45_000, interval: 20 }).toMatchObject(expected);

describe.skipIf(installedQemu === null)('converging on a desired state', () => {
  it('applies each change once, ignores outdated changes, and leaves unlisted VMs alone', async () => {
    const node = await openTestNode();
    const { spec } = node.createVm();
    await send(node, { spec, serial: 2 }, RUNNING);
    await untilStatus(node, spec, { state: 'running', change: { id: '2', state: 'applied' } });
    const pid = (await node.status(spec))?.pid;
    const stale = await send(node, { spec, serial: 1 }, { state: 'stopped', waitMs: 0, isForced: true });
    expect(stale).toEqual({ staleIds: [spec.id] });
    await node.call(vmCalls.converge, { vms: [] });
    expect(await node.status(spec)).toMatchObject({ state: 'running', pid });

    const terminal = await node.serial(spec);
    await terminal.waitFor(TINY_GREETING);
    await terminal.type('O');
    await node.waitForState(spec, 'powered-off');
    await node.restart();
    await send(node, { spec, serial: 2 }, RUNNING);
    expect(await node.status(spec)).toMatchObject({ state: 'powered-off' });
    await send(node, { spec, serial: 3 }, RUNNING);
    await untilStatus(node, spec, { state: 'running', change: { id: '3', state: 'applied' } });

    await send(node, { spec: { ...spec, cpus: 2 }, serial: 4 }, null);
    await untilStatus(node, spec, { state: 'running', isRestartNeeded: true, change: { id: '4', state: 'applied' } });
    await send(node, { spec, serial: 5 }, { state: 'stopped', waitMs: 40_000, isForced: false });
    await untilStatus(node, spec, { state: 'stopped', change: { id: '5', state: 'applied' } });
  });

  it('reports why a start failed, and tries again when the change is sent again', async () => {
    let isSeedReadable = false;
    const node = await openTestNode({
      updateSeed: async () => {
        if (!isSeedReadable) throw new AppError('POOL_UNUSABLE', { message: 'the seed is unreadable' });
      },
    });
    const { spec } = node.createVm();
    await send(node, { spec, serial: 1 }, RUNNING);
    const error = { code: 'POOL_UNUSABLE', message: 'the seed is unreadable' };
    await untilStatus(node, spec, { state: 'stopped', change: { state: 'retrying', error } });
    isSeedReadable = true;
    await expect
      .poll(() => send(node, { spec, serial: 1 }, RUNNING).then(() => node.status(spec)), { timeout: 45_000 })
      .toMatchObject({ state: 'running', change: { state: 'applied', error: null } });
  });

  it('reports a guest that ignores the power button, and lets a forced stop replace a waiting shutdown', async () => {
    const node = await openTestNode();
    const { spec, terminal } = await node.boot();
    await terminal.type('I', 'ignoring');
    await send(node, { spec, serial: 2 }, { state: 'stopped', waitMs: 100, isForced: false });
    await untilStatus(node, spec, {
      state: 'running',
      change: { state: 'failed', error: { code: 'VM_SHUTDOWN_TIMEOUT' } },
    });
    await send(node, { spec, serial: 3 }, { state: 'stopped', waitMs: 600_000, isForced: false });
    await send(node, { spec, serial: 4 }, { state: 'stopped', waitMs: 0, isForced: true });
    await untilStatus(node, spec, { state: 'stopped', pid: null, change: { id: '4', state: 'applied' } });
  });
});
