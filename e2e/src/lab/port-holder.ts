// Finds out which processes occupy the ports that the lab needs, for the lab's error message.

import { isPortFree, listListeners, type ReplicaAddress } from '../harness/addresses';
import { childEnv } from '../harness/paths';
import { runCommand } from '../harness/run-command';

export type PortInUse = { readonly address: string; readonly label: string; readonly holder: string };

/** Returns the replicas' ports that are in use, each with the owning process if `ss` or `lsof` reveals it. */
export const findPortsInUse = async (addresses: readonly ReplicaAddress[]): Promise<readonly PortInUse[]> => {
  const checked = await Promise.all(
    addresses.flatMap(listListeners).map(async ({ host, port, label }) => {
      if (await isPortFree(host, port)) return [];
      return [{ address: `${host}:${port}`, label, holder: await describePortOwner(host, port) }];
    }),
  );
  return checked.flat();
};

const describePortOwner = async (host: string, port: number): Promise<string> => {
  const fromSs = await readStdout(['ss', '-H', '-l', '-t', '-n', '-p', `sport = :${port}`]);
  for (const line of fromSs.split('\n')) {
    const local = line.trim().split(/\s+/)[3] ?? '';
    const process = /\(\("([^"]+)",pid=(\d+)/.exec(line);
    if (process && (local === `${host}:${port}` || /^(0\.0\.0\.0|\*|\[::\])/.test(local)))
      return `${process[1]}, pid ${process[2]}`;
  }
  const pid = (await readStdout(['lsof', '-t', '-s', 'TCP:LISTEN', '-i', `TCP@${host}:${port}`])).trim().split('\n')[0];
  return pid ? `pid ${pid}` : 'unknown process, possibly owned by another user';
};

const readStdout = async (command: readonly string[]): Promise<string> =>
  (await runCommand(command, { env: childEnv(), timeoutMs: 3_000 }).catch(() => null))?.stdout ?? '';
