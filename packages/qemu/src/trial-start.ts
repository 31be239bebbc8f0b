/** Starts a machine that is thrown away: the hardware of any other, without a network, on disks that the caller has made for it. */
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { stripVTControlCharacters } from 'node:util';
import type { VmSpec, Volume } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import { z } from 'zod';
import { FILES, qemuArguments } from './arguments';
import { describeExit } from './exit-report';
import type { Launcher } from './launcher';
import type { Qemu } from './probe';
import { connectMonitor, isAlive, isGoneWithin, launchQemu } from './process';
import type { Qmp } from './qmp';
import { TINY_GREETING } from './tiny-guest';

type Wish = {
  readonly qemu: Qemu;
  readonly launcher: Launcher;
  readonly spec: VmSpec;
  readonly dir: string;
  readonly pathOf: (volume: Volume) => string;
};
/** `words`: what was seen. */
export type Started = { readonly isGood: boolean; readonly words: string; readonly consoleText: string };

const FIRMWARE_LOG = 'firmware.log';
/** With nothing to boot the firmware resets at once, and a reset stops the machine. It tells at this port what it does. */
const TRIAL = [
  ...['-no-reboot', '-boot', 'strict=on,reboot-timeout=0'],
  ...['-chardev', `file,id=firmware,path=${FIRMWARE_LOG}`, '-device', 'isa-debugcon,iobase=0x402,chardev=firmware'],
];
const HANDED_OVER = 'Booting from 0000:7c00';
const FIRMWARE_MS = 120_000;
const WATCH_SECONDS = 30;
const KILL_MS = 10_000;
const TAIL_BYTES = 8_192;
const StatusSchema = z.object({ status: z.string() });

/** The name of its run, by which an agent that begins anew can end it. */
export const trialRunOf = (id: string): string => `quorate-proof-${id}`;

/** Its process is gone when this ends. Throws QEMU_FAILED when QEMU does not get as far as the guest. */
export const startOnTrial = async (
  { qemu, launcher, spec, dir, pathOf }: Wish,
  signal: AbortSignal,
): Promise<Started> => {
  const name = trialRunOf(spec.id);
  const command = [
    qemu.system,
    ...qemuArguments({ spec, accel: qemu.accel, pathOf, network: [], board: null, isIncoming: false }),
    ...TRIAL,
  ];
  const process = await launchQemu(launcher, { spec, name, dir, command, disks: [], others: [], signal });
  let qmp: Qmp | null = null;
  try {
    qmp = process && (await connectMonitor(dir, process, signal));
    if (qmp === null || (await qmp.run('cont', {}, { signal }).catch(() => null)) === null)
      throw new AppError('QEMU_FAILED', {
        message: `failed to start a test VM from the backup: ${await describeExit(dir, { run: name, aliveAtBytes: 0 })}`,
      });
    return await watch(qmp, dir, signal);
  } finally {
    qmp?.close();
    if (process !== null && (await isAlive(process)))
      await launcher.kill({ name, pid: process.pid }).then(() => isGoneWithin(process, KILL_MS));
  }
};

const tailOf = async (path: string): Promise<string> =>
  text(createReadStream(path, { start: Math.max(0, (await stat(path)).size - TAIL_BYTES) }));

const watch = (qmp: Qmp, dir: string, signal: AbortSignal): Promise<Started> => {
  const startedAt = performance.now();
  let bootedAt: number | null = null;
  const look = async (): Promise<Started | null> => {
    const { status } = StatusSchema.parse(await qmp.run('query-status'));
    if (bootedAt === null && (await tailOf(join(dir, FIRMWARE_LOG))).includes(HANDED_OVER))
      bootedAt = performance.now();
    const consoleText = stripVTControlCharacters(await tailOf(join(dir, FILES.consoleLog))).replaceAll(
      /[^\P{Cc}\n]/gu,
      '',
    );
    const seen = (isGood: boolean, words: string): Started => ({ isGood, words, consoleText });
    const hasEnded = status !== 'running';
    if (bootedAt === null)
      return hasEnded || performance.now() - startedAt > FIRMWARE_MS
        ? seen(false, 'the firmware found no bootable disk')
        : null;
    if (hasEnded)
      return seen(
        false,
        `the test VM booted, but then ${status === 'shutdown' ? 'reset or powered off' : `stopped (${status})`}`,
      );
    if (consoleText.includes(TINY_GREETING))
      return seen(true, 'the test VM booted and printed its startup message on the serial console');
    if (/ login: *$/m.test(consoleText))
      return seen(true, 'the test VM booted and showed a login prompt on the serial console');
    const isOver = performance.now() - bootedAt > WATCH_SECONDS * 1_000;
    return isOver
      ? seen(
          true,
          `the test VM booted and ran for ${WATCH_SECONDS} s without a panic or reset, but showed no login prompt on the serial console`,
        )
      : null;
  };
  return qmp.until(look, { signal, everyMs: 200 });
};
