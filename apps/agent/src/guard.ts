/**
 * The guard: a shell that kills one process when a time has come. It needs neither the agent nor a network, and takes a few hundred kilobytes. The time
 * stands first in a file, in hundredths of a second since the boot: that clock cannot be set, and goes on while the host sleeps.
 */
import { readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { processStartTime } from '@quorate/kit/process-info';
import { GUARD_MESSAGE } from '@quorate/qemu/exit-report';
import type { Launcher } from '@quorate/qemu/launcher';
import type { QemuProcess } from '@quorate/qemu/process';

/** However the shell ends, the process does not outlive it; and a pid counts only with the time of its start. The file may change while it is read. */
const SCRIPT = `pid=$1 began=$2 file=$3 due=0
runs() { read -r stat < "/proc/$pid/stat" && set -- \${stat##*) } && [ "\${20}" = "$began" ] && [ "$1" != Z ]; } 2> /dev/null
trap 'runs && kill -KILL "$pid" && echo "${GUARD_MESSAGE}"' EXIT
trap exit HUP INT TERM
while runs; do
  while read -r first _ < "$file" && read -r again _ < "$file"; do [ "$first" != "$again" ] || { due=$first; break; }; done 2> /dev/null
  read -r up _ < /proc/uptime || exit
  left=$((due - \${up%.*} * 100 - 1\${up#*.} + 100))
  [ "$left" -gt 0 ] || exit 0
  [ "$left" -lt 200 ] || left=200
  sleep "$((left / 100)).$((left / 10 % 10))$((left % 10))" || exit
done
`;

/** Milliseconds by the guard's clock. */
export const sinceBootMs = (): number => Math.round(Number.parseFloat(readFileSync('/proc/uptime', 'utf8')) * 1_000);

/** The first word of its file. */
export const dueWord = (dueMs: number): string => String(Math.floor(dueMs / 10));
export const dueMsOf = (word: string): number => Number(word) * 10 || 0;

type Guarding = { readonly process: QemuProcess; readonly file: string; readonly logPath: string };

/** Null: it has ended at once. */
export const startGuard = async (
  launcher: Launcher,
  { process: { pid, startTime }, file, logPath }: Guarding,
): Promise<QemuProcess | null> => {
  const args = ['-c', SCRIPT, 'quorate-guard', String(pid), startTime.slice(startTime.indexOf(':') + 1), file];
  const guard = await launcher.helper({
    name: 'guard',
    file: '/bin/sh',
    args,
    cwd: dirname(file),
    logPath,
    mayKill: true,
  });
  const began = await processStartTime(guard);
  return began === null ? null : { pid: guard, startTime: began };
};
