/**
 * Runs the boot test of VM backup verification. It starts a temporary VM without a network, on disks that the caller
 * has prepared, and checks whether the guest boots.
 */
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { stripVTControlCharacters } from 'node:util';
import type { VmSpec, Volume } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import { z } from 'zod';
import { FILES } from './arguments';
import { describeExit } from './exit-report';
import type { Launcher } from './launcher';
import { buildQemuArguments } from './machine/command-line';
import { selectEmulator } from './machine/emulators';
import type { Qemu } from './probe';
import { connectMonitor, isAlive, launchQemu, waitForProcessExit } from './process';
import type { Qmp } from './qmp';
import { TINY_GREETING } from './tiny-guest';

type BootTestOptions = {
  readonly qemu: Qemu;
  readonly launcher: Launcher;
  readonly spec: VmSpec;
  readonly dir: string;
  readonly getPath: (volume: Volume) => string;
};
/** The result of a boot test. `isGood` is true if the test passed, and `words` describes what was observed. */
export type BootTestResult = { readonly isGood: boolean; readonly words: string; readonly consoleText: string };

const FIRMWARE_LOG = 'firmware.log';
/** If no disk is bootable, the firmware resets immediately, which stops the VM. The firmware logs to I/O port 0x402. */
const BOOT_TEST_ARGUMENTS = [
  ...['-no-reboot', '-boot', 'strict=on,reboot-timeout=0'],
  ...['-chardev', `file,id=firmware,path=${FIRMWARE_LOG}`, '-device', 'isa-debugcon,iobase=0x402,chardev=firmware'],
];
const FIRMWARE_BOOT_MESSAGE = 'Booting from 0000:7c00';
const FIRMWARE_TIMEOUT_MS = 120_000;
const WATCH_SECONDS = 30;
const KILL_TIMEOUT_MS = 10_000;
const TAIL_BYTES = 8_192;
const StatusSchema = z.object({ status: z.string() });

/** Returns the run name of a boot test, by which a restarted agent can kill a leftover test VM. */
export const bootTestRunName = (id: string): string => `quorate-proof-${id}`;

/**
 * Boots the VM and reports the result. The QEMU process is always killed afterwards.
 * @throws AppError `QEMU_FAILED` if QEMU fails before the guest starts.
 */
export const runBootTest = async (
  { qemu, launcher, spec, dir, getPath }: BootTestOptions,
  signal: AbortSignal,
): Promise<BootTestResult> => {
  const name = bootTestRunName(spec.id);
  const { system, accel } = selectEmulator(qemu, spec);
  const command = [
    system,
    ...buildQemuArguments({ spec, accel, getPath, network: [], board: null, isIncoming: false }),
    ...BOOT_TEST_ARGUMENTS,
  ];
  const process = await launchQemu(launcher, { spec, name, dir, command, disks: [], others: [], signal });
  let qmp: Qmp | null = null;
  try {
    qmp = process && (await connectMonitor(dir, process, signal));
    if (qmp === null || (await qmp.run('cont', {}, { signal }).catch(() => null)) === null)
      throw new AppError('QEMU_FAILED', {
        message: `failed to start a test VM from the backup: ${await describeExit(dir, { run: name, aliveAtBytes: 0 })}`,
      });
    return await observeBoot(qmp, dir, signal);
  } finally {
    qmp?.close();
    if (process !== null && (await isAlive(process)))
      await launcher.kill({ name, pid: process.pid }).then(() => waitForProcessExit(process, KILL_TIMEOUT_MS));
  }
};

const readTail = async (path: string): Promise<string> =>
  text(createReadStream(path, { start: Math.max(0, (await stat(path)).size - TAIL_BYTES) }));

const observeBoot = (qmp: Qmp, dir: string, signal: AbortSignal): Promise<BootTestResult> => {
  const startedAt = performance.now();
  let bootedAt: number | null = null;
  const check = async (): Promise<BootTestResult | null> => {
    const { status } = StatusSchema.parse(await qmp.run('query-status'));
    if (bootedAt === null && (await readTail(join(dir, FIRMWARE_LOG))).includes(FIRMWARE_BOOT_MESSAGE))
      bootedAt = performance.now();
    const consoleText = stripVTControlCharacters(await readTail(join(dir, FILES.consoleLog))).replaceAll(
      /[^\P{Cc}\n]/gu,
      '',
    );
    const result = (isGood: boolean, message: string): BootTestResult => ({ isGood, words: message, consoleText });
    const hasStopped = status !== 'running';
    if (bootedAt === null)
      return hasStopped || performance.now() - startedAt > FIRMWARE_TIMEOUT_MS
        ? result(false, 'the firmware found no bootable disk')
        : null;
    if (hasStopped)
      return result(
        false,
        `the test VM booted, but then ${status === 'shutdown' ? 'reset or powered off' : `stopped (${status})`}`,
      );
    if (consoleText.includes(TINY_GREETING))
      return result(true, 'the test VM booted and printed its startup message on the serial console');
    if (/ login: *$/m.test(consoleText))
      return result(true, 'the test VM booted and showed a login prompt on the serial console');
    const hasRunLongEnough = performance.now() - bootedAt > WATCH_SECONDS * 1_000;
    return hasRunLongEnough
      ? result(
          true,
          `the test VM booted and ran for ${WATCH_SECONDS} s without a panic or reset, but showed no login prompt on the serial console`,
        )
      : null;
  };
  return qmp.until(check, { signal, everyMs: 200 });
};
