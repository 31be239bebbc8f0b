/** Measures the CPU and memory usage of this host, the daemon and etcd, for the diagnostics API. */
import { readFile } from 'node:fs/promises';
import os from 'node:os';
import type { HostStats } from '@quorate/core/api/diagnostics';
import type { Clock } from '@quorate/kit/clock';

type MeasuredStats = Omit<HostStats, 'clockOffsetMs' | 'disks' | 'roundTrips'>;

/**
 * The limits of the interval over which CPU usage is measured. The previous sample is reused unless it is older than
 * `max`, and the meter waits until at least `min` has elapsed.
 */
const SAMPLE_INTERVAL_MS = { min: 250, max: 30_000 };
/**
 * The length of a clock tick in /proc/<pid>/stat. USER_HZ is 100 on every architecture that Node.js supports (proc(5),
 * times(2)).
 */
const TICK_MS = 10;

/**
 * A sample of resource usage. `idleMs` and `allMs` are the idle and total CPU time of all cores since boot.
 * `availableBytes` is the host's free memory, and `residentBytes` is the RSS of this process.
 */
export type HostUsage = {
  readonly idleMs: number;
  readonly allMs: number;
  readonly availableBytes: number;
  readonly residentBytes: number;
};

/** Samples the current usage of this host and this process. */
export const readHostUsage = (): HostUsage => {
  const times = os.cpus().map((cpu) => cpu.times);
  return {
    idleMs: times.reduce((sum, { idle }) => sum + idle, 0),
    allMs: times.reduce((sum, core) => sum + core.user + core.nice + core.sys + core.idle + core.irq, 0),
    availableBytes: os.freemem(),
    residentBytes: process.memoryUsage.rss(),
  };
};

/**
 * Creates a function that measures host stats. A call can take up to 250 ms.
 *
 * @param etcdPid - Returns the PID of etcd, or null if etcd is not running.
 */
export const createHostStatsMeter = (clock: Pick<Clock, 'monotonic' | 'sleep'>, etcdPid: () => number | null) => {
  const takeSample = async () => {
    const { user, system } = process.cpuUsage();
    return {
      atMs: clock.monotonic(),
      ...readHostUsage(),
      daemonMs: (user + system) / 1_000,
      etcd: await readProcess(etcdPid()),
    };
  };
  let lastSample: Awaited<ReturnType<typeof takeSample>> | null = null;

  return async (signal: AbortSignal): Promise<MeasuredStats> => {
    const previous =
      lastSample !== null && clock.monotonic() - lastSample.atMs <= SAMPLE_INTERVAL_MS.max
        ? lastSample
        : await takeSample();
    await clock.sleep(previous.atMs + SAMPLE_INTERVAL_MS.min - clock.monotonic(), signal);
    const current = await takeSample();
    lastSample = current;
    const spanMs = current.atMs - previous.atMs;
    const { etcd } = current;
    return {
      hostName: os.hostname(),
      system: `${os.type()} ${os.release()} ${os.arch()}, Node.js ${process.versions.node}`,
      uptimeSeconds: Math.round(os.uptime()),
      cpu: {
        count: os.availableParallelism(),
        busyPercent: percent(
          current.allMs - previous.allMs - (current.idleMs - previous.idleMs),
          current.allMs - previous.allMs,
        ),
        load: os.loadavg()[0] ?? 0,
      },
      memory: { totalBytes: os.totalmem(), availableBytes: current.availableBytes },
      daemon: {
        cpuPercent: percent(current.daemonMs - previous.daemonMs, spanMs),
        residentBytes: current.residentBytes,
      },
      etcd: etcd && {
        cpuPercent: percent(etcd.usedMs - (previous.etcd?.pid === etcd.pid ? previous.etcd.usedMs : 0), spanMs),
        residentBytes: etcd.residentBytes,
      },
    };
  };
};

const percent = (part: number, total: number): number =>
  total > 0 ? Math.max(0, Math.round((100 * part) / total)) : 0;

const readProcess = async (pid: number | null) => {
  if (pid === null) return null;
  const [stat = '', status = ''] = await Promise.all(
    ['stat', 'status'].map((file) => readFile(`/proc/${pid}/${file}`, 'utf8').catch(() => '')),
  );
  const kilobytes = /^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1];
  if (stat === '' || kilobytes === undefined) return null;
  // Skip the command name, which can contain spaces. utime and stime are fields 14 and 15.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return { pid, usedMs: (Number(fields[11]) + Number(fields[12])) * TICK_MS, residentBytes: Number(kilobytes) * 1024 };
};
