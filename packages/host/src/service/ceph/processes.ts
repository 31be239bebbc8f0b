/** Finds and kills this host's Ceph daemons. It only reads /proc, so it also works while the system disk hangs. */
import { readdir, readFile } from 'node:fs/promises';
import { isProcessAlive, processStartTime } from '@quorate/kit/process-info';
import { type CephPlatform, getConfigPath } from './local';

/** `name` is the daemon's name in Ceph, such as `mon.n1`, `mgr.n1` or `osd.2`. */
export type DaemonProcess = { readonly name: string; readonly pid: number; readonly startTime: string };

const describeProcess = async (pid: number, conf: string): Promise<DaemonProcess[]> => {
  const read = (file: string) => readFile(`/proc/${pid}/${file}`, 'utf8').catch(() => '');
  // Reading the command line of another program could wait for that program's hung I/O.
  const kind = /^ceph-(mon|mgr|osd)$/.exec((await read('comm')).trim())?.[1];
  if (kind === undefined) return [];
  const startTime = await processStartTime(pid);
  const argv = (await read('cmdline')).split('\0');
  if (startTime === null || !argv.includes('--foreground') || !argv.includes(conf)) return [];
  return [{ name: `${kind}.${argv[argv.indexOf('--id') + 1]}`, pid, startTime }];
};

/** Lists the running daemons, without those of other Ceph clusters. */
export const listDaemonProcesses = async (platform: Pick<CephPlatform, 'dir'>): Promise<DaemonProcess[]> => {
  const found: DaemonProcess[] = [];
  for (const pid of (await readdir('/proc')).map(Number).filter(Boolean))
    found.push(...(await describeProcess(pid, getConfigPath(platform))));
  return found;
};

/** Kills a daemon, which its supervisor then starts again. Returns false if the process has already exited. */
export const killDaemonProcess = async ({ pid, startTime }: DaemonProcess): Promise<boolean> => {
  if (!(await isProcessAlive(pid, startTime))) return false;
  try {
    return process.kill(pid, 'SIGKILL');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ESRCH') return false;
    throw error;
  }
};
