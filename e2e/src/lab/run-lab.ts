/**
 * Runs the lab: a cluster of real replicas on this host that lives as long as this process. It starts the replicas and
 * stops them on Ctrl-C. If this process is killed, the kernel sends SIGTERM to the replicas, so they still stop
 * gracefully.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { serveReadOnlyHost } from '@quorate/host/service/read-only';
import { untilAborted } from '@quorate/kit/abort';
import { FIRST_HOST, hasWholeLoopback } from '../harness/addresses';
import { type Cluster, createCluster } from '../harness/cluster';
import { isInstalledPackage, stateDir } from '../harness/paths';
import { describeExit } from '../harness/replica-process';
import { cutPower, hasQemu } from '../harness/vm-processes';
import { type BringUpContext, bringUp, REMEDY } from './bring-up';
import { buildDashboard } from './build-dashboard';
import { getFreezeMonitorEnv, powerOffHost, watchHostKeys } from './host-keys';
import { CEPH_DIR, hasCephCluster, type LabCeph, requireCeph, startLabCeph } from './lab-ceph';
import { LabError } from './lab-error';
import {
  DEFAULT_REPLICAS,
  evenCountWarning,
  formatLabCommand,
  formatRestartCommand,
  LAB_CONFIG,
  type LabOptions,
  MAX_REPLICAS,
} from './lab-options';
import {
  countReplicas,
  hasMemberData,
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
import { createSpareHost, SPARE, type SpareHost } from './spare-host';
import { runStep } from './steps';
import { formatLabSummary } from './summary';

const OTHER_SUBNET = `To run another lab at other addresses, use "${formatLabCommand('--subnet N')}".`;

/** Runs the lab until Ctrl-C is pressed, and resolves to the exit status. */
export const runLab = async (options: LabOptions): Promise<number> => {
  const dir = stateDir(options.subnet === 0 ? 'lab' : `lab-${options.subnet}`);
  const range = { block: options.subnet, first: FIRST_HOST, wholeLoopback: await hasWholeLoopback() };
  const progress = createProgress((text) => process.stdout.write(text), { color: process.stdout.isTTY === true });
  if (!options.fresh) requireSupportedLabData(dir, MAX_REPLICAS);
  const usesCeph = options.ceph || (!options.fresh && hasCephCluster(dir, MAX_REPLICAS));
  if (usesCeph) await requireCeph();
  const holder = lockLab(dir);
  if (holder !== null)
    throw new LabError(
      `another lab is already running (pid ${holder}). Stop it with Ctrl-C in its terminal or with "kill ${holder}". ${OTHER_SUBNET}`,
    );
  let ceph: LabCeph | null = null;
  // The path of a Unix socket must be short, so the directory is not in the lab's.
  const serviceDir = mkdtempSync(path.join(tmpdir(), 'quorate-lab-'));
  const stopHostService = await serveReadOnlyHost(serviceDir);
  try {
    if (options.fresh) await cutPower(dir);
    const state = planState(options, dir);
    if (usesCeph) {
      ceph = await startLabCeph(dir, range, state.desired);
      progress.warn('networks', "VMs get only port forwards, because the lab's overlay networks cannot reach Ceph");
    }
    const hostEnv = { QUORATE_HOST__SERVICE_DIR: serviceDir };
    const cluster = await createCluster({
      dir,
      count: state.desired,
      ...range,
      overlay: !usesCeph && checkOverlaySupport(progress),
      resume: true,
      deathSignal: 'SIGTERM',
      config: LAB_CONFIG,
      getDaemonEnv: (index) => ({
        ...(ceph?.getDaemonEnv(index) ?? hostEnv),
        ...getFreezeMonitorEnv(path.join(dir, `quorate-${index}`)),
      }),
    });
    await waitForFreePorts(cluster, progress).catch(async (error: unknown) => {
      await cluster.networks?.close();
      throw error;
    });
    await prepareNetworks(cluster, progress);
    const spare = createSpareHost(cluster, range, { ...hostEnv, ...getFreezeMonitorEnv(path.join(dir, SPARE)) });
    return await runUntilStopped({ cluster, spare, ceph, subnet: options.subnet, progress });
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
      SPARE,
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
    `the lab needs ports that are already in use:\n${portsInUse.map((port) => `  ${port.address} (${port.label}): ${port.holder}`).join('\n')}\nStop these processes and try again. ${OTHER_SUBNET}`,
  );
};

type LabContext = {
  readonly cluster: Cluster;
  readonly ceph: LabCeph | null;
  readonly spare: SpareHost;
  readonly subnet: number;
  readonly progress: Progress;
};

