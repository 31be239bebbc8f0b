/** Lets the user switch the lab's hosts off and on from its terminal, reports hosts that exit, and restarts frozen ones. */
import { existsSync } from 'node:fs';
import path from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { getRestartNotesDir } from '@quorate/host/restart-notes';
import type { Replica } from '../harness/replica';
import { describeExit } from '../harness/replica-process';
import { cutPower } from '../harness/vm-processes';
import type { Progress } from './progress';
import type { SpareHost } from './spare-host';

type Host = SpareHost;

export const SPARE_KEY = 's';

/** The freeze monitor writes its note while it kills the daemon. */
const NOTE_DELAY_MS = 1_000;

const getNotePath = (dataDir: string): string => path.join(getRestartNotesDir(dataDir), 'quorated');

/** Returns the variable with which a daemon starts its freeze monitor. */
export const getFreezeMonitorEnv = (hostDir: string) => ({
  FREEZE_MONITOR_NOTE: getNotePath(path.join(hostDir, 'data')),
});

/** Kills a host's daemon, etcd, agent and VMs at once, as a power failure would. */
export const powerOffHost = async (replica: Replica): Promise<void> => {
  await replica.killAll();
  await cutPower(replica.dir);
};

const toHost = (replica: Replica): Host => ({
  replica,
  start: async () => replica.start(),
  describe: async () => 'ready',
});

/**
 * Reads lines from `input` until `signal` aborts. A host's key cuts its power, or starts it if it is off. Without
 * a terminal, SIGUSR2 restarts all hosts that have exited.
 */
export const watchHostKeys = (
  {
    replicas,
    spare,
    input,
  }: { readonly replicas: readonly Replica[]; readonly spare: SpareHost; readonly input: Readable },
  progress: Progress,
  signal: AbortSignal,
): void => {
  const hosts = new Map(replicas.map((replica, index) => [String(index), toHost(replica)]));
  hosts.set(SPARE_KEY, spare);
  const reportExit = async (key: string, host: Host): Promise<void> => {
    const { replica } = host;
    const exit = await replica.exited();
    if (exit.signal === 'SIGKILL') await sleep(NOTE_DELAY_MS);
    if (exit.signal === 'SIGKILL' && existsSync(getNotePath(replica.dataDir))) {
      progress.warn(replica.name, 'was frozen');
      return enqueue(() => start(key, host));
    }
    const remedy = `to start it, type ${key} and press Enter, or run: kill -USR2 ${process.pid}`;
    if (!signal.aborted) progress.warn(replica.name, `is off (${describeExit(exit)}); ${remedy}`);
  };
  const reportReady = async ({ replica, describe }: Host): Promise<void> => {
    await replica.waitReady({ timeoutMs: Number.POSITIVE_INFINITY });
    progress.step(replica.name, await describe());
  };
  const start = async (key: string, host: Host): Promise<void> => {
    if (signal.aborted || host.replica.isRunning()) return;
    progress.step(host.replica.name, 'starting');
    await host.start();
    void reportExit(key, host);
    // This fails only if the host exits, which is reported already.
    reportReady(host).catch(() => {});
  };
  const toggle = async (key: string): Promise<void> => {
    const host = hosts.get(key);
    if (host === undefined)
      return progress.print(`To switch a host off or on, type one of ${[...hosts.keys()].join(', ')} and press Enter.`);
    await (host.replica.isRunning() ? powerOffHost(host.replica) : start(key, host));
  };
  // One action runs at a time, so that a host does not start while its VMs are being killed.
  let last = Promise.resolve();
  const enqueue = (action: () => Promise<void>): void => {
    last = last.then(action).catch((error: Error) => progress.warn('', error.message));
  };
  for (const [key, host] of hosts) if (host.replica.isRunning()) void reportExit(key, host);
  process.on('SIGUSR2', () => {
    for (const [key, host] of hosts) if (host.replica.exit() !== null) enqueue(() => start(key, host));
  });
  createInterface({ input, signal }).on('line', (line) => {
    if (line.trim() !== '') enqueue(() => toggle(line.trim().toLowerCase()));
  });
};
