/** What the product expects of QEMU, its tools and the watchdog script. The real programs and their models must pass. */

import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFile, symlink, writeFile } from 'node:fs/promises';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { formatDeadline, sinceBootMs, startWatchdog } from '@quorate/agent/watchdog';
import { MIB } from '@quorate/core/units';
import { FILES } from '@quorate/qemu/arguments';
import { findStandaloneQcow2Problem } from '@quorate/qemu/disk-header';
import { readDiskActivity } from '@quorate/qemu/disk-waits';
import { type Disks, offlineDisks, onlineDisks, openOfflineDisk } from '@quorate/qemu/disks';
import { WATCHDOG_KILL_MARKER } from '@quorate/qemu/exit-report';
import { findGuestAccessProblem } from '@quorate/qemu/guest-access-test';
import { closeNode, plugDisk, queryNodesInUse } from '@quorate/qemu/live-storage';
import * as migration from '@quorate/qemu/migration';
import { loadMigrationKey } from '@quorate/qemu/migration-tls';
import { passSockets } from '@quorate/qemu/pass-file';
import { findQemu, isAlive, waitForProcessExit } from '@quorate/qemu/process';
import { openQmp } from '@quorate/qemu/qmp';
import { connectSocket } from '@quorate/qemu/sockets';
import { TINY_GREETING } from '@quorate/qemu/tiny-guest';
import type { QemuSubject } from './qemu-subject';

type Run = Awaited<ReturnType<QemuSubject['launch']>>;

const EXIT_TIMEOUT_MS = 60_000;
const TRANSFER = { disks: [], bytesPerSecond: 0, keepsBitmaps: false, onProgress: () => undefined };

const waitFor = async (isDone: () => Promise<boolean>): Promise<void> => {
  for (let attempt = 0; !(await isDone()); attempt += 1) await delay(attempt < 600 ? 100 : assert.fail('timed out'));
};

const describeDisk = async (disks: Disks) =>
  (await disks.query()).flatMap((image) => [image['virtual-size'], ...image.snapshots.map(({ name }) => name)]);

/** Starts a running source and a target that the source reaches through a Unix socket. */
const launchPair = async ({ launch }: QemuSubject): Promise<{ source: Run; target: Run }> => {
  const source = await launch();
  await source.qmp.run('cont');
  const target = await launch('unix');
  await symlink(join('..', 'run1', FILES.incoming), join(source.dir, migration.outgoingSocketName(null)));
  await migration.prepareIncomingMigration(target.qmp, { disks: [], isDirect: false });
  return { source, target };
};

/** Starts a watchdog for a new process. */
const launchWatched = async ({ launch, launcher }: QemuSubject, deadlineMs: number) => {
  const { dir, process, getState } = await launch();
  const file = join(dir, 'claim');
  const logPath = join(dir, FILES.log);
  const setDeadline = (atMs: number, flag = 'r+') => writeFile(file, `${formatDeadline(atMs).padEnd(20)}\n`, { flag });
  await setDeadline(sinceBootMs() + deadlineMs, 'w');
  const watchdog =
    (await startWatchdog(launcher, { process, file, heartbeatDir: dir, logPath })) ?? assert.fail('no watchdog');
  const untilKilled = async (): Promise<void> => {
    for (const exiting of [process, watchdog]) assert.ok(await waitForProcessExit(exiting, EXIT_TIMEOUT_MS));
    assert.ok((await readFile(logPath, 'utf8')).includes(WATCHDOG_KILL_MARKER));
  };
  /** Sets the deadline of an arbitrated process, and that of its heartbeat. */
  const arbitrate = async (etcdMs: number, cephMs: number): Promise<void> => {
    await writeFile(join(dir, 'pool.host'), `${formatDeadline(cephMs)}\n`);
    await writeFile(file, `${formatDeadline(etcdMs)} run 0 - 0 - arbitrated pool.host\n`, { flag: 'r+' });
  };
  return { watchdog, setDeadline, arbitrate, getState, untilKilled };
};

