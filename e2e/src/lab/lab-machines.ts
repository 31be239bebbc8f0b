/** The replicas of the lab as hosts of virtual machines: with a pool that they share, and an image that one can sign in to. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, mkdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { ImageTaskSchema, ListImagesOutputSchema, ownFileOf } from '@quorate/core/api/images';
import { ListNodesOutputSchema } from '@quorate/core/api/nodes';
import { ListPoolsOutputSchema } from '@quorate/core/api/pools';
import type { Cluster } from '../harness/cluster';
import { askMachine, cutPower, nodeProcessesBelow } from '../harness/machines';
import { repoRoot } from '../harness/paths';
import { sendSignal } from '../harness/processes';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { waitFor } from '../harness/wait-for';
import type { Progress } from './progress';

/** Also its directory in that of the lab. */
export const SHARED_POOL = 'shared';
const LINUX = 'tiny-linux';
const READY_MS = 60_000;
const POWER_OFF_MS = 15_000;

/** Before they start; also in a lab that was made before QEMU was installed. Forwarded ports stay on this machine, at the address of each replica. */
export const makeNodes = (cluster: Cluster, accel: 'auto' | 'tcg' = 'auto'): void => {
  for (const replica of cluster.replicas) {
    replica.ensureConfig();
    if (/^node:/m.test(readFileSync(replica.configFile, 'utf8'))) continue;
    appendFileSync(
      replica.configFile,
      `node:\n  enabled: true\n  allow_shared_user: true\n  accel: ${accel}\n  forward_address: "${replica.address.host}"\n`,
    );
  }
};

/** Resolves to why the Linux guest cannot be had; null: it is there. `signal` ends the build with all that it started. */
export const buildLinux = async (signal: AbortSignal): Promise<string | null> => {
  const script = path.join(repoRoot(), 'scripts/tiny-linux.mjs');
  const build = spawn(process.execPath, [script, '--own-session'], {
    stdio: ['ignore', 'ignore', 'pipe'],
    detached: true,
  });
  const end = () => build.pid !== undefined && sendSignal(-build.pid, 'SIGTERM');
  signal.addEventListener('abort', end, { once: true });
  const [words, [status]] = await Promise.all([text(build.stderr), once(build, 'exit')]);
  signal.removeEventListener('abort', end);
  return status === 0 ? null : words.trim();
};

/** Adds what is missing of pool and image, and tells what there is. `linux`: of `buildLinux`. */
export const furnish = async (
  cluster: Cluster,
  linux: Promise<string | null>,
  signal: AbortSignal,
): Promise<string> => {
  // Whoever tries the lab kills a replica first of all: any that runs goes on with the image.
  const withAny = async (): Promise<string> =>
    addImage(cluster.replicas.find((one) => one.pid() !== null) ?? cluster.replica(0), linux);
  const imaged = withAny().catch(() =>
    waitFor(withAny, { timeoutMs: READY_MS, everyMs: 1_000, signal, what: `the image ${LINUX} to be added` }),
  );
  const [image] = await Promise.all([imaged, addPool(cluster)]);
  return `every replica is a node, with the storage pool "${SHARED_POOL}" and the image ${image}`;
};

const addPool = async (cluster: Cluster): Promise<void> => {
  const home = cluster.replica(0);
  const nodes = cluster.replicas.map(({ name }) => name);
  const isReady = async () => {
    const listed = ListNodesOutputSchema.parse(await home.ask('nodes.list', {})).nodes;
    return nodes.every((name) => listed.some((node) => node.name === name && node.freeDiskBytes !== null));
  };
  await waitFor(isReady, { timeoutMs: READY_MS, everyMs: 250, what: 'the replicas to register as nodes' });
  const had = ListPoolsOutputSchema.parse(await home.ask('pools.list')).pools.find(({ name }) => name === SHARED_POOL);
  const all = [...new Set([...(had?.nodes.map(({ node }) => node) ?? []), ...nodes])];
  const dir = path.join(cluster.dir, SHARED_POOL);
  mkdirSync(dir, { recursive: true, mode: 0o700 });
  if (had === undefined) await home.tell('pools.create', { name: SHARED_POOL, path: dir, nodes, shared: true });
  else if (all.length > had.nodes.length) await home.tell('pools.edit', { name: SHARED_POOL, nodes: all });
};

const addImage = async (home: Replica, linux: Promise<string | null>): Promise<string> => {
  const had = ListImagesOutputSchema.parse(await home.ask('images.list')).images.find(({ name }) => name === LINUX);
  if (had !== undefined && had.phase !== 'failed') return LINUX;
  const problem = await linux;
  if (problem !== null) return `tiny (failed to build ${LINUX}: ${problem})`;
  const image = path.join(repoRoot(), '.quorate/tools', `${LINUX}.qcow2`);
  const file = ownFileOf(LINUX);
  expectSuccess(`the upload of ${LINUX}`, await home.quorate(['file', 'put', image, '--name', file]));
  const { jobId } = ImageTaskSchema.parse(await home.tell('images.add', { name: LINUX, file }));
  expectSuccess(`adding ${LINUX}`, await home.quorate(['job', 'wait', jobId]));
  return LINUX;
};

/** What a host does when it shuts down. The replicas must have stopped: they are not to learn of it, and start again next time what ran. */
export const powerOffMachines = async (cluster: Cluster, progress: Progress): Promise<void> => {
  const machines = nodeProcessesBelow(cluster.dir).filter(({ isMachine }) => isMachine);
  if (machines.length > 0)
    progress.step('VMs', `shutting down ${machines.length} ${machines.length === 1 ? 'VM' : 'VMs'}`);
  const isOff = async (dir: string) => (await askMachine(dir, 'system_powerdown').catch(() => 'gone')) !== 'running';
  await Promise.allSettled(
    machines.map(({ dir }) =>
      waitFor(() => isOff(dir), { timeoutMs: POWER_OFF_MS, everyMs: 300, what: 'a VM to shut down' }),
    ),
  );
  await cutPower(cluster.dir);
};
