/** What `CPUWeight=` of a unit does, without systemd: a control group for each replica with its etcd. */
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { childrenOf } from '../harness/process-tree';

const ROOT = '/sys/fs/cgroup';
/** Of any other service. */
const USUAL = { weight: 100, shares: 1_024 };

/** Where this process is, and where groups can be made that compete with it. */
const placeOf = (weight: number) => {
  const own = readFileSync('/proc/self/cgroup', 'utf8');
  const [, first] = /^\d+:(?:.*,)?cpu(?:,.*)?:(.*)$/m.exec(own) ?? [];
  if (first === undefined)
    return {
      home: path.join(ROOT, /^0::(.*)$/m.exec(own)?.[1] ?? ''),
      parent: ROOT,
      file: 'cpu.weight',
      value: weight,
    };
  const home = path.join(ROOT, 'cpu', first);
  return { home, parent: home, file: 'cpu.shares', value: (weight * USUAL.shares) / USUAL.weight };
};

/** Runs `act` while each of these processes, with its children, has that weight. Null: this host does not allow it; it takes root on Linux. */
export const withWeight = async <T>(
  pids: readonly number[],
  weight: number,
  act: () => Promise<T>,
): Promise<T | null> => {
  if (process.platform !== 'linux') return null;
  const { home, parent, file, value } = placeOf(weight);
  const groups = pids.map((pid) => ({ pid, dir: path.join(parent, `quorate-bench-${pid}`) }));
  const move = (pid: number | string, to: string): void => writeFileSync(path.join(to, 'cgroup.procs'), String(pid));
  const weigh = async (): Promise<void> => {
    for (const { pid, dir } of groups) {
      mkdirSync(dir);
      writeFileSync(path.join(dir, file), String(value));
      for (const one of [pid, ...childrenOf(pid)]) move(one, dir);
    }
  };
  try {
    return await weigh().then(act, () => null);
  } finally {
    for (const { dir } of groups.filter((one) => existsSync(one.dir))) {
      for (const pid of readFileSync(path.join(dir, 'cgroup.procs'), 'utf8').match(/\d+/g) ?? []) move(pid, home);
      rmdirSync(dir);
    }
  }
};
