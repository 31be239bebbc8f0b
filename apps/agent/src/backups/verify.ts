/** Verifies a VM backup: checks all of its data, and then boots a temporary VM without a network from it. */

import { randomUUID } from 'node:crypto';
import { freemem } from 'node:os';
import { join } from 'node:path';
import {
  BACKUP_FILES,
  type backupCalls,
  backupDiskFile,
  MAX_BOOT_TEST_OUTPUT_CHARS,
} from '@quorate/core/compute/backup-calls';
import type { VmDisk, VmSpec, Volume } from '@quorate/core/compute/vm';
import { getVmSettings } from '@quorate/core/compute/vm-settings';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { formatBytes } from '@quorate/core/text/format';
import { copyFile, mkdir, readdir } from '@quorate/kit/isolated-fs';
import { type BootTestResult, bootTestRunName, runBootTest } from '@quorate/qemu/boot-test';
import { stopSwtpm } from '@quorate/qemu/firmware/swtpm';
import type { Qemu } from '@quorate/qemu/probe';
import { findQemu } from '@quorate/qemu/process';
import { removeRunDirectory } from '@quorate/qemu/remove-run-directory';
import type { z } from 'zod';
import type { CallContext } from '../context';
import { withWriteLimit } from '../pools/driver';
import type { BackupContext } from './deps';
import { restoreFile } from './restore';

type Input = z.output<typeof backupCalls.verify.input>;
/** `getSourcePath` returns the standalone qcow2 file of a volume, which the test does not change. */
type TestVm = Pick<Input, 'cpus' | 'memoryBytes' | 'settings'> &
  Pick<VmSpec, 'disks' | 'firmwareVars' | 'tpmState'> & { readonly getSourcePath: (volume: Volume) => string };

const MAX_MESSAGE_CHARS = 1_000;

const failed = (message: string): BootTestResult => ({
  outcome: 'failed',
  message: message.slice(0, MAX_MESSAGE_CHARS),
  consoleText: '',
});

/** Kills and removes the test VMs of an agent that died while they were running. */
export const removeBootTests = async ({ bootTestRoot, launcher }: BackupContext): Promise<void> => {
  for (const id of await readdir(bootTestRoot).catch(() => [])) {
    const dir = join(bootTestRoot, id);
    const leftover = await findQemu(dir);
    if (leftover !== null) await launcher.kill({ name: bootTestRunName(id), pid: leftover.pid });
    await stopSwtpm({ launcher, id, dir });
    await removeRunDirectory(dir);
  }
};

/** Implements `backupCalls.verify`. restic checks the hash of every chunk that it restores. */
export const verifyBackup = async (
  context: BackupContext,
  input: Input,
  call: CallContext,
): Promise<BootTestResult> => {
  const { pools } = context;
  const { pool, files } = input;
  requireResources(context, input);
  const findVolume = (name: string) => {
    const file = files.find((entry) => entry.name === name);
    return file && ({ sizeBytes: file.sizeBytes, volume: { pool, name, format: 'qcow2' } } as const);
  };
  const disks: VmDisk[] = [];
  for (const disk of input.disks) {
    const found = findVolume(backupDiskFile(disk.slot));
    if (found === undefined) return failed(`the backup does not contain disk ${disk.slot}`);
    disks.push({ ...disk, ...found, image: null });
  }
  let restoredBytes = 0;
  const charge = (bytes: number): void => {
    restoredBytes += bytes;
    if (restoredBytes > (input.maxBytes ?? Number.POSITIVE_INFINITY))
      throw new AppError('QUOTA_EXCEEDED', { message: "the boot test would exceed the project's share of the pool" });
  };
  return pools.getDriver(pool).withWorkspace(async ({ dir }) => {
    const getSourcePath = ({ name }: { readonly name: string }): string => join(dir, `${name}.qcow2`);
    for (const file of files) {
      const target = { path: getSourcePath(file), format: 'qcow2' } as const;
      await pools.tool.create({ ...target, sizeBytes: file.sizeBytes, base: null }, call.signal);
      try {
        await restoreFile(context, { ...input, file, target, charge }, call);
      } catch (error) {
        // Other errors, such as an unreachable destination, say nothing about the backup.
        if (!isAppError(error) || !['REPOSITORY_CORRUPT', 'NOT_FOUND'].includes(error.code)) throw error;
        const isRepositoryCorrupt = error.code === 'REPOSITORY_CORRUPT';
        return { ...failed(`${file.name} cannot be restored: ${error.message}`), isRepositoryCorrupt };
      }
    }
    const firmwareVars = findVolume(BACKUP_FILES.firmwareVars)?.volume;
    const tpmState = findVolume(BACKUP_FILES.tpmState)?.volume;
    const vm = { ...input, disks, firmwareVars, tpmState, getSourcePath };
    return withWriteLimit(pools.getDriver(pool), call.signal, (signal) => bootTestVm(context, vm, { ...call, signal }));
  });
};