export const qemuContract: Record<string, (subject: QemuSubject) => Promise<void>> = {
  'qemu-img resizes an image, and creates, reverts and deletes its snapshots': async ({ qemu, dataDisk, signal }) => {
    const disk = openOfflineDisk(dataDisk, { img: qemu.img, signal });
    const disks = offlineDisks([disk]);
    assert.equal(await findStandaloneQcow2Problem(dataDisk.path), null);
    await disk.snapshot('small');
    await disk.resize(2 * MIB);
    assert.deepEqual(await describeDisk(disks), [2 * MIB, 'small']);
    await disk.revert('small');
    await disk.deleteSnapshot('small');
    assert.deepEqual(await describeDisk(disks), [MIB]);
    await assert.rejects(disk.revert('small'), { code: 'QEMU_FAILED' });
    await assert.rejects(disk.deleteSnapshot('small'), { code: 'QEMU_FAILED' });
  },

  'a process without a guest passes the test of a pool': async ({ qemu, launcher, directory, dataDisk, signal }) => {
    const test = { system: qemu.system, launcher, id: randomUUID(), dir: directory, path: dataDisk.path };
    assert.equal(await findGuestAccessProblem({ ...test, isDirect: false }, signal), null);
  },

  'a guest pauses, resets, boots and shuts down, and its process stays until it quits': async ({ launch }) => {
    const { dir, process, qmp, getState } = await launch();
    assert.deepEqual([await getState(), await findQemu(dir)], ['prelaunch', process]);
    const readConsole = () => readFile(join(dir, FILES.consoleLog), 'utf8');
    const boot = async (): Promise<void> => {
      const { length } = await readConsole();
      await qmp.run('cont');
      await waitFor(async () => (await readConsole()).includes(TINY_GREETING, length));
      assert.equal(await getState(), 'running');
    };
    await boot();
    for (const [command = '', state] of [
      ['stop', 'paused'],
      ['system_reset', 'prelaunch'],
    ]) {
      await qmp.run(command);
      await waitFor(async () => (await getState()) === state);
    }
    await boot();
    await qmp.run('system_powerdown');
    await waitFor(async () => (await getState()) === 'shutdown');
    await assert.rejects(qmp.run('cont'), /Resetting the Virtual Machine is required/);
    await qmp.run('quit').catch(() => undefined);
    assert.ok(await waitForProcessExit(process, EXIT_TIMEOUT_MS));
    await assert.rejects(readFile(join(dir, FILES.pid)), { code: 'ENOENT' });
  },

  'a process reports that its disks have no open requests': async ({ launch }) => {
    const { qmp } = await launch();
    const idle = { hasOpenRequests: false, requests: 0, bytes: 0, totalMs: 0 };
    const disks = await readDiskActivity(qmp, { slots: [1, 2], cpus: 1 });
    assert.deepEqual(disks, [{ slot: 1, ...idle }]);
    const queue = (slot: number) => ({ path: `/machine/peripheral/disk-device${slot}/virtio-backend`, queue: 0 });
    assert.equal(((await qmp.run('x-query-virtio-queue-status', queue(1))) as { inuse: number }).inuse, 0);
    await assert.rejects(qmp.run('x-query-virtio-queue-status', queue(2)), { code: 'QEMU_FAILED' });
  },

  'a monitor serves its second client only after the first has left': async ({ launch }) => {
    const { dir, qmp } = await launch();
    const second = openQmp(await connectSocket(join(dir, FILES.monitor)));
    await assert.rejects(second.run('query-status', {}, { timeoutMs: 300 }), { code: 'TIMEOUT' });
    qmp.close();
    await second.run('query-status');
  },

  'a process locks its disks until it is killed': async ({ launch, tool, dataDisk, signal }) => {
    const testLocks = async () => [await tool.isLocked(dataDisk, signal), await tool.isOpen(dataDisk.path, signal)];
    const { process, kill } = await launch();
    assert.deepEqual(await testLocks(), [true, true]);
    await assert.rejects(tool.grow(dataDisk, 2 * MIB, signal), { code: 'IN_USE' });
    await assert.rejects(launch(), /QEMU has exited/);
    await kill();
    await waitForProcessExit(process, EXIT_TIMEOUT_MS);
    assert.deepEqual(await testLocks(), [false, false]);
  },

  'a process accepts a new disk, resizes it, and creates and deletes its snapshots': async (subject) => {
    const { spec, getPath, signal, tool } = subject;
    const { dir, qmp } = await subject.launch();
    const disk = await subject.createDisk(2, 'qcow2');
    await plugDisk({ qmp, dir, getPath, signal }, spec, {
      disk,
      base: null,
      hasIoUring: false,
      aroundOpen: (open) => open(),
    });
    assert.deepEqual([...(await queryNodesInUse(qmp))].sort(), ['disk0', 'disk1', 'disk2']);
    assert.ok(await tool.isLocked(disk, signal));
    await assert.rejects(closeNode(qmp, 'disk2'), /in use/);
    const disks = onlineDisks(qmp, ['disk1', 'disk2']);
    await disks.resize(1, 2 * MIB);
    await disks.snapshot('one');
    await assert.rejects(disks.snapshot('one'), /already exists/);
    assert.deepEqual(await describeDisk(disks), [MIB, 'one', 2 * MIB, 'one']);
    for (const name of ['one', 'missing']) await disks.deleteSnapshot(name);
    assert.deepEqual(await describeDisk(disks), [MIB, 2 * MIB]);
  },

  'after a migration, both processes are paused, and the first that resumes locks the disks': async (subject) => {
    const { signal } = subject;
    const { source, target } = await launchPair(subject);
    assert.equal(await target.getState(), 'inmigrate');
    await migration.sendGuest(source.qmp, { ...TRANSFER, isDirect: false, signal });
    await migration.receiveGuest(target.qmp, { disks: [], signal });
    await migration.waitUntilFinalized(source.qmp, signal);
    assert.deepEqual([await source.getState(), await target.getState()], ['postmigrate', 'paused']);
    await source.qmp.run('cont');
    await assert.rejects(target.qmp.run('cont'), /Failed to get .* lock/);
  },

  'a migration that is canceled before the switchover resumes the source and ends the target': async (subject) => {
    const { signal } = subject;
    const { source, target } = await launchPair(subject);
    const options = { isDirect: false, bytesPerSecond: 0, downtimeMs: 300, hasBitmaps: false, signal };
    await migration.startOutgoingMigration(source.qmp, options);
    await migration.waitForMigrationStatus(source.qmp, 'pre-switchover', { signal });
    assert.equal(await source.getState(), 'finish-migrate');
    await assert.rejects(source.qmp.run('cont'), /not finalized/);
    await migration.cancelOutgoingMigration(source.qmp, signal);
    assert.equal(await source.getState(), 'running');
    assert.ok(await waitForProcessExit(target.process, EXIT_TIMEOUT_MS));
  },

  'a guest migrates over a TCP connection that was passed to both processes': async ({ launch, signal }) => {
    const source = await launch();
    await source.qmp.run('cont');
    const target = await launch('defer');
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const outgoing = connect((server.address() as AddressInfo).port, '127.0.0.1');
    const [[incoming]] = await Promise.all([once(server, 'connection'), once(outgoing, 'connect')]);
    server.close();
    const handOver = async ({ dir }: Run, endpoint: 'client' | 'server') => {
      const sockets = new Map([[migration.passedSocketName(null), endpoint === 'client' ? outgoing : incoming]]);
      const qmp = await passSockets(dir, sockets, signal);
      await loadMigrationKey(qmp, { dir, key: 'ab'.repeat(32), endpoint });
      return qmp;
    };
    await migration.prepareIncomingMigration(await handOver(target, 'server'), { disks: [], isDirect: true });
    await migration.sendGuest(await handOver(source, 'client'), { ...TRANSFER, isDirect: true, signal });
    await migration.receiveGuest(target.qmp, { disks: [], signal });
    await migration.resumeGuest(target.qmp);
    assert.equal(await target.getState(), 'running');
  },

  'the watchdog follows its deadline, and kills the process when that has passed': async (subject) => {
    const { setDeadline, untilKilled } = await launchWatched(subject, 3_600_000);
    const deadlineMs = sinceBootMs() + 2_500;
    await setDeadline(deadlineMs);
    await untilKilled();
    assert.ok(sinceBootMs() >= deadlineMs);
  },

  'the watchdog stops an arbitrated process until either source confirms it': async (subject) => {
    const { arbitrate, getState } = await launchWatched(subject, 3_600_000);
    const responds = () => Promise.race([getState().then(() => true), delay(1_000, false)]);
    for (const [etcdMs, cephMs] of [
      [3_600_000, 0],
      [0, 3_600_000],
    ] as const) {
      await arbitrate(0, 0);
      await waitFor(async () => !(await responds()));
      await arbitrate(sinceBootMs() + etcdMs, sinceBootMs() + cephMs);
      await waitFor(responds);
    }
  },

  'the watchdog kills the process when it is terminated itself': async (subject) => {
    const { watchdog, untilKilled } = await launchWatched(subject, 3_600_000);
    // The shell needs a moment to install its traps.
    await delay(1_000);
    assert.ok(await isAlive(watchdog));
    process.kill(watchdog.pid, 'SIGTERM');
    await untilKilled();
  },
};
