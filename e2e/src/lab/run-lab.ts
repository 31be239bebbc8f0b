/**
 * Runs the lab: a cluster of real replicas on this host that lives as long as this process. It starts the replicas and
 * stops them on Ctrl-C. If this process is killed, the kernel sends SIGTERM to the replicas, so they still stop
 * gracefully.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { serveReadOnlyHost } from '@quorate/host/service/read-only';
import { hasWholeLoopback } from '../harness/addresses';
import { type Cluster, createCluster } from '../harness/cluster';
import { repoRoot } from '../harness/paths';
import { describeExit } from '../harness/replica-process';
import { cutPower, hasQemu } from '../harness/vm-processes';
import { bringUp } from './bring-up';
import { buildDashboard } from './build-dashboard';
import { CEPH_DIR, hasCephCluster, type LabCeph, requireCeph, startLabCeph } from './lab-ceph';
import { LabError } from './lab-error';
import { DEFAULT_REPLICAS, evenCountWarning, type LabOptions, MAX_REPLICAS } from './lab-options';
import {
  countReplicas,
  type LabState,
  lockLab,
  readLabState,
  requireSupportedLabData,
  unlockLab,
  writeLabState,
} from './lab-state';
import {
  buildLinux,
  checkOverlaySupport,
  enableLabNodes,
  powerOffVms,
  prepareNetworks,
  provisionVmResources,
  SHARED_POOL,
} from './lab-vms';
import { findPortsInUse } from './port-holder';
import { createProgress, type Progress } from './progress';
import { formatLabSummary } from './summary';

/** Runs the lab until Ctrl-C is pressed, and resolves to the exit status. */
export const runLab = async (options: LabOptions): Promise<number> => {
  const dir = path.join(repoRoot(), '.quorate/lab');
  const progress = createProgress((text) => process.stdout.write(text), { color: process.stdout.isTTY === true });
  if (!options.fresh) requireSupportedLabData(dir, MAX_REPLICAS);
  const usesCeph = options.ceph || (!options.fresh && hasCephCluster(dir, MAX_REPLICAS));
  if (usesCeph) await requireCeph();
  const holder = lockLab(dir);
  if (holder !== null)
    throw new LabError(
      `another lab is already running (pid ${holder}). Stop it with Ctrl-C in its terminal or with "kill ${holder}".`,
    );
  let ceph: LabCeph | null = null;
  // The path of a Unix socket must be short, so the directory is not in the lab's.
  const serviceDir = mkdtempSync(path.join(tmpdir(), 'quorate-lab-'));
  const stopHostService = await serveReadOnlyHost(serviceDir);
  try {
    if (options.fresh) await cutPower(dir);
    const state = planState(options, dir);
    if (usesCeph) {
      ceph = await startLabCeph(dir, state.desired);
      progress.warn('networks', "VMs get only port forwards, because the lab's overlay networks cannot reach Ceph");
    }
    const cluster = await createCluster({
      dir,
      count: state.desired,
      block: 0,
      wholeLoopback: await hasWholeLoopback(),
      overlay: !usesCeph && checkOverlaySupport(progress),
      resume: true,
      deathSignal: 'SIGTERM',
      config: { hasAutomaticBackups: true },
      getDaemonEnv: ceph?.getDaemonEnv ?? (() => ({ QUORATE_HOST__SERVICE_DIR: serviceDir })),
    });
    await waitForFreePorts(cluster, progress).catch(async (error: unknown) => {
      await cluster.networks?.close();
      throw error;
    });
    await prepareNetworks(cluster, progress);
    return await runUntilStopped({ cluster, ceph, state, dir, progress });
  } finally {
    await ceph?.close();
    await stopHostService();
    rmSync(serviceDir, { recursive: true, force: true });
    unlockLab(dir);
  }
};

