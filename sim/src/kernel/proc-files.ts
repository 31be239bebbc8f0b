/** The files below /proc that the product reads. Their formats are those of proc(5). */
import { getCurrentProcess, type Host, type Process } from './host';
import { Inode, Volume } from './volume';

const procVolume = new Volume('proc');

const HOST_FILES: Readonly<Record<string, (host: Host) => string>> = {
  uptime: ({ uptimeMs }) => `${(Math.floor(uptimeMs / 10) / 100).toFixed(2)} 0.00\n`,
  stat: (host) => {
    const { busyMs, idleMs } = host.accountCpu();
    return `cpu  ${Math.floor(busyMs / 10)} 0 0 ${Math.floor(idleMs / 10)} 0 0 0 0 0 0\n`;
  },
  'pressure/cpu': (host) =>
    `some avg10=0.00 avg60=0.00 avg300=0.00 total=${Math.floor(host.accountCpu().waitMs * 1_000)}\n`,
  cpuinfo: () => 'vendor_id\t: AuthenticAMD\nflags\t\t: svm\n',
  'sys/fs/aio-max-nr': () => '65536\n',
  'sys/fs/aio-nr': () => '0\n',
  'sys/kernel/random/boot_id': ({ address, bootCount }) =>
    `${String(bootCount).padStart(8, '0')}-0000-4000-8000-${address.replaceAll('.', '').padStart(12, '0')}\n`,
};

const PROCESS_FILES: Readonly<Record<string, (process: Process) => string>> = {
  cmdline: ({ argv }) => `${argv.join('\0')}\0`,
  comm: ({ name }) => `${name.slice(0, 15)}\n`,
  stat: ({ pid, name, host, startedAtMs, cpuMs }) =>
    `${pid} (${name.slice(0, 15)}) S ${'0 '.repeat(10)}${Math.floor(cpuMs / 10)} ${'0 '.repeat(7)}${Math.floor((startedAtMs - host.bootedAtMs) / 10)} 0 0\n`,
  status: ({ name }) => `Name:\t${name}\nState:\tS (sleeping)\nVmRSS:\t65536 kB\nThreads:\t1\n`,
  // All mounts have one device number. Otherwise the product would access them through helper processes.
  mountinfo: ({ host }) =>
    [...host.mounts]
      .map(
        ([path, { type }], id) =>
          `${id + 20} 20 8:1 / ${path} rw - ${type} none rw${type === 'nfs4' ? ',vers=4.1' : ''}\n`,
      )
      .join(''),
};

/** Returns the entry at a path that is relative to /proc, as the current process sees it. */
export const findProcEntry = (path: string): Inode | undefined => {
  const { host } = getCurrentProcess();
  if (path === '') {
    const directory = new Inode(procVolume, 'directory', 0o555);
    for (const pid of host.processes.keys()) directory.entries.set(String(pid), directory);
    return directory;
  }
  const [first = '', name] = path.split('/');
  const process = first === 'self' ? getCurrentProcess() : host.processes.get(Number(first));
  if (process !== undefined && name === undefined) return new Inode(procVolume, 'directory', 0o555);
  const text = process === undefined ? HOST_FILES[path]?.(host) : PROCESS_FILES[name ?? '']?.(process);
  if (text === undefined) return undefined;
  const data = Buffer.from(text);
  return Object.assign(new Inode(procVolume, 'file', 0o444), { content: { data, size: data.length } });
};
