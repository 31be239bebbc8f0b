/** The files below /proc that the product reads. Their formats are those of proc(5). */
import { getCurrentProcess, type Host, type Process } from './host';
import { listEndpoints, type TcpAddress } from './network';
import { Inode, Volume } from './volume';
import { world } from './world';

const procVolume = new Volume('proc');

const formatTcpAddress = ({ address, port }: TcpAddress): string =>
  `${Buffer.from(address.split('.').map(Number)).reverse().toString('hex')}:${port.toString(16).padStart(4, '0')}`;

/** Lists the established connections with their retransmission timers, which count hundredths of a second. */
const formatTcpTable = (host: Host): string =>
  [...host.processes.values()]
    .flatMap(listEndpoints)
    .flatMap(({ tcp, retransmitAtMs }, slot) => {
      if (tcp === null) return [];
      const ticks = Math.max(0, Math.round(((retransmitAtMs ?? 0) - world.nowMs) / 10));
      const timer = `${retransmitAtMs === null ? '00' : '01'}:${ticks.toString(16).padStart(8, '0')}`;
      return `${slot}: ${formatTcpAddress(tcp.local)} ${formatTcpAddress(tcp.remote)} 01 0:0 ${timer} 0 0 0 ${tcp.inode}\n`;
    })
    .join('');

/** Returns /proc/PID/fd. It lists only TCP sockets, and numbers each by its inode. */
const listDescriptors = (process: Process): Inode => {
  const directory = new Inode(procVolume, 'directory', 0o500);
  for (const { tcp } of listEndpoints(process)) {
    if (tcp === null) continue;
    const link = Object.assign(new Inode(procVolume, 'symlink', 0o700), { target: `socket:[${tcp.inode}]` });
    directory.entries.set(String(tcp.inode), link);
  }
  return directory;
};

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
  'net/tcp': ({ host }) => formatTcpTable(host),
  comm: ({ name }) => `${name.slice(0, 15)}\n`,
  stat: ({ pid, name, host, startedAtMs, cpuMs, isStopped }) =>
    `${pid} (${name.slice(0, 15)}) ${isStopped ? 'T' : 'S'} ${'0 '.repeat(10)}${Math.floor(cpuMs / 10)} ${'0 '.repeat(7)}${Math.floor((startedAtMs - host.bootedAtMs) / 10)} 0 0\n`,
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
  const [first = '', ...names] = path.split('/');
  const [name, descriptor] = names;
  const process = first === 'self' ? getCurrentProcess() : host.processes.get(Number(first));
  if (process !== undefined && name === undefined) return new Inode(procVolume, 'directory', 0o555);
  if (process !== undefined && name === 'fd')
    return descriptor === undefined ? listDescriptors(process) : listDescriptors(process).entries.get(descriptor);
  const text = process === undefined ? HOST_FILES[path]?.(host) : PROCESS_FILES[names.join('/')]?.(process);
  if (text === undefined) return undefined;
  const data = Buffer.from(text);
  return Object.assign(new Inode(procVolume, 'file', 0o444), { content: { data, size: data.length } });
};