const requireResources = ({ qemu }: BackupContext, { memoryBytes }: Pick<TestVm, 'memoryBytes'>): Qemu => {
  if (qemu === null)
    throw new AppError('QEMU_MISSING', {
      message: 'cannot run the boot test because QEMU is not installed on this node',
    });
  if (freemem() < memoryBytes)
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `the boot test requires ${formatBytes(memoryBytes)} of memory, but this node has only ${formatBytes(freemem())} free`,
    });
  return qemu;
};

/** The seed is not attached, because cloud-init would wait for NICs that the test VM does not have. */
const buildTestSpec = (id: string, { settings, cpus, memoryBytes, disks, firmwareVars, tpmState }: TestVm): VmSpec => ({
  ...getVmSettings(settings ?? {}),
  ...{ id, name: 'boot-test', project: DEFAULT_PROJECT, cpus, memoryBytes, disks, firmwareVars, tpmState },
  ...{ iso: null, seed: null, nics: [], ha: false, snapshots: [], createdAt: '', createdBy: '' },
  // This node may have another CPU than the VM's node, and the test VM has only disks to boot from.
  cpuModel: 'host',
  bootOrder: ['disk'],
});

/** Boots a temporary VM from overlays on top of the verified files. */
const bootTestVm = async (
  context: BackupContext,
  vm: TestVm,
  { signal, progress }: CallContext,
): Promise<BootTestResult> => {
  const { launcher, pools, bootTestRoot } = context;
  const qemu = requireResources(context, vm);
  const spec = buildTestSpec(randomUUID(), vm);
  const dir = join(bootTestRoot, spec.id);
  // As with regular VMs, QEMU may run as another user, and no other user must be able to reach its directory.
  await mkdir(bootTestRoot, { recursive: true, mode: 0o700 });
  await mkdir(dir, { mode: 0o711 });
  try {
    const getPath = ({ name }: Volume): string => join(dir, name);
    for (const { volume, sizeBytes } of vm.disks) {
      const base = { name: vm.getSourcePath(volume), format: 'qcow2' };
      await pools.tool.create({ path: getPath(volume), format: 'qcow2', sizeBytes, base }, signal);
    }
    for (const volume of [vm.firmwareVars, vm.tpmState])
      if (volume !== undefined) await copyFile(vm.getSourcePath(volume), getPath(volume));
    progress({ percent: null, message: 'running the boot test without a network' });
    const { prepareRun, releaseTpm } = context.vms.firmware.forTemporaryVm(getPath);
    const { outcome, message, consoleText } = await prepareRun({ spec, dir }, signal)
      .then((firmware) => runBootTest({ qemu, launcher, spec, dir, getPath, firmware }, signal))
      .finally(() => releaseTpm({ spec, dir }));
    return {
      outcome,
      message: `the disks passed the checksum and integrity checks; ${message}`.slice(0, MAX_MESSAGE_CHARS),
      consoleText: consoleText.slice(-MAX_BOOT_TEST_OUTPUT_CHARS),
    };
  } finally {
    await removeRunDirectory(dir);
  }
};
