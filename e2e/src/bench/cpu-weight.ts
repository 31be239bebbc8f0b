/** Reproduces systemd's `CPUWeight=` for benchmarks by putting each replica and its etcd into a control group. */
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { listChildPids } from '../harness/process-tree';

const ROOT = '/sys/fs/cgroup';
/** The default CPU weight in cgroup v2, and its equivalent in cgroup v1 shares. */
const DEFAULT_CPU = { weight: 100, shares: 1_024 };

/**
 * Returns this process's cgroup (`home`), the parent for new groups that compete with it, and the file and value that
 * set the weight. Supports cgroup v1 and v2.
 */
const locateCgroup = (weight: number) => {
  const membership = readFileSync('/proc/self/cgroup', 'utf8');
  const [, v1Path] = /^\d+:(?:.*,)?cpu(?:,.*)?:(.*)$/m.exec(membership) ?? [];
  if (v1Path === undefined)
    return {
      home: path.join(ROOT, /^0::(.*)$/m.exec(membership)?.[1] ?? ''),
      parent: ROOT,
      file: 'cpu.weight',
      value: weight,
    };
  const home = path.join(ROOT, 'cpu', v1Path);
  return { home, parent: home, file: 'cpu.shares', value: (weight * DEFAULT_CPU.shares) / DEFAULT_CPU.weight };
};

/**
 * Runs `action` while each process and its children have the given CPU weight. Returns null if the weight cannot be
 * set, which requires root on Linux.
 */
export const withCpuWeight = async <T>(
  pids: readonly number[],
  weight: number,
  action: () => Promise<T>,
): Promise<T | null> => {
  if (process.platform !== 'linux') return null;
  const { home, parent, file, value } = locateCgroup(weight);
  const groups = pids.map((pid) => ({ pid, dir: path.join(parent, `quorate-bench-${pid}`) }));
  const move = (pid: number | string, to: string): void => writeFileSync(path.join(to, 'cgroup.procs'), String(pid));
  const applyWeight = async (): Promise<void> => {
    for (const { pid, dir } of groups) {
      mkdirSync(dir);
      writeFileSync(path.join(dir, file), String(value));
      for (const entry of [pid, ...listChildPids(pid)]) move(entry, dir);
    }
  };
  try {
    return await applyWeight().then(action, () => null);
  } finally {
    for (const { dir } of groups.filter((entry) => existsSync(entry.dir))) {
      for (const pid of readFileSync(path.join(dir, 'cgroup.procs'), 'utf8').match(/\d+/g) ?? []) move(pid, home);
      rmdirSync(dir);
    }
  }
};
