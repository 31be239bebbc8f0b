/** What the servers below this process have used: etcd, Redis, PostgreSQL. */
import { readdirSync, readFileSync } from 'node:fs';

/** Of the kernel's clock for processor time. */
const TICK_MS = 10;

/** Milliseconds, user and system, of all living descendants that are not Node. */
export const serversCpuMs = (): number => {
  const all = readdirSync('/proc').flatMap((pid) => (/^\d+$/.test(pid) ? statOf(pid) : []));
  const below = (parent: string): number =>
    all
      .filter((one) => one.parent === parent)
      .reduce((sum, { pid, name, ticks }) => sum + (name === 'node' ? 0 : ticks) + below(pid), 0);
  return below(String(process.pid)) * TICK_MS;
};

const statOf = (pid: string) => {
  try {
    const [, name = '', rest = ''] = /\((.*)\) (.*)/.exec(readFileSync(`/proc/${pid}/stat`, 'utf8')) ?? [];
    const fields = rest.split(' ');
    return [{ pid, name, parent: fields[1], ticks: Number(fields[11]) + Number(fields[12]) }];
  } catch {
    // It has ended meanwhile.
    return [];
  }
};
