/** Limits replicas, each with its etcd, to a share of one CPU. */
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { listChildPids } from './process-tree';
import type { Replica } from './replica';

export type CpuLimit = { /** Lifts the limit. May be called again. */ readonly release: () => Promise<void> };

const CGROUP_ROOT = '/sys/fs/cgroup';
/** The kernel's default period for CPU quotas. */
const QUOTA_PERIOD_US = 100_000;

/**
 * Limits a running replica with a cgroup quota. Returns null if that is not permitted, because it requires root on
 * Linux.
 */
export const limitWithCgroup = (replica: Replica, share: number): CpuLimit | null => {
  const pid = replica.pid();
  if (process.platform !== 'linux' || pid === null) return null;
  const { home, parent, file, value } = quotaSettings(Math.round(share * QUOTA_PERIOD_US));
  const group = path.join(parent, `quorate-drill-${pid}`);
  const moveToCgroup = (member: number | string, to: string): void =>
    writeFileSync(path.join(to, 'cgroup.procs'), String(member));
  const release = async (): Promise<void> => {
    if (!existsSync(group)) return;
    for (const member of readFileSync(path.join(group, 'cgroup.procs'), 'utf8').match(/\d+/g) ?? [])
      moveToCgroup(member, home);
    rmdirSync(group);
  };
  if (!existsSync(path.join(parent, 'cgroup.procs'))) return null;
  try {
    mkdirSync(group);
    writeFileSync(path.join(group, file), value, { flag: 'r+' });
  } catch {
    if (existsSync(group)) rmdirSync(group);
    return null;
  }
  for (const member of [pid, ...listChildPids(pid)]) moveToCgroup(member, group);
  return { release };
};

/** The cgroup of this process, where to create another one, and how to set its quota, for cgroup v1 or v2. */
const quotaSettings = (quotaUs: number) => {
  const selfCgroups = readFileSync('/proc/self/cgroup', 'utf8');
  const version1 = /^\d+:(?:.*,)?cpu(?:,.*)?:(.*)$/m.exec(selfCgroups)?.[1];
  if (version1 === undefined)
    return {
      home: path.join(CGROUP_ROOT, /^0::(.*)$/m.exec(selfCgroups)?.[1] ?? ''),
      parent: CGROUP_ROOT,
      file: 'cpu.max',
      value: `${quotaUs} ${QUOTA_PERIOD_US}`,
    };
  const home = path.join(CGROUP_ROOT, 'cpu', version1);
  return { home, parent: home, file: 'cpu.cfs_quota_us', value: String(quotaUs) };
};

/** Lets a replica run for `share` of each period, and stops it with SIGSTOP for the rest. Needs no privileges. */
export const limitWithSignals = (
  replica: Pick<Replica, 'pause' | 'resume'>,
  { share, periodMs }: { readonly share: number; readonly periodMs: number },
): CpuLimit => {
  let isReleased = false;
  const cycle = async (): Promise<void> => {
    while (!isReleased) {
      replica.pause();
      await sleep(periodMs * (1 - share));
      replica.resume();
      await sleep(periodMs * share);
    }
  };
  const cycling = cycle();
  return {
    release: () => {
      isReleased = true;
      return cycling;
    },
  };
};
