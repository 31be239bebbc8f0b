/**
 * The lab: a cluster of real replicas on this machine for as long as this process lives. Owns the life of the replicas between bring-up
 * and Ctrl-C; replicas stop politely also when this process is killed (the kernel tells them).
 */
import { rmSync } from 'node:fs';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { hasWholeLoopback } from '../harness/addresses';
import { type Cluster, createCluster } from '../harness/cluster';
import { cutPower, hasQemu } from '../harness/machines';
import { repoRoot } from '../harness/paths';
import { describeExit } from '../harness/replica-process';
import { bringUp } from './bring-up';
import { buildDashboard } from './build-dashboard';
import { buildLinux, furnish, makeNodes, powerOffMachines, SHARED_POOL } from './lab-machines';
import { DEFAULT_REPLICAS, evenAdvice, type LabOptions, MOST_REPLICAS } from './lab-options';
import { LabRefusal } from './lab-refusal';
import { countReplicas, type LabState, lockLab, readLabState, unlockLab, writeLabState } from './lab-state';
import { takenPorts } from './port-holder';
import { createProgress, type Progress } from './progress';
import { labSummary } from './summary';

/** Runs until Ctrl-C. Resolves with the exit status. */
export const runLab = async (options: LabOptions): Promise<number> => {
  const dir = path.join(repoRoot(), '.quorate/lab');
  const progress = createProgress((text) => process.stdout.write(text), { color: process.stdout.isTTY === true });
  const holder = lockLab(dir);
  if (holder !== null)
    throw new LabRefusal(
      `another lab is already running (pid ${holder}). Stop it with Ctrl-C in its terminal or with "kill ${holder}".`,
    );
  try {
    if (options.fresh) await cutPower(dir);
    const state = planState(options, dir);
    const cluster = await createCluster({
      dir,
      count: state.wanted,
      block: 0,
      wholeLoopback: await hasWholeLoopback(),
      resume: true,
      deathSignal: 'SIGTERM',
      config: { isAsShipped: true },
    });
    await refuseTakenPorts(cluster, progress);
    return await live({ cluster, state, dir, progress });
  } finally {
    unlockLab(dir);
  }
};

/** Reads what the last run left and what is wanted now; refuses to shrink. */
const planState = (options: LabOptions, dir: string): LabState => {
  if (options.fresh)
    for (const what of [
      'lab.json',
      SHARED_POOL,
      ...Array.from({ length: MOST_REPLICAS }, (_, index) => `quorate-${index}`),
    ])
      rmSync(path.join(dir, what), { recursive: true, force: true });
  const has = countReplicas(dir, MOST_REPLICAS);
  const wanted = options.replicas ?? readLabState(dir)?.wanted ?? DEFAULT_REPLICAS;
  if (wanted < has) {
    throw new LabRefusal(
      `cannot shrink the lab from ${has} replicas to ${wanted}. Use --replicas ${has}, or create a new cluster with --fresh --replicas ${wanted}.`,
    );
  }
  const state: LabState = { v: 1, wanted };
  writeLabState(dir, state);
  return state;
};

/** Replicas of a lab that was killed still stop politely for a while; others keep their ports. */
const PORTS_PATIENCE_MS = 10_000;

const refuseTakenPorts = async (cluster: Cluster, progress: Progress): Promise<void> => {
  const addresses = cluster.replicas.map((replica) => replica.address);
  let taken = await takenPorts(addresses);
  if (taken.length > 0) progress.say("The lab's ports are in use. Waiting for them to become free.");
  for (
    const deadline = performance.now() + PORTS_PATIENCE_MS;
    taken.length > 0 && performance.now() < deadline;
    taken = await takenPorts(addresses)
  )
    await sleep(500);
  if (taken.length === 0) return;
  throw new LabRefusal(
    `the lab needs ports that are already in use:\n${taken.map((one) => `  ${one.where} (${one.what}): ${one.holder}`).join('\n')}\nStop these processes and try again.`,
  );
};

type Life = { readonly cluster: Cluster; readonly state: LabState; readonly dir: string; readonly progress: Progress };

