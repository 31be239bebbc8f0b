/** Starts QEMU for the contract in `qemu.ts` with the product's own command line, as the agent would. */

import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { MIB } from '@quorate/core/units';
import type { VmDisk, VmSpec, Volume } from '@quorate/core/vms/vm';
import { getVmSettings } from '@quorate/core/vms/vm-settings';
import { createDiskTool } from '@quorate/qemu/disk-tool';
import { buildQemuArguments } from '@quorate/qemu/hardware/command-line';
import { buildDiskArguments } from '@quorate/qemu/hardware/devices';
import { detachedLauncher } from '@quorate/qemu/launcher';
import { probeQemu } from '@quorate/qemu/probe';
import { connectMonitor, isAlive, launchQemu, type QemuProcess } from '@quorate/qemu/process';
import { tinyGuestImage } from '@quorate/qemu/tiny-guest';

export type QemuSubject = Awaited<ReturnType<typeof createQemuSubject>>;

/** QEMU 7.2 can corrupt the memory of a migrated guest without this padding. */
const MEMORY_BYTES = 16 * MIB + 8_192;

/** Creates a VM that boots the tiny guest, and has an empty qcow2 file as its second disk. Call `close` afterward. */
export const createQemuSubject = async (directory: string, searchPath: string) => {
  const { signal } = new AbortController();
  const qemu = (await probeQemu(searchPath, signal)) ?? assert.fail('QEMU is not installed');
  const launcher = detachedLauncher(searchPath);
  const tool = createDiskTool(searchPath);
  const getPath = ({ name }: Volume): string => join(directory, name);
  const createDisk = async (slot: number, format: Volume['format']) => {
    const volume = { pool: { name: 'pool', type: 'dir', path: directory }, name: `disk${slot}`, format } as Volume;
    const path = getPath(volume);
    await tool.create({ path, format, sizeBytes: MIB, base: null }, signal);
    return { ...({ volume, sizeBytes: MIB, image: null } satisfies VmDisk), slot, path, format };
  };
  const bootDisk = await createDisk(0, 'raw');
  const dataDisk = await createDisk(1, 'qcow2');
  const disks = [bootDisk, dataDisk];
  await writeFile(bootDisk.path, tinyGuestImage());
  const spec: VmSpec = {
    ...getVmSettings({}),
    ...{ id: randomUUID(), name: 'contract', project: 'default', createdAt: '', createdBy: '' },
    ...{ cpus: 1, memoryBytes: MEMORY_BYTES, disks, iso: null, seed: null, nics: [], ha: false, snapshots: [] },
  };
  const processes: QemuProcess[] = [];
  /** Starts a paused process in a new directory. Rejects if the process exits. */
  const launch = async (incoming?: 'unix' | 'defer') => {
    const name = `run${processes.length}`;
    const dir = join(directory, name);
    await mkdir(dir);
    const deviceArgs = buildDiskArguments(spec, disks, getPath);
    const migration = { isIncoming: incoming !== undefined, defersIncoming: incoming === 'defer' };
    const args = buildQemuArguments({ spec, accel: 'tcg', machineType: null, deviceArgs, ...migration });
    const request = { spec, name, dir, command: [qemu.system, ...args], sandbox: {}, others: [], signal };
    const process = (await launchQemu(launcher, request)) ?? assert.fail('QEMU has exited');
    processes.push(process);
    const qmp = (await connectMonitor(dir, process, signal)) ?? assert.fail('QEMU has exited');
    const getState = async () =>
      ((await qmp.run('query-status', {}, { timeoutMs: null })) as { status: string }).status;
    await getState();
    return { dir, process, qmp, getState, kill: () => launcher.kill({ name, pid: process.pid }) };
  };
  const close = async (): Promise<void> => {
    for (const process of processes) if (await isAlive(process)) await launcher.kill({ name: '', pid: process.pid });
  };
  return { directory, signal, qemu, launcher, tool, spec, dataDisk, getPath, createDisk, launch, close };
};