const runUntilStopped = async (lab: LabContext): Promise<number> => {
  const { cluster, progress } = lab;
  const stopping = new AbortController();
  const { signal } = stopping;
  onStopSignals(lab, stopping);
  const { length } = cluster.replicas;
  const warning = evenCountWarning(length);
  progress.print(
    `Quorate lab: ${length} ${length === 1 ? 'replica' : 'replicas'} in ${path.relative(process.cwd(), cluster.dir)}${warning ? `\n${warning}` : ''}\n`,
  );
  const hasFailed = await Promise.race([start(lab, signal), untilAborted(signal)]).then(
    () => false,
    (error: unknown) => {
      if (!signal.aborted) progress.print(describeFailure(error, cluster));
      return !signal.aborted;
    },
  );
  if (!hasFailed) await untilAborted(signal);
  stopping.abort();
  await stopInOrder(lab);
  return hasFailed ? 1 : 0;
};

/** Resolves when the lab is ready for its user. */
const start = async (lab: LabContext, signal: AbortSignal): Promise<void> => {
  const { cluster, spare, subnet, progress } = lab;
  const context = { cluster, progress, signal };
  // A spare that has joined can be needed for the quorum.
  const hasSpare = hasMemberData(spare.replica.dir);
  if (hasSpare) await spare.start().then(() => progress.step(SPARE, 'starting with existing data'));
  const clusterReady = startClusterAndVms(context);
  const dashboardBuilt = isInstalledPackage() ? Promise.resolve() : buildDashboard(progress, signal);
  const isClusterReadyFirst = await Promise.race([dashboardBuilt.then(() => false), clusterReady.then(() => true)]);
  if (isClusterReadyFirst) progress.step('dashboard', 'still building; the first build takes about a minute');
  await Promise.all([clusterReady, dashboardBuilt]);
  const first = cluster.replica(0);
  const step = { subject: first.name, action: 'read the status', remedy: REMEDY };
  const status = await runStep(context, step, () => cluster.status(first));
  const seconds = progress.elapsedSeconds();
  progress.print(formatLabSummary(cluster, { status, seconds, subnet, hasSpare, hasCeph: lab.ceph !== null }));
  watchHostKeys({ replicas: cluster.replicas, spare, input: process.stdin }, progress, signal);
};

/**
 * Resolves when all replicas are ready. The VM pool and image are set up in the background, because the lab is usable
 * without them.
 */
const startClusterAndVms = async (context: Required<BringUpContext>): Promise<void> => {
  const { cluster, progress, signal } = context;
  const linux = hasQemu() ? buildLinux(signal) : null;
  if (linux !== null) await enableLabNodes(cluster, progress);
  await bringUp(context);
  if (linux === null)
    return progress.warn(
      'VMs',
      'to run VMs, install QEMU (apt install --no-install-recommends qemu-system-x86 qemu-utils) and restart the lab',
    );
  void provisionVmResources(context, linux).then(
    (summary) => progress.step('VMs', summary),
    (error: unknown) => signal.aborted || progress.print(error instanceof Error ? error.message : String(error)),
  );
};

const describeFailure = (failure: unknown, cluster: Cluster): string => {
  const logs = cluster.replicas.map((replica) => `  ${path.relative(process.cwd(), replica.logFile)}`).join('\n');
  return `\nThe lab failed to start. ${failure instanceof Error ? failure.message : String(failure)}\nLog files:\n${logs}`;
};

/** Installs the signal handlers. The first signal aborts `stopping`. The second kills everything and exits. */
const onStopSignals = (lab: LabContext, stopping: AbortController): void => {
  const onSignal = (): void => {
    if (stopping.signal.aborted) {
      lab.progress.print('stopping immediately');
      void stopImmediately(lab).then(() => process.exit(1));
    }
    stopping.abort();
  };
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, onSignal);
};

const stopImmediately = async ({ cluster, spare, ceph }: LabContext): Promise<void> => {
  await Promise.all([...cluster.replicas, spare.replica].map(powerOffHost));
  await cluster.close({ keepFiles: true });
  await ceph?.close();
  unlockLab(cluster.dir);
};

/** Stops the replicas one at a time, newest first, and then the VMs. The last replica needs no leadership transfer. */
const stopInOrder = async ({ cluster, spare, subnet, progress }: LabContext): Promise<void> => {
  const running = [...cluster.replicas, spare.replica].filter((replica) => replica.isRunning()).reverse();
  progress.print(
    `\nStopping ${running.length} ${running.length === 1 ? 'replica' : 'replicas'} (press Ctrl-C again to stop immediately)`,
  );
  for (const replica of running) progress.step(replica.name, `stopped (${describeExit(await replica.stop())})`);
  await powerOffVms(cluster, progress);
  await cluster.close({ keepFiles: true });
  progress.print(`The lab has stopped. Its data is kept for the next "${formatRestartCommand(subnet)}".`);
};
