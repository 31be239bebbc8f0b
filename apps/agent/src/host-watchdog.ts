/**
 * Uses the host's watchdog device as a second line behind the self-fencing watchdogs (`watchdog.ts`). One shell script,
 * the feeder, kills every HA process that is past its deadline and then feeds the device, once a second. If the host
 * hangs so that the feeder cannot run, the device resets the host. The feeder does not depend on the agent.
 *
 * The device's interface is described in https://docs.kernel.org/watchdog/watchdog-api.html.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { errorChain } from '@quorate/core/errors/app-error';
import { MAX_WATCHDOG_FAILURE_LENGTH } from '@quorate/core/nodes/node';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { readProcessStartTime } from '@quorate/kit/process-info';
import type { Launcher } from '@quorate/qemu/launcher';
import { isAlive } from '@quorate/qemu/process';
import * as z from 'zod';
import { NO_DEADLINE_MS } from './claim-files';
import type { AgentContext } from './context';
import { isHelperRunning } from './frozen-helpers';
import { formatDeadline } from './watchdog';

type HostWatchdogOptions = {
  readonly launcher: Pick<Launcher, 'helper'>;
  /** The path of the watchdog device, or an empty string if none is configured. */
  readonly device: string;
  /** The directory in which the kernel describes watchdog devices. */
  readonly sysfsDir?: string;
};

type HostWatchdog = {
  /**
   * Starts the feeder in the background unless it is running. Call it regularly while HA VMs run. A failure is logged
   * and retried after a minute, and does not affect the VMs.
   */
  readonly ensure: () => void;
  /** Returns why the device is not armed although HA VMs run, or null. */
  readonly getFailure: () => string | null;
  /** Returns true while the feeder is starting or running. */
  readonly isArmed: () => Promise<boolean>;
};

// @stored node/feeder.json
export const FeederSchema = z.object({ pid: z.number().int().positive(), startTime: z.string(), device: z.string() });
/** A shorter timeout could reset a host that is only busy. */
const MIN_TIMEOUT_SECONDS = 5;
const RETRY_DELAY_MS = 60_000;
/** A feeder that cannot arm the device exits immediately, so one that has run for this long has armed it. */
const ARMED_AFTER_MS = 5_000;
/** Without a call of `ensure` for this long, no HA VM runs. The calls are at most 100 s apart, for the longest lease. */
const UNUSED_AFTER_MS = 180_000;

/**
 * Every write is the magic character `V`, so the kernel disarms the device whenever the feeder exits, even after
 * SIGKILL. The script prints only errors. It reads the clock before the deadlines, so that a delay cannot make a renewed
 * claim look expired. A claim file counts only if two reads agree, because the file can change during a read. The
 * script ignores disarmed processes, so it exits while HA is suspended. It also ignores those that Ceph fences.
 */
const SCRIPT = `device=$1 sysfs=$2 claims=$3 armed=
fail() { echo "$device $1"; exit 1; }
runs() { read -r stat < "/proc/$pid/stat" && set -- \${stat##*) } && [ "$boot:\${20}" = "$began" ] && [ "$1" != Z ]; }
read -r boot < /proc/sys/kernel/random/boot_id || exit
{ [ -e "$device" ] && read -r nowayout < "$sysfs/nowayout" && read -r timeout < "$sysfs/timeout"; } 2> /dev/null ||
  fail "does not exist or is not described in $sysfs"
[ "$nowayout" = 0 ] || fail "cannot be disarmed, because its driver uses nowayout"
[ "$timeout" -ge ${MIN_TIMEOUT_SECONDS} ] || fail "has a timeout of less than ${MIN_TIMEOUT_SECONDS} seconds"
while read -r up _ < /proc/uptime; do
  now=$((\${up%.*} * 100 + 1\${up#*.} - 100)) needed= fenced=1
  for file in "$claims"/*; do
    read -r due _ _ _ pid began rule _ < "$file" && read -r again _ < "$file" && runs || continue
    [ "$due" != ${formatDeadline(NO_DEADLINE_MS)} ] && [ "\${rule:-kill}" = kill ] || continue
    needed=1
    if [ "$due" = "$again" ] && [ "$due" -le "$now" ]; then kill -KILL "$pid" || fenced=; fi
  done 2> /dev/null
  [ "$needed" ] || exit 0
  [ "$armed" ] || exec 3> "$device"
  [ "$armed" ] && [ -z "$fenced" ] || printf V >&3 || exit
  armed=1
  sleep 1 3>&- || exit
done
`;

