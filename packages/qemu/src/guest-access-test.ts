/** Tests a file of a storage pool from a QEMU process that has no guest, but the sandbox and the user of a VM. */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isAppError } from '@quorate/core/errors/app-error';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import type { VmSpec } from '@quorate/core/vms/vm';
import { getVmSettings } from '@quorate/core/vms/vm-settings';
import { FILES } from './arguments';
import { bootTestRunName } from './boot-test';
import type { FileAccess } from './disk-access';
import { describeExit } from './exit-report';
import { jsonOption } from './hardware/options';
import type { Launcher } from './launcher';
import { isAlive, launchQemu, listenForMonitor, type QemuProcess, waitForProcessExit } from './process';
import type { Qmp } from './qmp';

type AccessTest = FileAccess & {
  /** The path of a qemu-system program. */
  readonly system: string;
  readonly launcher: Launcher;
  /** A random VM ID, and an empty directory for the process. */
  readonly id: string;
  readonly dir: string;
  /** An empty qcow2 file with a virtual size of at least 1 MiB. The test destroys its content. */
  readonly path: string;
};

const KILL_TIMEOUT_MS = 10_000;

/**
 * Writes part of a cluster, punches a hole and truncates the file. If VMs have their own users, also verifies that the
 * process cannot open the file by its path, as it would open another VM's disk. The process is always killed.
 *
 * @returns The first problem as a clause for a message, or null if there is none.
 */
export const findGuestAccessProblem = async (test: AccessTest, signal: AbortSignal): Promise<string | null> => {
  const { system, launcher, id, dir, path, isDirect, aio } = test;
  const name = bootTestRunName(id);
  const spec: VmSpec = {
    ...getVmSettings({}),
    ...{
      id,
      name: 'pool-test',
      project: DEFAULT_PROJECT,
      cpus: 1,
      memoryBytes: 0,
      disks: [],
      iso: null,
      seed: null,
      nics: [],
    },
    ...{ ha: false, snapshots: [], createdAt: '', createdBy: '' },
  };
  const file = { driver: 'file', filename: path, aio, discard: 'unmap', cache: { direct: isDirect } };
  const monitor = await listenForMonitor(dir, FILES.monitor);
  const command = [
    ...[system, '-machine', 'none', '-nodefaults', '-no-user-config', '-display', 'none'],
    ...monitor.args,
    ...jsonOption('-blockdev', { 'node-name': 'file', ...file }),
    ...jsonOption('-blockdev', { 'node-name': 'disk', driver: 'qcow2', file: 'file', backing: null }),
  ];
  const sandbox = { writablePaths: [path] };
  let process: QemuProcess | null = null;
  try {
    process = await launchQemu(launcher, { spec, name, dir, command, sandbox, others: [], signal });
    const qmp = await monitor.accept(async () => process !== null && isAlive(process), signal);
    if (qmp === null || (await tryCommand(qmp.run('query-status', {}, { signal, timeoutMs: null }))) !== null)
      return `a VM cannot open a disk: ${await describeExit(dir, { run: name, aliveAtBytes: 0 })}`;
    return await runSteps(qmp, test, signal);
  } finally {
    monitor.close();
    if (process !== null && (await isAlive(process))) {
      await launcher.kill({ name, pid: process.pid });
      await waitForProcessExit(process, KILL_TIMEOUT_MS);
    }
  }
};

/** Returns QEMU's error message, or null if the command succeeds. */
const tryCommand = (command: Promise<unknown>): Promise<string | null> =>
  command.then(
    () => null,
    (error: unknown) => (isAppError(error, 'QEMU_FAILED') ? error.message : Promise.reject(error)),
  );

const runSteps = async (qmp: Qmp, { launcher, dir, path }: AccessTest, signal: AbortSignal): Promise<string | null> => {
  const run = (command: string, args: Record<string, unknown>) => qmp.run(command, args, { signal, timeoutMs: null });
  const runIo = async (node: string, command: string): Promise<string | null> => {
    const output = await run('human-monitor-command', { 'command-line': `qemu-io ${node} "${command}"` });
    // qemu-io prints I/O errors to the standard output of QEMU.
    // Recent versions also report there that they have replaced io_uring with the thread pool.
    const failure = /(?:^write failed: |^discard failed: |(?=Unable to use.*io_uring))(.*)/m.exec(
      await readFile(join(dir, FILES.log), 'utf8'),
    );
    return failure?.[1] ?? (String(output).trim() || null);
  };
  const steps = {
    'write to a disk': () => runIo('disk', 'write -f 68k 4k'),
    // qcow2 ignores a failed hole punch, so the remaining steps use the file directly.
    'close a disk': () => tryCommand(run('blockdev-del', { 'node-name': 'disk' })),
    'discard blocks of a disk': () => runIo('file', 'discard 64k 64k'),
    'resize a disk': () => tryCommand(run('block_resize', { 'node-name': 'file', size: 65_536 })),
  };
  for (const [action, step] of Object.entries(steps)) {
    const failure = await step();
    if (failure !== null) return `a VM's user cannot ${action}: ${failure}`;
  }
  if (launcher.users === null) return null;
  const reader = { 'node-name': 'other', driver: 'file', filename: path, 'read-only': true, locking: 'off' };
  if ((await tryCommand(run('blockdev-add', reader))) === null) return "a VM's user can read the disks of other VMs";
  // Unlike a block node, a character device opens its file for writing only.
  const writer = { id: 'other', backend: { type: 'file', data: { out: path, append: true } } };
  const isWritable = (await tryCommand(run('chardev-add', writer))) === null;
  return isWritable ? "a VM's user can write to the disks of other VMs" : null;
};