/** Determines and saves the number of replicas from the options and the last run. Rejects shrinking the lab. */
const planState = (options: LabOptions, dir: string): LabState => {
  if (options.fresh)
    for (const name of [
      'lab.json',
      'networks',
      CEPH_DIR,
      SHARED_POOL,
      ...Array.from({ length: MAX_REPLICAS }, (_, index) => `quorate-${index}`),
    ])
      rmSync(path.join(dir, name), { recursive: true, force: true });
  const existing = countReplicas(dir, MAX_REPLICAS);
  const requested = options.replicas ?? readLabState(dir)?.desired ?? DEFAULT_REPLICAS;
  if (requested < existing) {
    throw new LabError(
      `cannot shrink the lab from ${existing} replicas to ${requested}. Use --replicas ${existing}, or create a new cluster with --fresh --replicas ${requested}.`,
    );
  }
  const state: LabState = { v: 1, desired: requested };
  writeLabState(dir, state);
  return state;
};

/** How long to wait for ports. The replicas of a lab that was just killed may still be shutting down. */
const PORT_WAIT_TIMEOUT_MS = 10_000;

const waitForFreePorts = async (cluster: Cluster, progress: Progress): Promise<void> => {
  const addresses = cluster.replicas.map((replica) => replica.address);
  let portsInUse = await findPortsInUse(addresses);
  if (portsInUse.length > 0) progress.print("The lab's ports are in use. Waiting for them to become free.");
  for (
    const deadline = performance.now() + PORT_WAIT_TIMEOUT_MS;
    portsInUse.length > 0 && performance.now() < deadline;
    portsInUse = await findPortsInUse(addresses)
  )
    await sleep(500);
  if (portsInUse.length === 0) return;
  throw new LabError(
    `the lab needs ports that are already in use:\n${portsInUse.map((port) => `  ${port.address} (${port.label}): ${port.holder}`).join('\n')}\nStop these processes and try again.`,
  );
};

type LabContext = {
  readonly cluster: Cluster;
  readonly ceph: LabCeph | null;
  readonly state: LabState;
  readonly dir: string;
  readonly progress: Progress;
};

const runUntilStopped = async ({ cluster, ceph, state, dir, progress }: LabContext): Promise<number> => {
  const stopping = onStopSignals(progress, { cluster, ceph });
  const warning = evenCountWarning(state.desired);
  progress.print(
    `Quorate lab: ${state.desired} ${state.desired === 1 ? 'replica' : 'replicas'} in ${path.relative(process.cwd(), dir) || dir}${warning ? `\n${warning}` : ''}\n`,
  );
  const building = new AbortController();
  const clusterReady = startClusterAndVms({ cluster, progress }, building.signal);
  const dashboardBuilt = buildDashboard(progress, building.signal);
  const isClusterReadyFirst = Promise.race([dashboardBuilt.then(() => false), clusterReady.then(() => true)]);
  const noticePrinted = isClusterReadyFirst.then(
    (isFirst) => isFirst && progress.step('dashboard', 'still building; the first build takes about a minute'),
  );
  const up = Promise.all([clusterReady, dashboardBuilt, noticePrinted]).then(async () => {
    const status = await cluster.status(cluster.replica(0));
    progress.print(formatLabSummary(cluster, { status, seconds: progress.elapsedSeconds(), hasCeph: ceph !== null }));
  });
  const failure = await Promise.race([up, stopping.requested]).then(
    () => null,
    (error: unknown) => error,
  );
  if (failure === null && !stopping.isRequested()) {
    const keyboard = startRestartPrompt(cluster, progress, stopping.isRequested);
    await stopping.requested;
    keyboard.close();
  } else {
    up.catch(() => {});
    if (!stopping.isRequested()) progress.print(describeFailure(failure, cluster));
  }
  building.abort();
  await stopInOrder(cluster, progress);
  return failure === null ? 0 : 1;
};

/**
 * Resolves when all replicas are voters. The VM pool and image are set up in the background, because the lab is usable
 * without them.
 */
