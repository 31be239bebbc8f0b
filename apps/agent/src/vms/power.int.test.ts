// Tests the VM lifecycle on one node with real QEMU processes. The tiny test guest takes one-letter commands on its
// serial console: C counts, W writes the count to disk, P panics, O powers off, and I ignores the power button.

import { execFileSync, spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { detachedLauncher, type Launcher } from '@quorate/qemu/launcher';
import { openQmp } from '@quorate/qemu/qmp';
import { connectSocket } from '@quorate/qemu/sockets';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { TINY_GREETING } from '@quorate/qemu/tiny-guest';
import { describe, expect, it, onTestFinished } from 'vitest';
import { findQemusUnder, killQemusUnder, openTestNode } from '../testing/test-node';
import type { Claims } from './deps';

const GRACEFUL = { waitMs: 40_000, isForced: false };
const FORCED = { waitMs: 0, isForced: true };

const runOnSpareMonitor = async (dir: string, command: string): Promise<unknown> => {
  const qmp = openQmp(await connectSocket(join(dir, 'qmp-spare.sock')));
  return qmp.run(command).finally(qmp.close);
};

describe.skipIf(installedQemu === null)('VM lifecycle', () => {
  it('starts idempotently, pauses, resumes, resets, shuts down, and leaves nothing behind when undefined', async () => {
    const node = await openTestNode();
    const vm = await node.boot();
    expect(await node.call(vmCalls.start, vm)).toMatchObject({ state: 'running', pid: vm.pid, isRestartNeeded: false });
    await vm.terminal.type('C', 'count 1');
    expect(await node.call(vmCalls.pause, vm)).toMatchObject({ state: 'paused' });
    expect(await node.call(vmCalls.resume, vm)).toMatchObject({ state: 'running' });
    await vm.terminal.type('C', 'count 2');
    await node.call(vmCalls.pause, vm);
    expect(await node.call(vmCalls.reset, vm)).toMatchObject({ state: 'running', pid: vm.pid });
    await vm.terminal.waitFor(TINY_GREETING);
    expect(await node.call(vmCalls.define, { ...vm, spec: { ...vm.spec, cpus: 2 } })).toMatchObject({
      isRestartNeeded: true,
    });
    await expect(node.call(vmCalls.undefine, vm)).rejects.toMatchObject({ code: 'VM_STATE' });
    expect((await node.call(vmCalls.counters, {})).vms).toMatchObject([
      {
        id: vm.id,
        networkSentBytes: 2,
        cpuWaitSeconds: expect.any(Number),
        diskOperations: expect.any(Number),
        memoryBytes: expect.toSatisfy((n) => n > 2 ** 20),
      },
    ]);
    expect(String((await once(await node.vnc(vm), 'data'))[0])).toMatch(/^RFB 003/);

    expect(await node.call(vmCalls.stop, { ...vm, ...GRACEFUL })).toMatchObject({ state: 'stopped', pid: null });
    await expect(node.vnc(vm)).rejects.toMatchObject({ code: 'VM_STATE' });
    expect((await node.call(vmCalls.consoleLog, { ...vm, maxBytes: 10_000 })).text).toContain('count 2');
    await node.call(vmCalls.undefine, { ...vm, fence: '7' });
    expect([node.reported, [...node.connected], findQemusUnder(node.dir), existsSync(vm.dir)]).toEqual([
      [],
      [],
      [],
      false,
    ]);
    await node.restart();
    await expect(node.call(vmCalls.start, { ...vm, fence: '6' })).rejects.toMatchObject({ code: 'JOB_LEASE_LOST' });
    expect(await node.status(vm)).toBeUndefined();
  });

  it('keeps the newest signed record across a restart, and returns its content only for one VM', async () => {
    const node = await openTestNode();
    const vm = node.createVm();
    const { id } = vm;
    const sign = (order: string) => ({ order, digest: '0'.repeat(64), content: order, signature: order.repeat(64) });
    const readSigned = async (input: { id?: string }) => (await node.call(vmCalls.specs, input)).vms[0]?.signed;
    await node.call(vmCalls.define, { ...vm, signed: sign('2') });
    await node.restart();
    expect(await readSigned({ id })).toEqual(sign('2'));

    const unknownId = randomUUID();
    const vms = [id, unknownId].map((vmId) => ({ id: vmId, signed: sign('4') }));
    expect(await node.call(vmCalls.storeSigned, { vms })).toEqual({ skippedIds: [unknownId] });
    await node.restart();
    await node.call(vmCalls.define, { ...vm, signed: sign('3') });
    expect(await readSigned({ id })).toEqual(sign('4'));
    expect(await readSigned({})).toEqual({ ...sign('4'), content: undefined });
  });

  it('announces every status change, whether or not a call caused it', async () => {
    const node = await openTestNode();
    const vm = await node.boot();
    const getAnnounced = () => node.announced.get(vm.id);
    await expect.poll(getAnnounced).toMatchObject({ state: 'running', pid: vm.pid });
    await node.call(vmCalls.define, { ...vm, spec: { ...vm.spec, cpus: 2 } });
    await expect.poll(getAnnounced).toMatchObject({ state: 'running', isRestartNeeded: true });
    killQemusUnder(node.dir);
    await expect.poll(getAnnounced).toMatchObject({ state: 'crashed', pid: null });
  });

  it('distinguishes a panic, a power-off and a killed process, and keeps the console connected throughout', async () => {
    const node = await openTestNode();
    const vm = await node.boot();
    await vm.terminal.type('P');
    await node.waitForState(vm, 'panicked');
    await expect(node.call(vmCalls.resume, vm)).rejects.toMatchObject({ code: 'VM_STATE' });
    await node.call(vmCalls.reset, vm);
    await vm.terminal.waitFor(TINY_GREETING);
    await vm.terminal.type('O');
    await node.waitForState(vm, 'powered-off');
    expect(findQemusUnder(node.dir)).toEqual([]);
    await node.call(vmCalls.start, vm);
    await vm.terminal.waitFor(TINY_GREETING);
    await vm.terminal.type('C', 'count 1');
    killQemusUnder(node.dir);
    await expect.poll(() => node.reported.map(({ state }) => state)).toEqual(['panicked', 'powered-off', 'crashed']);
    expect([...node.connected]).toEqual([]);
  });

  it.each([
    ['SIGKILL', /^QEMU was killed by SIGKILL\. If it was not killed manually, check .* out-of-memory killer\.$/],
    ['SIGVTALRM', /^QEMU was terminated by SIGVTALRM\.$/],
    ['SIGTERM', /^QEMU exited with status 0\. Last output: terminating on signal 15 from pid \d+ \(.*\)$/],
  ] as const)('reports an exit caused by %s, and not an earlier log line', async (signal, detail) => {
    const node = await openTestNode();
    const vm = await node.boot();
    appendFileSync(join(vm.dir, 'qemu.log'), 'an earlier error that QEMU survived\n');
    // The second response proves that QEMU has responded to the agent after the first operation.
    for (const _ of ['first', 'second']) await node.call(vmCalls.resume, vm);
    process.kill(vm.pid, signal);
    await node.waitForState(vm, 'crashed');
    expect((await node.status(vm))?.detail).toMatch(detail);
  });

  it('does not report a log line of unknown age for a VM that died while no agent was running', async () => {
    const node = await openTestNode();
    const vm = await node.boot();
    await node.restart(async () => {
      process.kill(vm.pid, 'SIGKILL');
      await expect.poll(() => readFileSync(join(vm.dir, 'qemu.log'), 'utf8')).toContain('killed KILL');
      // A launcher that exits with its agent writes no exit record.
      writeFileSync(join(vm.dir, 'qemu.log'), 'an earlier error that QEMU survived\n');
    });
    expect(await node.status(vm)).toMatchObject({
      state: 'crashed',
      detail: 'QEMU exited unexpectedly, and its exit status is unknown.',
    });
  });

  it("does not report the previous run's log when a start fails before QEMU is launched", async () => {
    const node = await openTestNode({
      updateSeed: () => Promise.reject(new AppError('QEMU_FAILED', { message: 'the seed is unreadable' })),
    });
    const vm = node.createVm();
    await node.call(vmCalls.define, vm);
    writeFileSync(join(vm.dir, 'qemu.log'), 'an error of the previous run\n');
    await expect(node.call(vmCalls.start, vm)).rejects.toMatchObject({ message: 'the seed is unreadable' });
  });

  it('keeps a guest that ignores the power button running until a forced stop, and rejects lower fencing tokens', async () => {
    const node = await openTestNode();
    const vm = await node.boot();
    await vm.terminal.type('I', 'ignoring');
    await expect(node.call(vmCalls.stop, { ...vm, waitMs: 100, isForced: false })).rejects.toMatchObject({
      code: 'VM_SHUTDOWN_TIMEOUT',
    });
    const waiting = node.call(vmCalls.stop, { ...vm, ...GRACEFUL, fence: '9' }).catch((error: unknown) => error);
    await vm.terminal.type('C', 'count 1');
    await expect(node.call(vmCalls.stop, { ...vm, ...FORCED, fence: '8' })).rejects.toMatchObject({
      code: 'JOB_LEASE_LOST',
    });
    expect(await node.call(vmCalls.stop, { ...vm, ...FORCED, fence: '10' })).toMatchObject({ state: 'stopped' });
    expect(await waiting).toMatchObject({ code: 'CANCELLED' });
    await node.restart();
    await expect(node.call(vmCalls.start, { ...vm, fence: '9' })).rejects.toMatchObject({ code: 'JOB_LEASE_LOST' });
  });

  it("reports QEMU's error message for a failed start, and leaves nothing behind", async () => {
    const node = await openTestNode();
    const first = node.createVm();
    await node.call(vmCalls.start, first);
    const second = node.createVm({ disks: first.spec.disks, name: 'second' });
    await expect(node.call(vmCalls.start, second)).rejects.toMatchObject({
      code: 'QEMU_FAILED',
      message: expect.stringContaining('"write" lock'),
    });
    expect([findQemusUnder(node.dir).length, [...node.connected], node.reported]).toEqual([1, ['tiny'], []]);
    expect(readdirSync(second.dir).sort()).toEqual(['console.log', 'qemu.log', 'record.json']);
    expect(await node.status(second)).toMatchObject({ state: 'stopped', pid: null });
    const incapableNode = await openTestNode({ qemu: null });
    await expect(incapableNode.call(vmCalls.start, incapableNode.createVm())).rejects.toMatchObject({
      code: 'QEMU_MISSING',
    });
  });

  it('writes the record to disk before the process starts', async () => {
    const realLauncher = detachedLauncher('');
    const recordsAtLaunch: unknown[] = [];
    const launch: Launcher['launch'] = (request) => {
      recordsAtLaunch.push(JSON.parse(readFileSync(join(request.dir, 'record.json'), 'utf8')));
      return realLauncher.launch(request);
    };
    const node = await openTestNode({ launcher: { ...realLauncher, launch } });
    const vm = node.createVm();
    await node.call(vmCalls.start, vm);
    expect(recordsAtLaunch).toMatchObject([{ run: { spec: vm.spec } }]);
  });

  it('refuses to start or resize a VM whose disk refers to a file other than its image', async () => {
    const node = await openTestNode();
    const secret = join(node.dir, 'secret');
    writeFileSync(secret, Buffer.alloc(2 ** 20));
    const create = (...args: string[]) =>
      execFileSync(installedQemu?.img ?? '', ['create', '-q', '-f', 'qcow2', ...args, '1M'], { cwd: node.dir });
    const maliciousDisks: Record<string, (disk: string) => unknown> = {
      'not an image in its storage pool': (disk) => create('-b', '../secret', '-F', 'raw', disk),
      'has an external data file': (disk) => create('-o', 'data_file=data', disk),
      'not a regular file': (disk) => symlinkSync(secret, disk),
      'has a backing file$': (disk) => {
        create('-b', '../secret', '-F', 'raw', 'local/image-tiny@ffffffffffffffff.qcow2');
        create('-b', 'image-tiny@ffffffffffffffff.qcow2', '-F', 'qcow2', disk);
      },
    };
    for (const [expectedMessage, createDisk] of Object.entries(maliciousDisks)) {
      const vm = node.createVm();
      rmSync(vm.disk);
      createDisk(vm.disk);
      await node.call(vmCalls.define, vm);
      const rejection = { code: 'IMAGE_INVALID', message: expect.stringMatching(expectedMessage) };
      await expect(node.call(vmCalls.start, vm)).rejects.toMatchObject(rejection);
      await expect(node.call(vmCalls.resizeDisk, { ...vm, disk: 0, sizeBytes: 2 ** 21 })).rejects.toMatchObject(
        rejection,
      );
    }
  });

  it('runs an HA guest only after its claim is acquired', async () => {
    const steps: string[] = [];
    const claims: Claims = {
      hold: async ({ name }, { dir }) => {
        steps.push(`hold ${((await runOnSpareMonitor(dir, 'query-status')) as { status: string }).status}`);
        if (name === 'taken') throw new AppError('JOB_LEASE_LOST', { message: 'another node has it' });
      },
      verify: async () => undefined,
      resume: () => void steps.push('resume'),
      release: () => void steps.push('release'),
    };
    const node = await openTestNode({ claims });
    await expect(node.call(vmCalls.start, node.createVm({ ha: true, name: 'taken' }))).rejects.toMatchObject({
      code: 'JOB_LEASE_LOST',
    });
    expect(findQemusUnder(node.dir)).toEqual([]);
    const vm = node.createVm({ ha: true });
    await node.call(vmCalls.start, vm);
    await node.restart();
    await node.call(vmCalls.stop, { ...vm, ...FORCED });
    expect(steps).toEqual(['hold prelaunch', 'release', 'hold prelaunch', 'resume', 'release']);
    const incapableNode = await openTestNode();
    await expect(incapableNode.call(vmCalls.start, incapableNode.createVm({ ha: true }))).rejects.toMatchObject({
      code: 'NODE_UNSCHEDULABLE',
    });
  });

  it('starts an HA VM as soon as its disk is unlocked, and reports what it waits for', async () => {
    const ignore = async () => undefined;
    const node = await openTestNode({ claims: { hold: ignore, verify: ignore, resume: ignore, release: ignore } });
    const holder = node.createVm();
    await node.call(vmCalls.start, holder);
    const vm = node.createVm({ disks: holder.spec.disks, name: 'second', ha: true });
    const started = node.call(vmCalls.start, vm).catch((error: unknown) => error);
    await expect
      .poll(async () => (await node.status(vm))?.detail)
      .toContain('waiting for storage pool local to release the disk lock');
    expect(await node.status(vm)).toMatchObject({ state: 'starting', pid: null });
    await node.call(vmCalls.stop, { ...holder, ...FORCED });
    expect(await started).toMatchObject({ state: 'running' });
  });

  it('pauses the guest when its pool is full, and loses no writes', async ({ skip }) => {
    const node = await openTestNode();
    const pool = join(node.dir, 'small');
    mkdirSync(pool);
    if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=12m', 'tmpfs', pool]).status !== 0)
      skip('mounting a small file system takes root');
    onTestFinished(() => void execFileSync('umount', ['--lazy', pool]));
    const vm = await node.boot({}, 'small');
    expect(() => writeFileSync(join(pool, 'ballast'), Buffer.alloc(12 * 2 ** 20))).toThrow(/ENOSPC/);
    await vm.terminal.type('CW', 'count 1');
    await expect
      .poll(() => node.reported)
      .toMatchObject([{ state: 'out-of-space', detail: 'storage pool small is full' }]);
    await expect(node.call(vmCalls.resume, vm)).rejects.toMatchObject({ code: 'POOL_FULL' });
    rmSync(join(pool, 'ballast'));
    expect(await node.call(vmCalls.resume, vm)).toMatchObject({ state: 'running' });
    await vm.terminal.waitFor('disk 1');
  });
});

describe.skipIf(installedQemu === null)('agent restart', () => {
  it('reattaches to running VMs, even frozen ones or those without a PID file, and detects exits that it missed', async () => {
    const node = await openTestNode();
    const [plain, frozen, off, killed] = await Promise.all([node.boot(), node.boot(), node.boot(), node.boot()]);
    await plain.terminal.type('C', 'count 1');
    await node.restart(async () => {
      rmSync(join(plain.dir, 'qemu.pid'));
      process.kill(frozen.pid, 'SIGSTOP');
      writeFileSync(join(frozen.dir, 'console.log'), Buffer.alloc(2 ** 21));
      process.kill(killed.pid, 'SIGKILL');
      await runOnSpareMonitor(off.dir, 'system_powerdown');
      await expect.poll(() => runOnSpareMonitor(off.dir, 'query-status')).toMatchObject({ status: 'shutdown' });
    });
    await node.waitForState(plain, 'running');
    await (await node.serial(plain)).type('C', 'count 2');
    expect(await node.status(frozen)).toMatchObject({ state: 'unresponsive', pid: frozen.pid });
    await expect.poll(() => node.reported.map(({ state }) => state).sort()).toEqual(['crashed', 'powered-off']);
    await expect.poll(() => readFileSync(join(frozen.dir, 'console.log')).length).toBe(0);
    process.kill(frozen.pid, 'SIGCONT');
    await node.waitForState(frozen, 'running');

    await node.restart(() => process.kill(frozen.pid, 'SIGSTOP'));
    expect(await node.call(vmCalls.stop, { ...frozen, ...FORCED })).toMatchObject({ state: 'stopped' });
    expect([findQemusUnder(node.dir), node.reported.length]).toEqual([[plain.pid], 2]);
  });

  it('restarts VMs in start order after a power failure, except HA VMs and stopped VMs', async () => {
    const claims: Claims = {
      hold: async () => undefined,
      verify: async () => undefined,
      resume: () => undefined,
      release: () => undefined,
    };
    const node = await openTestNode({ claims });
    const vms = [
      { name: 'late', startOrder: 9 },
      { name: 'early', startOrder: 1 },
      { name: 'guarded', ha: true },
      { name: 'resting' },
    ].map((overrides) => node.createVm(overrides));
    for (const vm of vms) await node.call(vm.spec.name === 'resting' ? vmCalls.define : vmCalls.start, vm);
    await node.restart(async () => {
      killQemusUnder(node.dir);
      await expect.poll(() => findQemusUnder(node.dir)).toEqual([]);
      renameSync(join(node.dir, 'local'), join(node.dir, 'away'));
      for (const file of vms.map(({ dir }) => join(dir, 'record.json')))
        writeFileSync(file, readFileSync(file, 'utf8').replace('"boot":"', '"boot":"an earlier '));
    });
    // The storage pool becomes available only after the agent has started.
    await expect
      .poll(
        async () => (await node.call(vmCalls.list, {})).vms.filter(({ detail }) => detail?.includes('(retrying)')),
        { interval: 5 },
      )
      .toHaveLength(2);
    renameSync(join(node.dir, 'away'), join(node.dir, 'local'));
    await expect.poll(() => node.reported.length).toBe(2);
    expect([...node.connected]).toEqual(['early', 'late']);
    expect(await Promise.all(vms.map(async (vm) => (await node.status(vm))?.state))).toEqual([
      'running',
      'running',
      'stopped',
      'stopped',
    ]);
  });
});
