/** A Ceph of three hosts for the storage benchmarks. The host service sets it up, and its daemons are child processes. */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { rm } from 'node:fs/promises';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { HOST_CALLS, type HostCallInput, type HostCallName, type HostCallOutput } from '@quorate/core/api/host-service';
import { CEPH_POOL } from '@quorate/core/storage/ceph';
import { createRadosClient } from '@quorate/host/rados/client';
import { type Command, parseOutput, runCommands } from '@quorate/host/service/ceph/commands';
import { getConfigPath } from '@quorate/host/service/ceph/local';
import { type ProcessCephHost, startProcessCephHost } from '@quorate/host/service/ceph/process-host';
import { callHostService } from '@quorate/host/service/socket';
import type * as z from 'zod';
import { listChildPids, readCommandLine } from '../harness/process-tree';
import { StopWaitingError, waitFor } from '../harness/wait-for';

export const CEPH_WAIT = { timeoutMs: 300_000, everyMs: 3_000 };
export const DAEMON_KINDS = ['mon', 'mgr', 'osd'] as const;
const NAMES = ['a', 'b', 'c'];
/** Each client picks a monitor at random, and waits longer if that monitor goes silent. */
const CLIENT_COUNT = 6;

/** Each client writes 4 KiB twice per second, and prints its number and the duration of each write in milliseconds. */
const WRITER_SCRIPT = `
import itertools, os, sys, threading, time, rados
def write(client):
    try:
        cluster = rados.Rados(conffile=sys.argv[1])
        cluster.connect()
        pool = cluster.open_ioctx('${CEPH_POOL}')
        for count in itertools.count():
            start = time.monotonic()
            pool.write_full(f'bench-{client}-{count % 64}', os.urandom(4096))
            os.write(1, f'{client} {(time.monotonic() - start) * 1000}\\n'.encode())
            time.sleep(0.5)
    except Exception as error:
        print(error, file=sys.stderr, flush=True)
        os._exit(1)
for client in range(${CLIENT_COUNT}): threading.Thread(target=write, args=[client]).start()
`;

/** Starts a program that the kernel kills when this process exits. Like each daemon, it gets its own session. */
export const spawnBound = (...command: readonly string[]) =>
  spawn('setpriv', ['--pdeathsig', 'KILL', ...command], { detached: true, stdio: ['ignore', 'pipe', 'inherit'] });

/** Runs `measure` while clients write. `durationsMs` grows with each acknowledged write. */
const withWriters = async <T>(
  configPath: string,
  measure: (writers: {
    readonly durationsMs: readonly number[];
    readonly waitForWrites: () => Promise<void>;
  }) => Promise<T>,
): Promise<T> => {
  const child = spawnBound('/usr/bin/python3', '-I', '-c', WRITER_SCRIPT, configPath);
  const durationsMs: number[] = [];
  const counts = Array.from({ length: CLIENT_COUNT }, () => 0);
  createInterface(child.stdout).on('line', (line) => {
    const [client = 0, durationMs = Number.NaN] = line.split(' ').map(Number);
    counts[client] = (counts[client] ?? 0) + 1;
    durationsMs.push(durationMs);
  });
  // One write can succeed just before a fault, and recovery can delay the write that follows the stalled one.
  const waitForWrites = async (): Promise<void> => {
    const targets = counts.map((count) => count + 5);
    const haveWritten = () => {
      if (child.exitCode !== null || child.signalCode !== null) throw new StopWaitingError('a Ceph client has failed');
      return targets.every((target, client) => (counts[client] ?? 0) >= target);
    };
    await waitFor(haveWritten, { ...CEPH_WAIT, everyMs: 200, description: 'all clients to write' });
  };
  try {
    await waitForWrites();
    return await measure({ durationsMs, waitForWrites });
  } finally {
    child.kill('SIGKILL');
  }
};

