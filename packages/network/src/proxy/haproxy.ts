/**
 * Runs the HAProxy of one network. All state is in the run directory, so a restarted service adopts the process. The
 * admin socket is described in https://docs.haproxy.org/2.6/management.html#9.3.
 */
import { randomUUID } from 'node:crypto';
import { mkdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { BalancerReport } from '@quorate/core/networks/load-balancer';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { connectSocket } from '@quorate/qemu/sockets';
import type { Host } from '../host';
import { HAPROXY_FILES } from './config';

export type ServerHealth = Pick<BalancerReport['backends'][number], 'detail' | 'health'>;

const CONFIG_FILE = 'haproxy.cfg';
const NEXT_CONFIG_FILE = 'haproxy.cfg.new';
const COMMAND_TIMEOUT_MS = 5_000;
/** A state file that has only its version number. */
const EMPTY_HEALTH_STATE = '1\n';
const CHECK_FAILURES: Readonly<Record<string, string>> = {
  L4CON: 'Connection failed',
  L4TOUT: 'Connection timed out',
  L6TOUT: 'TLS handshake timed out',
  L6RSP: 'TLS handshake failed',
  L7TOUT: 'No HTTP response',
  L7RSP: 'Invalid HTTP response',
  L7STS: 'HTTP status',
};

/** Returns the operations for the HAProxy of a network. Calls of `configure` must not overlap. */
export const openHaproxy = (host: Host, vni: number) => {
  const namespace = `proxy-${vni}` as const;
  const dir = join(host.runDir, `haproxy-${vni}`);
  /** Returns the response to a command, or null if HAProxy does not respond. */
  const send = (command: string): Promise<string | null> =>
    connectSocket(join(dir, HAPROXY_FILES.socket))
      .then((socket) => {
        socket.setTimeout(COMMAND_TIMEOUT_MS, () => socket.destroy()).write(`${command}\n`);
        return text(socket);
      })
      .catch(() => null);
  const listProcesses = () => host.listPrograms(namespace).filter((program) => program.startsWith('haproxy-'));
  /** Returns the PIDs of the current process and of those that still have connections, and forgets the others. */
  const collectProcesses = async (): Promise<number[]> => {
    const pids: number[] = [];
    for (const name of listProcesses()) {
      const pid = await host.find(name);
      if (pid === null) await host.stop(name);
      else pids.push(pid);
    }
    return pids;
  };
  const readConfig = async (): Promise<string | null> =>
    (await send('show info')) ? readFileIfExists(join(dir, CONFIG_FILE)) : null;

  /** The new process takes over the listening sockets (-x), and then asks the old processes to finish (-sf). */
  const start = async (config: string, oldPids: readonly number[]): Promise<void> => {
    // `HOST_NAMESPACE` is relative to /run/netns.
    await mkdir('/run/netns', { recursive: true });
    await mkdir(join(dir, HAPROXY_FILES.chroot), { recursive: true });
    const health = await send('show servers state');
    await writeFile(join(dir, HAPROXY_FILES.health), health || EMPTY_HEALTH_STATE);
    await writeFile(join(dir, NEXT_CONFIG_FILE), config);
    const name = `haproxy-${vni}-${randomUUID()}`;
    const script = `cd "$0" && exec haproxy "$@" 9</proc/${process.pid}/ns/net`;
    const takeOver = [...(health ? ['-x', HAPROXY_FILES.socket] : []), '-sf', ...oldPids.map(String)];
    await host.start(name, {
      namespace,
      command: ['sh', '-c', script, dir, '-db', '-f', NEXT_CONFIG_FILE, ...takeOver],
      isReady: async () => (await send('show info'))?.includes(`\nPid: ${await host.find(name)}\n`) ?? false,
    });
    await rename(join(dir, NEXT_CONFIG_FILE), join(dir, CONFIG_FILE));
  };

  return {
    /** Returns the configuration of the running process, or null if there is none. */
    readConfig,
    /**
     * Starts or reloads HAProxy, unless it has this configuration. Null closes all listeners. Established connections
     * stay open. If HAProxy rejects the configuration, the call throws and the old process continues.
     */
    configure: async (config: string | null): Promise<void> => {
      const pids = await collectProcesses();
      if (config === null) {
        for (const pid of pids) process.kill(pid, 'SIGUSR1');
        await rm(dir, { recursive: true, force: true });
      } else if (config !== (await readConfig())) await start(config, pids);
    },
    /** Returns true if a process from before a reload may still have connections. */
    hasOldProcesses: (): boolean => listProcesses().length > 1,
    /** Returns the health of the servers, by "BACKEND/SERVER". */
    readHealth: async (): Promise<Map<string, ServerHealth>> => parseStatistics((await send('show stat')) ?? ''),
  };
};

/** The CSV columns that are read here come before the first column that can contain a comma. */
const parseStatistics = (csv: string): Map<string, ServerHealth> => {
  const [header = [], ...rows] = csv.split('\n').map((line) => line.split(','));
  const toHealth = (row: readonly string[]): ServerHealth => {
    const get = (column: string): string => row[header.indexOf(column)] ?? '';
    // An asterisk marks a check that is in progress.
    const result = get('check_status').replace('* ', '');
    if (get('status').startsWith('UP')) return { health: result === 'INI' ? 'unknown' : 'up', detail: '' };
    const reason = CHECK_FAILURES[result] ?? '';
    return { health: 'down', detail: result === 'L7STS' ? `${reason} ${get('check_code')}` : reason };
  };
  return new Map(rows.map((row) => [`${row[0]}/${row[1]}`, toHealth(row)]));
};
