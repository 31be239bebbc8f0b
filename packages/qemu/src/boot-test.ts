/**
 * Runs the boot test of a VM backup or an imported VM. It starts a temporary VM without a network, on disks that the caller
 * has prepared, and checks whether the guest boots.
 */

import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { stripVTControlCharacters } from 'node:util';
import { AppError } from '@quorate/core/errors/app-error';
import { getSlot, type VmSpec, type Volume } from '@quorate/core/vms/vm';
import { getAttachedDisks } from '@quorate/core/vms/vm-disks';
import { getVmSettings } from '@quorate/core/vms/vm-settings';
import * as z from 'zod';
import { diskNode, FILES } from './arguments';
import { type BootVerdict, decideBootVerdict, OS_WRITE_BYTES } from './boot-verdict';
import { describeExit } from './exit-report';
import { buildQemuArguments } from './hardware/command-line';
import { buildCdArguments, buildDiskArguments } from './hardware/devices';
import { selectEmulator } from './hardware/emulators';
import type { Launcher } from './launcher';
import type { Qemu } from './probe';
import { connectMonitor, isAlive, launchQemu, waitForProcessExit } from './process';
import type { Qmp } from './qmp';

type BootTestOptions = {
  readonly qemu: Qemu;
  readonly launcher: Launcher;
  readonly spec: VmSpec;
  readonly dir: string;
  readonly getPath: (volume: Volume) => string;
  /** The QEMU arguments for the UEFI firmware and the TPM. */
  readonly firmware: readonly string[];
};
/** The result of a boot test, with the end of the serial output. */
export type BootTestResult = BootVerdict & { readonly consoleText: string };

const BIOS_LOG = 'firmware.log';
/** If no disk is bootable, the BIOS resets immediately, which stops the VM. The BIOS logs to I/O port 0x402. */
const BIOS_ARGUMENTS = [
  ...['-no-reboot', '-boot', 'strict=on,reboot-timeout=0'],
  ...['-chardev', `file,id=firmware,path=${BIOS_LOG}`, '-device', 'isa-debugcon,iobase=0x402,chardev=firmware'],
];
const BIOS_BOOT_MESSAGE = 'Booting from 0000:7c00';
const KILL_TIMEOUT_MS = 10_000;
const TAIL_BYTES = 8_192;
const StatusSchema = z.object({ status: z.string() });
const BlockStatsSchema = z.array(
  z.object({ 'node-name': z.string().optional(), stats: z.object({ rd_bytes: z.number(), wr_bytes: z.number() }) }),
);

/** Test processes run in this subdirectory of the agent's directory, where a restarted agent finds and kills them. */
export const BOOT_TEST_DIR = 'boot-tests';

/** Returns the run name of a boot test, by which a restarted agent can kill a leftover test VM. */
export const bootTestRunName = (id: string): string => `quorate-boot-test-${id}`;

/**
 * Boots the VM and reports the result. The QEMU process is always killed afterwards.
 * @throws AppError `QEMU_FAILED` if QEMU fails before the guest starts.
 */
export const runBootTest = async (
  { qemu, launcher, spec, dir, getPath, firmware }: BootTestOptions,
  signal: AbortSignal,
): Promise<BootTestResult> => {
  const name = bootTestRunName(spec.id);
  const { system, accel } = selectEmulator(qemu, spec);
  const disks = buildDiskArguments(spec, getAttachedDisks(spec), getPath);
  const deviceArgs = [...disks, ...buildCdArguments(spec, getPath), ...firmware];
  const command = [
    system,
    ...buildQemuArguments({ spec, accel, deviceArgs, machineType: null, isIncoming: false }),
    ...(getVmSettings(spec).firmware === 'bios' ? BIOS_ARGUMENTS : []),
  ];
  const process = await launchQemu(launcher, { spec, name, dir, command, sandbox: {}, others: [], signal });
  let qmp: Qmp | null = null;
  try {
    qmp = process && (await connectMonitor(dir, process, signal));
    if (qmp === null || (await qmp.run('cont', {}, { signal }).catch(() => null)) === null)
      throw new AppError('QEMU_FAILED', {
        message: `failed to start the test VM: ${await describeExit(dir, { run: name, aliveAtBytes: 0 })}`,
      });
    return await observeBoot(qmp, { spec, dir }, signal);
  } finally {
    qmp?.close();
    if (process !== null && (await isAlive(process)))
      await launcher.kill({ name, pid: process.pid }).then(() => waitForProcessExit(process, KILL_TIMEOUT_MS));
  }
};

const readTail = async (path: string): Promise<string> =>
  text(createReadStream(path, { start: Math.max(0, (await stat(path)).size - TAIL_BYTES) }));

/** Returns the bytes that the guest has read from and written to its disks, without the firmware's own files. */
const readDiskTraffic = async (qmp: Qmp, { disks }: VmSpec) => {
  const nodes = disks.map((disk, index) => diskNode(getSlot(disk, index)));
  const all = BlockStatsSchema.parse(await qmp.run('query-blockstats', {}, { timeoutMs: null }));
  const stats = all.flatMap((entry) => (nodes.includes(entry['node-name'] ?? '') ? [entry.stats] : []));
  const sum = (key: 'rd_bytes' | 'wr_bytes'): number => stats.reduce((bytes, entry) => bytes + entry[key], 0);
  return { readBytes: sum('rd_bytes'), writtenBytes: sum('wr_bytes') };
};

const observeBoot = (
  qmp: Qmp,
  { spec, dir }: Pick<BootTestOptions, 'dir' | 'spec'>,
  signal: AbortSignal,
): Promise<BootTestResult> => {
  const { firmware } = getVmSettings(spec);
  const startedAt = performance.now();
  let activity = { summary: '', at: startedAt };
  let osWriteAt: number | null = null;
  let resets = 0;
  qmp.listen((event) => {
    if (event === 'RESET') resets += 1;
  });
  const check = async (): Promise<BootTestResult | null> => {
    const { status } = StatusSchema.parse(await qmp.run('query-status'));
    const { readBytes, writtenBytes } = await readDiskTraffic(qmp, spec);
    const output = await readTail(join(dir, FILES.consoleLog));
    const consoleText = stripVTControlCharacters(output).replaceAll(/[^\P{Cc}\n]/gu, '');
    const now = performance.now();
    const summary = `${readBytes} ${writtenBytes} ${output}`;
    if (summary !== activity.summary) activity = { summary, at: now };
    if (writtenBytes >= OS_WRITE_BYTES) osWriteAt ??= now;
    const verdict = decideBootVerdict({
      ...{ firmware, status, consoleText, resets, writtenBytes },
      hasStartedBootSector: firmware === 'bios' && (await readTail(join(dir, BIOS_LOG))).includes(BIOS_BOOT_MESSAGE),
      elapsedMs: now - startedAt,
      idleMs: now - activity.at,
      sinceOsWriteMs: osWriteAt === null ? null : now - osWriteAt,
    });
    return verdict && { ...verdict, consoleText };
  };
  return qmp.until(check, { signal, everyMs: 200 });
};