const live = async ({ cluster, state, dir, progress }: Life): Promise<number> => {
  const stopping = onStopSignals(progress, cluster);
  const advice = evenAdvice(state.wanted);
  progress.say(
    `Quorate lab: ${state.wanted} ${state.wanted === 1 ? 'replica' : 'replicas'} in ${path.relative(process.cwd(), dir) || dir}${advice ? `\n${advice}` : ''}\n`,
  );
  const building = new AbortController();
  const grown = growWithMachines({ cluster, progress }, building.signal);
  const built = buildDashboard(progress, building.signal);
  const isGrownFirst = Promise.race([built.then(() => false), grown.then(() => true)]);
  const told = isGrownFirst.then(
    (is) => is && progress.step('dashboard', 'still building; the first build takes about a minute'),
  );
  const up = Promise.all([grown, built, told]).then(async () => {
    const status = await cluster.status(cluster.replica(0));
    progress.say(labSummary(cluster, { status, seconds: progress.elapsedSeconds() }));
  });
  const failure = await Promise.race([up, stopping.requested]).then(
    () => null,
    (error: unknown) => error,
  );
  if (failure === null && !stopping.isRequested()) {
    const keyboard = startKeyboard(cluster, progress, stopping.isRequested);
    await stopping.requested;
    keyboard.close();
  } else {
    up.catch(() => {});
    if (!stopping.isRequested()) progress.say(describeFailure(failure, cluster));
  }
  building.abort();
  await stopInOrder(cluster, progress);
  return failure === null ? 0 : 1;
};

/** Resolves when the cluster has grown; what machines need follows, and the lab is of use without it. */
const growWithMachines = async (
  { cluster, progress }: Pick<Life, 'cluster' | 'progress'>,
  signal: AbortSignal,
): Promise<void> => {
  const linux = hasQemu() ? buildLinux(signal) : null;
  if (linux !== null) makeNodes(cluster);
  await bringUp({ cluster, progress });
  if (linux === null)
    return progress.warn(
      'VMs',
      'to run VMs, install QEMU (apt install --no-install-recommends qemu-system-x86 qemu-utils) and restart the lab',
    );
  void furnish(cluster, linux, signal).then(
    (words) => progress.step('VMs', words),
    (error: unknown) => signal.aborted || progress.warn('VMs', error instanceof Error ? error.message : String(error)),
  );
};

const describeFailure = (failure: unknown, cluster: Cluster): string => {
  const logs = cluster.replicas.map((replica) => `  ${path.relative(process.cwd(), replica.logFile)}`).join('\n');
  return `\nThe lab failed to start: ${failure instanceof Error ? failure.message : String(failure)}\nLog files:\n${logs}`;
};

/** First signal: resolves `requested`. Second signal: kills everything and exits. */
const onStopSignals = (
  progress: Progress,
  cluster: Cluster,
): { readonly requested: Promise<void>; readonly isRequested: () => boolean } => {
  let isRequested = false;
  const requested = new Promise<void>((resolve) => {
    const onSignal = () => {
      if (isRequested) {
        progress.say('stopping immediately');
        void stopAtOnce(cluster).then(() => process.exit(1));
        return;
      }
      isRequested = true;
      resolve();
    };
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, onSignal);
  });
  return { requested, isRequested: () => isRequested };
};

const stopAtOnce = async (cluster: Cluster): Promise<void> => {
  await Promise.all(cluster.replicas.map((replica) => replica.killAll()));
  await cluster.close({ keepFiles: true });
  unlockLab(cluster.dir);
};

/** Newest first, one after the other; the last one needs no one to hand its leadership to. */
const stopInOrder = async (cluster: Cluster, progress: Progress): Promise<void> => {
  const running = cluster.replicas.filter((replica) => replica.isRunning()).reverse();
  progress.say(
    `\nStopping ${running.length} ${running.length === 1 ? 'replica' : 'replicas'} (press Ctrl-C again to stop immediately)`,
  );
  for (const replica of running) progress.step(replica.name, `stopped (${describeExit(await replica.stop())})`);
  await powerOffMachines(cluster, progress);
  await cluster.close({ keepFiles: true });
  progress.say('The lab has stopped. Its data is kept for the next "npm start".');
};

/** A replica that ends is told; its number and Enter start it again, and SIGUSR2 all that have ended, for a lab without a terminal. */
const startKeyboard = (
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
  const startAgain = (index: number): void => {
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
  process.on('SIGUSR2', () => [...cluster.replicas.keys()].map(startAgain));
  const lines = createInterface({ input: process.stdin }).on(
    'line',
    (line) => /^\d$/.test(line.trim()) && startAgain(Number(line)),
  );
  return { close: () => lines.close() };
};
