/**
 * The watch mode for development. It runs three programs:
 *
 * - one replica, whose data in .quorate/dev is kept across restarts;
 * - `turbo watch`, which rebuilds the daemon when its sources or those of its workspace dependencies change;
 * - `next dev`, which serves the dashboard with hot reloading and forwards API requests to the replica.
 */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { hasWholeLoopback } from '../harness/addresses';
import { ADMINISTRATOR, createAdministrator, readPassword } from '../harness/administrator';
import { type Cluster, createCluster } from '../harness/cluster';
import { executable, repoRoot } from '../harness/paths';
import { sendSignal } from '../harness/processes';
import type { Replica } from '../harness/replica';
import { hasQemu } from '../harness/vm-processes';
import { labCommandDir, writeLabCommands } from './lab-command';
import { checkOverlaySupport, enableLabNodes, powerOffVms, prepareNetworks } from './lab-vms';
import { findPortsInUse } from './port-holder';
import { createProgress, type Progress } from './progress';

/** The last octet of the replica's address. It is above those of the lab, so both can run concurrently on Linux. */
const HOST = 21;
const POLL_MS = 300;

/**
 * Runs the watch mode until a signal stops it.
 *
 * @param options - `port` is the TCP port of the dashboard on localhost.
 * @throws Error if a port is in use, the replica fails its first start, or one of the two tools exits.
 */
export const runWatchMode = async ({ port }: { readonly port: string }): Promise<void> => {
  const progress = createProgress((text) => process.stdout.write(text), { color: process.stdout.isTTY === true });
  const cluster = await createDevCluster(progress);
  const replica = cluster.replica(0);
  const stop = new AbortController();
  const { signal } = stop;
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(name, () => stop.abort());

  const tasks = [
    runReplica(cluster, { progress, signal, dashboardUrl: `http://localhost:${port}` }),
    runTool(['turbo', 'watch', '@quorate/daemon#build', '--output-logs=errors-only'], { signal }),
    runTool(['next', 'dev', 'apps/web', '--hostname=localhost', `--port=${port}`], {
      signal,
      env: { DEV_API_URL: replica.publicUrl },
    }),
  ];
  try {
    await Promise.race(tasks);
  } finally {
    stop.abort();
    progress.print('\nStopping');
    await replica.stop();
    await Promise.allSettled(tasks);
    await powerOffVms(cluster, progress);
    await cluster.close({ keepFiles: true });
    progress.print('Stopped. The data is kept in .quorate/dev. Delete that directory to start with a new cluster.');
  }
};

const createDevCluster = async (progress: Progress): Promise<Cluster> => {
  const cluster = await createCluster({
    dir: path.join(repoRoot(), '.quorate/dev'),
    count: 1,
    block: 0,
    first: HOST,
    wholeLoopback: await hasWholeLoopback(),
    overlay: checkOverlaySupport(progress),
    resume: true,
    deathSignal: 'SIGTERM',
    // The replica must trust the X-Forwarded-Host header from `next dev`, or it rejects changes as cross-site requests.
    config: { hasAutomaticBackups: true, behindProxy: true },
  });
  const [taken] = await findPortsInUse([cluster.replica(0).address]);
  if (taken) {
    await cluster.networks?.close();
    throw new Error(`${taken.address} is in use (${taken.holder}). Stop that process and try again.`);
  }
  await prepareNetworks(cluster, progress);
  cluster.replica(0).ensureConfig();
  if (hasQemu()) await enableLabNodes(cluster, progress);
  return cluster;
};

type ReplicaOptions = { readonly progress: Progress; readonly signal: AbortSignal; readonly dashboardUrl: string };

/** Starts the replica, and restarts it after each build that changes the daemon. Resolves when `signal` aborts. */
const runReplica = async (cluster: Cluster, { progress, signal, dashboardUrl }: ReplicaOptions): Promise<void> => {
  const replica = cluster.replica(0);
  const run = async (): Promise<void> => {
    const files = ['quorated.mjs', 'quorated.json'].map((name) =>
      path.join(path.dirname(executable('quorated')), name),
    );
    let build = await hashFiles(files);
    replica.start();
    await replica.waitReady();
    await createAdministrator(replica);
    writeLabCommands(cluster);
    progress.print(`
Dashboard   ${dashboardUrl} (user ${ADMINISTRATOR}, password ${readPassword(replica)})
CLI         ${path.relative(repoRoot(), labCommandDir(cluster))}/quorate
Daemon log  ${path.relative(repoRoot(), replica.logFile)}
`);
    for (;;) {
      build = await waitForNextBuild(files, { current: build, signal });
      progress.step('daemon', 'rebuilt, restarting');
      await replica.stop();
      signal.throwIfAborted();
      await startAndReport(replica, progress);
    }
  };
  await Promise.race([run(), once(signal, 'abort')]);
};

/** A build that fails to start does not end the watch mode, because the next edit may fix it. */
const startAndReport = async (replica: Replica, progress: Progress): Promise<void> => {
  replica.start();
  await replica.waitReady().then(
    () => progress.step('daemon', 'ready'),
    (error: Error) => progress.warn('daemon', error.message),
  );
};

/** Resolves with the digest of `files` once it differs from `current` and the build has stopped writing them. */
const waitForNextBuild = async (
  files: readonly string[],
  { current, signal }: { current: string; signal: AbortSignal },
): Promise<string> => {
  let previous = current;
  for (;;) {
    await sleep(POLL_MS, undefined, { signal });
    const digest = await hashFiles(files).catch(() => current);
    if (digest !== current && digest === previous) return digest;
    previous = digest;
  }
};

const hashFiles = async (files: readonly string[]): Promise<string> => {
  const hash = createHash('sha256');
  for (const file of files) hash.update(await readFile(file));
  return hash.digest('hex');
};

/** Runs a program from node_modules/.bin in its own process group, and stops the whole group when `signal` aborts. */
const runTool = async (
  [name = '', ...args]: readonly string[],
  { signal, env }: { signal: AbortSignal; env?: Record<string, string> },
): Promise<void> => {
  const child = spawn(process.execPath, [path.join(repoRoot(), 'node_modules/.bin', name), ...args], {
    cwd: repoRoot(),
    env: { ...process.env, ...env },
    stdio: ['ignore', 'inherit', 'inherit'],
    detached: true,
  });
  signal.addEventListener('abort', () => child.pid !== undefined && sendSignal(-child.pid, 'SIGTERM'));
  const [status] = await once(child, 'exit');
  if (!signal.aborted) throw new Error(`${name} exited unexpectedly with status ${status}. Its output is shown above.`);
};
