/** Reports the operating system, and reboots or powers off the host. */
import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { hostname, release, uptime } from 'node:os';
import { toHardwareIds } from '@quorate/core/hosts/hardware-ids';
import { type HostSystem, MAX_FAILED_UNITS } from '@quorate/core/hosts/system';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { type HostContext, type HostHandlers, runOrThrow } from './context';

/** The unit of the times in /proc/PID/stat. Linux fixes it at 100 per second on x64 and arm64 (proc(5)). */
const TICK_MS = 10;
/** The position of `starttime` among the fields that follow the command's name. */
const START_TIME_INDEX = 19;

export const createSystem = async (context: HostContext) => {
  const { bootId, bootedAt } = await readBoot();
  // Containers and some boards have no readable DMI data.
  const readDmi = (name: string) =>
    readFile(`${context.dmiDir ?? '/sys/class/dmi/id'}/${name}`, 'utf8').catch(() => null);
  let startedAction: string | null = null;
  const handlers: HostHandlers<'power'> = {
    power: async ({ action, bootId: expected }) => {
      if (expected !== bootId) return { isStarted: false };
      if (startedAction === action) return { isStarted: true };
      context.logger.info({ action }, 'the host is shutting down');
      await runOrThrow(context, ['systemctl', '--no-block', action]);
      startedAction = action;
      return { isStarted: true };
    },
  };
  const observe = async (): Promise<HostSystem> => {
    const osRelease = (await readFileIfExists('/etc/os-release')) ?? '';
    const failed = await runOrThrow(context, ['systemctl', 'list-units', '--failed', '--plain', '--no-legend']);
    return {
      hostname: hostname(),
      operatingSystem: /^PRETTY_NAME="?([^"\n]{1,200})/m.exec(osRelease)?.[1] ?? 'Linux',
      kernel: release(),
      arch: process.arch,
      bootId,
      bootedAt,
      hardwareIds: toHardwareIds({ uuid: await readDmi('product_uuid'), boardSerial: await readDmi('board_serial') }),
      failedUnits: (failed.match(/^\S+/gm) ?? []).sort().slice(0, MAX_FAILED_UNITS),
    };
  };
  return { handlers, observe };
};

/** The start of process 1 is part of the ID, because a system container keeps the kernel's boot ID when it reboots. */
const readBoot = async () => {
  const kernelBootId = await readFile('/proc/sys/kernel/random/boot_id', 'utf8');
  const status = await readFile('/proc/1/stat', 'utf8');
  const startTicks = Number(status.slice(status.lastIndexOf(')') + 2).split(' ')[START_TIME_INDEX]);
  return {
    bootId: createHash('sha256').update(`${kernelBootId}${startTicks}`).digest('hex').slice(0, 32),
    bootedAt: new Date(Date.now() - uptime() * 1_000 + startTicks * TICK_MS).toISOString(),
  };
};