const describeHost = (service: ProcessCephHost, place: { name: string; address: string; dir: string }) => {
  const getPid = (kind: (typeof DAEMON_KINDS)[number]): number => {
    const pid = listChildPids(process.pid).find((child) => {
      const command = readCommandLine(child);
      return command.startsWith(`ceph-${kind} `) && command.includes(`${place.dir}/`);
    });
    if (pid === undefined) throw new Error(`ceph-${kind} is not running on host ${place.name}`);
    return pid;
  };
  return {
    ...service,
    ...place,
    getPid,
    /** Stops the host's daemons without closing their connections. `powerOff` still kills them. */
    freeze: (): void => {
      for (const pid of DAEMON_KINDS.map(getPid)) process.kill(pid, 'SIGSTOP');
    },
    call: async <Name extends HostCallName>(name: Name, input: HostCallInput<Name>) => {
      const output = await callHostService(service.serviceDir, { name, input }, new AbortController().signal);
      return HOST_CALLS[name].output.parse(output) as HostCallOutput<Name>;
    },
  };
};
type Host = ReturnType<typeof describeHost>;

const setUp = async (hosts: readonly Host[], signal: AbortSignal) => {
  const first = hosts[0] as Host;
  const fsid = randomUUID();
  const peers = hosts.map(({ address }) => address);
  await first.call('createCeph', { fsid, name: first.name, address: first.address, peers });
  const { adminKey } = await first.call('readCephAdminKey', { fsid });
  for (const { name, address, call } of hosts) {
    await call('joinCeph', { fsid, name, address, peers, monitors: [first.address], adminKey });
    await call('addCephMonitor', { fsid });
    const [disk] = (await call('listDisks', {})).disks;
    await call('createOsd', { fsid, disk: { id: disk?.id ?? '', fingerprint: disk?.fingerprint ?? '' } });
  }
  for (const { call } of hosts) await call('configureCeph', { fsid, peers, monitors: peers });
  await first.call('changeCeph', { fsid, change: { kind: 'createPool' } });

  const conf = getConfigPath({ dir: path.join(first.dir, 'ceph') });
  const admin = { client: createRadosClient(conf, signal) };
  const isHealthy = async (): Promise<boolean> => {
    const { monitors, osds, data } = await first.call('readCeph', { fsid });
    const isClean = data !== null && data.clean > 0 && data.clean === data.placementGroups;
    return isClean && monitors.every(({ isInQuorum }) => isInQuorum) && osds.every(({ isUp }) => isUp);
  };
  return {
    hosts,
    run: (commands: readonly Command[]) => runCommands(admin, ...commands),
    query: async <T>(command: Command, schema: z.ZodType<T>) =>
      parseOutput(schema, (await runCommands(admin, command))[0]),
    waitUntilHealthy: () => waitFor(isHealthy, { ...CEPH_WAIT, description: 'Ceph to have three copies' }),
    withWriters: <T>(measure: Parameters<typeof withWriters<T>>[1]) => withWriters(conf, measure),
  };
};
export type CephCluster = Awaited<ReturnType<typeof setUp>>;

/** Runs `measure` on a new, healthy cluster in `root`. That directory is deleted afterward, unless `measure` throws. */
export const withCephCluster = async <T>(root: string, measure: (cluster: CephCluster) => Promise<T>): Promise<T> => {
  const remove = () => rm(root, { recursive: true, force: true });
  const hosts: Host[] = [];
  const closing = new AbortController();
  let result: T;
  await remove();
  try {
    for (const [index, name] of NAMES.entries()) {
      const place = { name, address: `127.68.0.${index + 1}`, dir: path.join(root, name) };
      hosts.push(describeHost(await startProcessCephHost({ ...place, diskCount: 1, diskBytes: 2 ** 32 }), place));
    }
    const cluster = await setUp(hosts, closing.signal);
    await cluster.waitUntilHealthy();
    result = await measure(cluster);
  } finally {
    closing.abort();
    await Promise.all(hosts.map((host) => host.close()));
  }
  await remove();
  return result;
};