const startClusterAndVms = async (
  { cluster, progress }: Pick<LabContext, 'cluster' | 'progress'>,
  signal: AbortSignal,
): Promise<void> => {
  const linux = hasQemu() ? buildLinux(signal) : null;
  if (linux !== null) await enableLabNodes(cluster, progress);
  await bringUp({ cluster, progress });
  if (linux === null)
    return progress.warn(
      'VMs',
      'to run VMs, install QEMU (apt install --no-install-recommends qemu-system-x86 qemu-utils) and restart the lab',
    );
  void provisionVmResources(cluster, linux, signal).then(
    (summary) => progress.step('VMs', summary),
    (error: unknown) => signal.aborted || progress.warn('VMs', error instanceof Error ? error.message : String(error)),
  );
};

const describeFailure = (failure: unknown, cluster: Cluster): string => {
  const logs = cluster.replicas.map((replica) => `  ${path.relative(process.cwd(), replica.logFile)}`).join('\n');
  return `\nThe lab failed to start: ${failure instanceof Error ? failure.message : String(failure)}\nLog files:\n${logs}`;
};

/** Installs the signal handlers. The first signal resolves `requested`. The second kills everything and exits. */
const onStopSignals = (
  progress: Progress,
  lab: Pick<LabContext, 'cluster' | 'ceph'>,
): { readonly requested: Promise<void>; readonly isRequested: () => boolean } => {
  let isRequested = false;
  const requested = new Promise<void>((resolve) => {
    const onSignal = () => {
      if (isRequested) {
        progress.print('stopping immediately');
        void stopImmediately(lab).then(() => process.exit(1));
        return;
      }
      isRequested = true;
      resolve();
    };
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, onSignal);
  });
  return { requested, isRequested: () => isRequested };
};

const stopImmediately = async ({ cluster, ceph }: Pick<LabContext, 'cluster' | 'ceph'>): Promise<void> => {
  await Promise.all(cluster.replicas.map((replica) => replica.killAll()));
  await cluster.close({ keepFiles: true });
  await ceph?.close();
  unlockLab(cluster.dir);
};

/** Stops the replicas one at a time, newest first, and then the VMs. The last replica needs no leadership transfer. */
const stopInOrder = async (cluster: Cluster, progress: Progress): Promise<void> => {
  const running = cluster.replicas.filter((replica) => replica.isRunning()).reverse();
  progress.print(
    `\nStopping ${running.length} ${running.length === 1 ? 'replica' : 'replicas'} (press Ctrl-C again to stop immediately)`,
  );
  for (const replica of running) progress.step(replica.name, `stopped (${describeExit(await replica.stop())})`);
  await powerOffVms(cluster, progress);
  await cluster.close({ keepFiles: true });
  progress.print('The lab has stopped. Its data is kept for the next "npm start".');
};

/**
 * Reports replicas that exit and lets the user restart them. Typing a replica's number restarts that replica. Without a
 * terminal, SIGUSR2 restarts all exited replicas.
 */
const startRestartPrompt = (
  cluster: Cluster,
  progress: Progress,
  isStopping: () => boolean,
): { readonly close: () => void } => {
  const watch = (index: number) => {
    const replica = cluster.replica(index);
    void replica.exited().then((exit) => {
      if (!isStopping())
        progress.warn(
          replica.name,
          `exited (${describeExit(exit)}); to restart it, type ${index} and press Enter, or run: kill -USR2 ${process.pid}`,
        );
    });
  };
  for (const index of cluster.replicas.keys()) watch(index);
  const restart = (index: number): void => {
    const replica = cluster.replicas[index];
    if (!replica || replica.isRunning() || isStopping()) return;
    progress.step(replica.name, 'restarting');
    replica.start();
    watch(index);
    replica.waitReady().then(
      () => progress.step(replica.name, 'ready, voter'),
      () => {},
    );
  };
  process.on('SIGUSR2', () => [...cluster.replicas.keys()].map(restart));
  const lines = createInterface({ input: process.stdin }).on(
    'line',
    (line) => /^\d$/.test(line.trim()) && restart(Number(line)),
  );
  return { close: () => lines.close() };
};
