/**
 * The watchdog of an HA VM: a shell script that kills or stops one QEMU process at a deadline, which `claims.ts` keeps
 * extending. The watchdog needs neither the agent nor a network, and uses a few hundred kilobytes of memory.
 *
 * `claim-files.ts` describes the file with the deadline, which is in hundredths of a second since boot. That clock
 * cannot be set, and it keeps running while the host is suspended.
 */
import { readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { processStartTime } from '@quorate/kit/process-info';
import { WATCHDOG_KILL_MARKER } from '@quorate/qemu/exit-report';
import type { Launcher } from '@quorate/qemu/launcher';
import type { QemuProcess } from '@quorate/qemu/process';

/**
 * The `EXIT` trap kills the process whenever the shell exits. The script identifies the process by PID and start time,
 * because PIDs are reused. A process whose status cannot be read counts as running.
 * The script reads a file until two reads agree, because the file can change during a read. It stops QEMU with a signal,
 * because QEMU's command `stop` waits for the disks. A new watchdog continues a process that its predecessor has stopped.
 */
const SCRIPT = `pid=$1 began=$2 file=$3 heartbeats=$4 claim=0 stopped=1
runs() {
  read -r stat 2> /dev/null < "/proc/$pid/stat" || { [ -d "/proc/$pid" ]; return; }
  set -- \${stat##*) } && [ "\${20}" = "$began" ] && [ "$1" != Z ]
}
load() { while read -r line < "$1" && read -r again < "$1"; do [ "$line" != "$again" ] || return 0; done 2> /dev/null; return 1; }
trap 'runs && kill -KILL "$pid" && echo "${WATCHDOG_KILL_MARKER}"' EXIT
trap exit HUP INT TERM
while runs; do
  load "$file" && claim=$line
  set -- $claim
  due=$1 rule=\${7:-kill}
  if [ "$rule" = arbitrated ] && load "$heartbeats/$8" && set -- $line && [ "\${1:-0}" -gt "$due" ]; then due=$1; fi
  read -r up _ < /proc/uptime || exit
  left=$((due - \${up%.*} * 100 - 1\${up#*.} + 100))
  if [ "$left" -le 0 ]; then
    [ "$rule" != kill ] && kill -STOP "$pid" || exit 0
    stopped=1 left=50
  elif [ "$stopped" ]; then
    kill -CONT "$pid"
    stopped=
  fi
  [ "$rule" != none ] || { trap - EXIT; exit 0; }
  [ "$left" -lt 200 ] || left=200
  sleep "$((left / 100)).$((left / 10 % 10))$((left % 10))" || exit
done
`;

/** Returns the milliseconds since boot, from the clock that the watchdog uses. */
export const sinceBootMs = (): number => Math.round(Number.parseFloat(readFileSync('/proc/uptime', 'utf8')) * 1_000);

/** Formats a deadline in milliseconds since boot as the first word of the watchdog's file. */
export const formatDeadline = (deadlineMs: number): string => String(Math.floor(deadlineMs / 10));
/** Parses the first word of the watchdog's file into milliseconds since boot. Returns 0 if the word is not a number. */
export const parseDeadline = (word: string): number => Number(word) * 10 || 0;

type WatchdogOptions = {
  readonly process: QemuProcess;
  readonly file: string;
  readonly heartbeatDir: string;
  readonly logPath: string;
};

/**
 * Starts a watchdog that enforces the claim in `file` on `process`. Returns the watchdog's process, or null if it
 * exited immediately.
 */
export const startWatchdog = async (
  launcher: Launcher,
  { process: { pid, startTime }, file, heartbeatDir, logPath }: WatchdogOptions,
): Promise<QemuProcess | null> => {
  const args = [
    '-c',
    SCRIPT,
    'quorate-guard',
    String(pid),
    startTime.slice(startTime.indexOf(':') + 1),
    file,
    heartbeatDir,
  ];
  const watchdogPid = await launcher.helper({
    name: 'guard',
    file: '/bin/sh',
    args,
    cwd: dirname(file),
    logPath,
    mayKill: true,
  });
  const watchdogStartTime = await processStartTime(watchdogPid);
  return watchdogStartTime === null ? null : { pid: watchdogPid, startTime: watchdogStartTime };
};