/** Prepares the use of the watchdog device, and stops a feeder whose device is no longer configured. */
export const startHostWatchdog = async (
  { clock, dir: agentDir, logger }: Pick<AgentContext, 'clock' | 'dir' | 'logger'>,
  { launcher, device, sysfsDir = '/sys/class/watchdog' }: HostWatchdogOptions,
): Promise<HostWatchdog> => {
  const dir = join(agentDir, 'host-watchdog');
  const feederPath = join(dir, 'feeder.json');
  const logPath = join(dir, 'feeder.log');
  let feeder = await readFeeder(feederPath);
  let notBeforeMs = 0;
  let startedAtMs = 0;
  let neededAtMs = 0;
  let failure: string | null = null;
  if (feeder !== null && feeder.device !== device) {
    try {
      if ((await readProcessStartTime(feeder.pid)) === feeder.startTime) process.kill(feeder.pid, 'SIGTERM');
    } catch (err) {
      logger.warn({ device: feeder.device, err }, 'failed to disarm the previous watchdog device');
    }
    feeder = null;
  }

  const ensureFeeder = async (): Promise<void> => {
    if (feeder !== null && (await isHelperRunning(feeder, { agentDir, service: 'watchdog-feeder' }))) {
      if (clock.monotonic() - startedAtMs >= ARMED_AFTER_MS) failure = null;
      return;
    }
    const output = (await readFileIfExists(logPath))?.trim();
    mkdirSync(dir, { recursive: true, mode: 0o700 });
    writeFileSync(logPath, '');
    if (output) throw new Error(output);
    const args = [
      '-c',
      SCRIPT,
      'quorate-host-watchdog',
      device,
      join(sysfsDir, basename(device)),
      join(agentDir, 'claims'),
    ];
    const pid = await launcher.helper({
      name: 'host-watchdog',
      file: '/bin/sh',
      args,
      cwd: dir,
      logPath,
      mayKill: true,
      device,
    });
    startedAtMs = clock.monotonic();
    const startTime = await readProcessStartTime(pid);
    feeder = startTime === null ? null : { pid, startTime, device };
    writeFileSync(feederPath, JSON.stringify(feeder));
  };
  const ensure = (): void => {
    neededAtMs = clock.monotonic();
    if (device === '' || clock.monotonic() < notBeforeMs) return;
    notBeforeMs = Number.POSITIVE_INFINITY;
    ensureFeeder().then(
      () => {
        notBeforeMs = 0;
      },
      (error: unknown) => {
        notBeforeMs = clock.monotonic() + RETRY_DELAY_MS;
        failure = (error instanceof Error ? error.message : String(error)).slice(0, MAX_WATCHDOG_FAILURE_LENGTH);
        logger.error({ device, chain: errorChain(error) }, 'failed to arm the watchdog device');
      },
    );
  };
  const isArmed = async () => notBeforeMs === Number.POSITIVE_INFINITY || (feeder !== null && (await isAlive(feeder)));
  return { ensure, isArmed, getFailure: () => (clock.monotonic() - neededAtMs < UNUSED_AFTER_MS ? failure : null) };
};

/** Returns the feeder that an earlier agent started, or null if the file is missing or invalid. */
const readFeeder = async (path: string): Promise<z.infer<typeof FeederSchema> | null> => {
  try {
    return FeederSchema.parse(JSON.parse((await readFileIfExists(path)) ?? ''));
  } catch {
    return null;
  }
};
