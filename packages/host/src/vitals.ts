/** How busy this machine is, and two processes on it. */
import { readFile } from 'node:fs/promises';
import os from 'node:os';
import type { Vitals } from '@quorate/core/api/diagnostics';
import type { Clock } from '@quorate/kit/clock';

type Measured = Omit<Vitals, 'clockOffsetMs' | 'disks' | 'roundTrips'>;

/** Shares are of the time since the look before, where that lies between these; else of a moment that is waited for. */
const SPAN_MS = { least: 250, most: 30_000 };
/** Of /proc/<pid>/stat: USER_HZ is 100 on every architecture that Node.js runs on (proc(5), times(2)). */
const TICK_MS = 10;

/** Times are of all processors together, since the host started. */
export type HostUse = {
  readonly idleMs: number;
  readonly allMs: number;
  readonly availableBytes: number;
  readonly residentBytes: number;
};

/** Of this machine and this process, now. */
export const readHostUse = (): HostUse => {
  const times = os.cpus().map((cpu) => cpu.times);
  return {
    idleMs: times.reduce((sum, { idle }) => sum + idle, 0),
    allMs: times.reduce((sum, one) => sum + one.user + one.nice + one.sys + one.idle + one.irq, 0),
    availableBytes: os.freemem(),
    residentBytes: process.memoryUsage.rss(),
  };
};

export const createVitalsMeter = (clock: Pick<Clock, 'monotonic' | 'sleep'>, etcdPid: () => number | null) => {
  const take = async () => {
    const { user, system } = process.cpuUsage();
    return {
      atMs: clock.monotonic(),
      ...readHostUse(),
      daemonMs: (user + system) / 1_000,
      etcd: await readProcess(etcdPid()),
    };
  };
  let last: Awaited<ReturnType<typeof take>> | null = null;

  return async (signal: AbortSignal): Promise<Measured> => {
    const before = last !== null && clock.monotonic() - last.atMs <= SPAN_MS.most ? last : await take();
    await clock.sleep(before.atMs + SPAN_MS.least - clock.monotonic(), signal);
    const now = await take();
    last = now;
    const spanMs = now.atMs - before.atMs;
    const { etcd } = now;
    return {
      hostName: os.hostname(),
      system: `${os.type()} ${os.release()} ${os.arch()}, Node.js ${process.versions.node}`,
      uptimeSeconds: Math.round(os.uptime()),
      cpu: {
        count: os.availableParallelism(),
        busyPercent: percent(now.allMs - before.allMs - (now.idleMs - before.idleMs), now.allMs - before.allMs),
        load: os.loadavg()[0] ?? 0,
      },
      memory: { totalBytes: os.totalmem(), availableBytes: now.availableBytes },
      daemon: { cpuPercent: percent(now.daemonMs - before.daemonMs, spanMs), residentBytes: now.residentBytes },
      etcd: etcd && {
        cpuPercent: percent(etcd.usedMs - (before.etcd?.pid === etcd.pid ? before.etcd.usedMs : 0), spanMs),
        residentBytes: etcd.residentBytes,
      },
    };
  };
};

const percent = (part: number, whole: number): number =>
  whole > 0 ? Math.max(0, Math.round((100 * part) / whole)) : 0;

const readProcess = async (pid: number | null) => {
  if (pid === null) return null;
  const [stat = '', status = ''] = await Promise.all(
    ['stat', 'status'].map((file) => readFile(`/proc/${pid}/${file}`, 'utf8').catch(() => '')),
  );
  const kilobytes = /^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1];
  if (stat === '' || kilobytes === undefined) return null;
  // Behind the command, which may hold spaces: utime and stime are fields 14 and 15.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return { pid, usedMs: (Number(fields[11]) + Number(fields[12])) * TICK_MS, residentBytes: Number(kilobytes) * 1024 };
};
