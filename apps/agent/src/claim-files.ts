/** The files through which the agent passes the deadlines of HA processes to their watchdogs and to the next agent. */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { QemuProcess } from '@quorate/qemu/process';
import { formatDeadline, parseDeadline } from './watchdog';

/**
 * The deadline of a disarmed process, in milliseconds since boot. It is 30,000 years away, so the watchdog keeps running
 * and a single write arms it again.
 */
export const NO_DEADLINE_MS = 10 ** 15;
const LINE_CHARS = 255;

export type ClaimFile = {
  readonly id: string;
  readonly process: QemuProcess & { readonly name: string };
  readonly deadlineMs: number;
  readonly watchdog: QemuProcess | null;
};

/**
 * Stores one file per VM, with one line: the deadline, the run's name, and the PID and start time of the watchdog and
 * of QEMU. The files are not flushed, because after a reboot they serve only to name the run whose claim should be
 * released.
 */
export const openClaimFiles = (dir: string) => {
  mkdirSync(dir, { recursive: true, mode: 0o700 });
  const getPath = (id: string): string => join(dir, id);
  const parse = (id: string): ClaimFile | null => {
    const words = readFileSync(getPath(id), 'utf8').trim().split(' ');
    const [deadline = '', name = '', watchdogPid = '0', watchdogStartTime = '', pid = '0', startTime = ''] = words;
    if (name === '') return null;
    const watchdog = watchdogPid === '0' ? null : { pid: Number(watchdogPid), startTime: watchdogStartTime };
    return { id, process: { name, pid: Number(pid), startTime }, deadlineMs: parseDeadline(deadline), watchdog };
  };
  return {
    getPath,
    write: ({ id, process, deadlineMs, watchdog }: ClaimFile): void => {
      const watchdogWords = `${watchdog?.pid ?? 0} ${watchdog?.startTime ?? '-'}`;
      const line = `${formatDeadline(deadlineMs)} ${process.name} ${watchdogWords} ${process.pid} ${process.startTime}`;
      // Overwrite the file in place, because a renewal must not need free space on a disk that guests can fill.
      writeFileSync(getPath(id), `${line.padEnd(LINE_CHARS)}\n`, {
        mode: 0o600,
        flag: existsSync(getPath(id)) ? 'r+' : 'w',
      });
    },
    /** Returns null if the file is missing or unreadable. */
    read: (id: string): ClaimFile | null => {
      try {
        return parse(id);
      } catch {
        return null;
      }
    },
    /** Throws if a file cannot be read, because an incomplete list could hide a disarmed process. */
    list: (): ClaimFile[] => readdirSync(dir).flatMap((id) => parse(id) ?? []),
    remove: (id: string): void => rmSync(getPath(id), { force: true }),
  };
};
export type ClaimFiles = ReturnType<typeof openClaimFiles>;
