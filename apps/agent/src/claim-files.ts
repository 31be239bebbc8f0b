/** The files through which the agent passes the claims of HA processes to their watchdogs and to the next agent. */

import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { QemuProcess } from '@quorate/qemu/process';
import { getHeartbeatDir, getHeartbeatPath, getRevocationPath } from './heartbeat-files';
import { formatDeadline, parseDeadline } from './watchdog';

/**
 * The deadline of a disarmed process, in milliseconds since boot. It is 30,000 years away, so the watchdog keeps running
 * and a single write arms it again.
 */
export const NO_DEADLINE_MS = 10 ** 15;
const LINE_CHARS = 383;

/**
 * What the watchdog does at the deadline.
 *
 * - `kill`: It kills the process.
 * - `pause`: It stops the process until there is a later deadline.
 * - `arbitrated`: The same, but the deadline of the host's heartbeat in Ceph counts too.
 * - `none`: It exits, because HA was switched off.
 */
const RULES = ['kill', 'pause', 'arbitrated', 'none'] as const;

export type ClaimFile = {
  readonly id: string;
  readonly process: QemuProcess & { readonly name: string };
  /** When etcd's last confirmation expires, in milliseconds since boot. */
  readonly deadlineMs: number;
  readonly watchdog: QemuProcess | null;
  readonly rule: (typeof RULES)[number];
  /** The name of the heartbeat that confirms the process or is about to, or null. */
  readonly heartbeat: string | null;
};

/**
 * Stores one file per VM, with one line: the deadline, the run's name, the PID and start time of the watchdog and of
 * QEMU, the rule and the heartbeat. Version 0.5.0 wrote neither of the last two. The files are not flushed, because after
 * a reboot they serve only to name the run whose claim should be released.
 */
export const openClaimFiles = (agentDir: string) => {
  const dir = join(agentDir, 'claims');
  mkdirSync(dir, { recursive: true, mode: 0o700 });
  const getPath = (id: string): string => join(dir, id);
  const parse = (id: string): ClaimFile | null => {
    const words = readFileSync(getPath(id), 'utf8').trim().split(' ');
    const [deadline = '', name = '', watchdogPid = '0', watchdogStartTime = '', pid = '0', startTime = ''] = words;
    const [ruleName, heartbeat = '-'] = words.slice(6);
    const rule = RULES.find((candidate) => candidate === ruleName) ?? 'kill';
    if (name === '' || rule === 'none') return null;
    return {
      id,
      process: { name, pid: Number(pid), startTime },
      deadlineMs: parseDeadline(deadline),
      watchdog: watchdogPid === '0' ? null : { pid: Number(watchdogPid), startTime: watchdogStartTime },
      rule,
      heartbeat: heartbeat === '-' ? null : heartbeat,
    };
  };
  return {
    getPath,
    heartbeatDir: getHeartbeatDir(agentDir),
    write: ({ id, process, deadlineMs, watchdog, rule, heartbeat }: ClaimFile): void => {
      const watchdogWords = [watchdog?.pid ?? 0, watchdog?.startTime ?? '-'];
      const words = [formatDeadline(deadlineMs), process.name, ...watchdogWords, process.pid, process.startTime];
      const line = [...words, rule, heartbeat ?? '-'].join(' ');
      // Overwrite the file in place, because a renewal must not need free space on a disk that guests can fill.
      writeFileSync(getPath(id), `${line.padEnd(LINE_CHARS)}\n`, {
        mode: 0o600,
        flag: existsSync(getPath(id)) ? 'r+' : 'w',
      });
    },
    /** Returns null if the file is missing or unreadable, or if its rule is `none`. */
    read: (id: string): ClaimFile | null => {
      try {
        return parse(id);
      } catch {
        return null;
      }
    },
    /** Throws if a file cannot be read, because an incomplete list could hide a disarmed process. */
    list: (): ClaimFile[] => readdirSync(dir).flatMap((id) => parse(id) ?? []),
    remove: (id: string, run?: string): void => {
      rmSync(getPath(id), { force: true });
      if (run !== undefined) rmSync(getRevocationPath(agentDir, run), { force: true });
    },
    /** Returns when the last confirmation of either source expires, in milliseconds since boot. */
    readConfirmedUntilMs: ({ deadlineMs, rule, heartbeat }: ClaimFile): number => {
      if (rule !== 'arbitrated' || heartbeat === null) return deadlineMs;
      try {
        const [word = ''] = readFileSync(getHeartbeatPath(agentDir, heartbeat), 'utf8').trim().split(' ');
        return Math.max(deadlineMs, parseDeadline(word));
      } catch {
        return deadlineMs;
      }
    },
    /** Returns true if the heartbeat has killed the process, because another node has revoked it. */
    isRevoked: (run: string): boolean => existsSync(getRevocationPath(agentDir, run)),
  };
};
export type ClaimFiles = ReturnType<typeof openClaimFiles>;
