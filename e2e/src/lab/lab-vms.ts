/**
 * Sets up the lab's replicas to run VMs, with a shared storage pool and a small Linux image that users can log in to.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, mkdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { ImageTaskSchema, imageFileName, imageKind } from '@quorate/core/api/images';
import { poolKind } from '@quorate/core/api/pools';
import { findKvmBootProblem, findKvmDeviceProblem, probeQemu } from '@quorate/qemu/probe';
import type { Cluster } from '../harness/cluster';
import { createVmHelpers } from '../harness/node-host';
import { listMissingForOverlay } from '../harness/overlay-requirements';
import { repoRoot, stateDir } from '../harness/paths';
import { sendSignal } from '../harness/processes';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { cutPower, findNodeProcesses, hasQemu, sendQmpCommand } from '../harness/vm-processes';
import { waitFor } from '../harness/wait-for';
import { type BringUpContext, REMEDY } from './bring-up';
import type { Progress } from './progress';
import { runStep } from './steps';

/** The name of the shared pool, and of its directory in the lab's directory. */
export const SHARED_POOL = 'shared';
const LINUX_IMAGE = 'tiny-linux';
const READY_TIMEOUT_MS = 60_000;
const COMMAND_TIMEOUT_MS = 300_000;
const POWER_OFF_TIMEOUT_MS = 15_000;

const isNode = (replica: Replica): boolean => {
  replica.ensureConfig();
  return /^node:/m.test(readFileSync(replica.configFile, 'utf8'));
};

/**
 * Tests KVM once for all replicas of a new lab, and calls `enableNodes` with the result. With `node.accel: auto`, each
 * replica of a lab without KVM would repeat the test and fail a health check.
 */
export const enableLabNodes = async (cluster: Cluster, progress: Progress): Promise<void> => {
  const { signal } = new AbortController();
  const qemu = cluster.replicas.every(isNode) ? null : await probeQemu(process.env.PATH ?? '', signal);
  if (qemu === null) return;
  const problem = (await findKvmDeviceProblem()) ?? (await findKvmBootProblem(qemu, cluster.dir, signal));
  if (problem !== null) progress.warn('VMs', `this lab emulates VMs (node.accel: tcg): ${problem}`);
  enableNodes(cluster, problem === null ? 'kvm' : 'tcg');
};

/**
 * Enables the node role in each replica's configuration, also in a lab that was created before QEMU was installed. Call
 * this before the replicas start. Forwarded ports bind to each replica's local address.
 */
export const enableNodes = ({ replicas }: Pick<Cluster, 'replicas'>, accel: 'kvm' | 'tcg'): void => {
  for (const replica of replicas) {
    if (isNode(replica)) continue;
    appendFileSync(
      replica.configFile,
      `node:\n  enabled: true\n  allow_shared_user: true\n  accel: ${accel}\n  forward_address: "${replica.address.host}"\n  network:\n    allow_fallback: true\n`,
    );
  }
};

/** Writes the configuration of a new host, which runs VMs if the `original` does. */
export const copyNodeSettings = (original: Replica, replica: Replica): void => {
  replica.ensureConfig();
  if (!isNode(original)) return;
  enableNodes({ replicas: [replica] }, /accel: "?kvm/.test(readFileSync(original.configFile, 'utf8')) ? 'kvm' : 'tcg');
};

/** Returns true if the lab can run overlay networks. Otherwise, warns about what is missing. */
export const checkOverlaySupport = (progress: Progress): boolean => {
  if (!hasQemu()) return false;
  const missing = listMissingForOverlay();
  if (missing.length > 0)
    progress.warn('networks', `VMs get only port forwards, because overlay networks require ${missing.join(' and ')}`);
  return missing.length === 0;
};

/** Connects the lab's overlay networks, if it has any, to the outside. Call this before the replicas start. */
export const prepareNetworks = async (cluster: Cluster, progress: Progress): Promise<void> => {
  if (cluster.networks === null) return;
  // The VMs of a lab that was killed are still running, but their networks are gone. They must boot again.
  await powerOffVms(cluster, progress);
  await cluster.networks
    .connectOutside()
    .catch((error: Error) => progress.warn('networks', `VMs have no outbound access, because ${error.message}`));
};

/**
 * Builds the Linux guest image. Resolves to null on success, or to the error output. `signal` terminates the build and
 * its child processes.
 */
export const buildLinux = async (signal: AbortSignal): Promise<string | null> => {
  const script = path.join(repoRoot(), 'scripts/tiny-linux.mjs');
  const build = spawn(process.execPath, [script, '--own-session'], {
    stdio: ['ignore', 'ignore', 'pipe'],
    detached: true,
  });
  const terminate = () => build.pid !== undefined && sendSignal(-build.pid, 'SIGTERM');
  signal.addEventListener('abort', terminate, { once: true });
  const [stderr, [status]] = await Promise.all([text(build.stderr), once(build, 'exit')]);
  signal.removeEventListener('abort', terminate);
  return status === 0 ? null : stderr.trim();
};

/**
 * Creates the shared pool and the image if they are missing, and returns a summary for the user. `linux` is the result
 * of `buildLinux`.
 */
export const provisionVmResources = async (lab: BringUpContext, linux: Promise<string | null>): Promise<string> => {
  const { cluster } = lab;
  // Lab users often switch a host off right away, so each attempt uses any replica that is still running.
  const step = <T>(action: string, attempt: (replica: Replica) => Promise<T>) =>
    runStep(lab, { subject: 'VMs', action, remedy: REMEDY }, () =>
      attempt(cluster.replicas.find((replica) => replica.isRunning()) ?? cluster.replica(0)),
    );
  const [image] = await Promise.all([
    step(`add the image ${LINUX_IMAGE}`, (replica) => addImage(replica, linux)),
    step(`create the pool ${SHARED_POOL}`, (replica) => addPool(cluster, replica)),
  ]);
  return `every host runs VMs, with the storage pool "${SHARED_POOL}" and the image ${image}`;
};

const addPool = async (cluster: Cluster, replica: Replica): Promise<void> => {
  const nodes = cluster.replicas.map(({ name }) => name);
  const isReady = async () => {
    const listed = await createVmHelpers(replica).listNodes();
    return nodes.every((name) =>
      listed.some(({ metadata, status }) => metadata.name === name && status.freeDiskBytes !== null),
    );
  };
  await waitFor(isReady, {
    timeoutMs: READY_TIMEOUT_MS,
    everyMs: 250,
    description: 'the replicas to register as nodes',
  });
  const pools = poolKind.listSchema.parse(await replica.query('pools.list')).items;
  const existing = pools.find(({ metadata }) => metadata.name === SHARED_POOL)?.spec.nodes;
  const all = [...new Set([...(existing ?? []), ...nodes])];
  const dir = path.join(cluster.dir, SHARED_POOL);
  mkdirSync(dir, { recursive: true, mode: 0o700 });
  if (existing === undefined) await createVmHelpers(replica).createSharedPool(SHARED_POOL, { path: dir, nodes });
  else if (all.length > existing.length)
    await replica.mutate('pools.update', { name: SHARED_POOL, spec: { nodes: all } });
};

const addImage = async (replica: Replica, linux: Promise<string | null>): Promise<string> => {
  const images = imageKind.listSchema.parse(await replica.query('images.list')).items;
  const existing = images.find(({ metadata }) => metadata.fullName === LINUX_IMAGE);
  if (existing !== undefined && existing.status.phase !== 'failed') return LINUX_IMAGE;
  const problem = await linux;
  if (problem !== null) return `tiny (failed to build ${LINUX_IMAGE}: ${problem})`;
  const image = stateDir('tools', `${LINUX_IMAGE}.qcow2`);
  const file = imageFileName(LINUX_IMAGE);
  const runCli = (...args: string[]) => replica.quorate(args, { timeoutMs: COMMAND_TIMEOUT_MS });
  expectSuccess(`the upload of ${LINUX_IMAGE}`, await runCli('file', 'put', image, '--name', file));
  const request = { metadata: { name: LINUX_IMAGE }, spec: { file } };
  const { jobId } = ImageTaskSchema.parse(await replica.mutate('images.create', request));
  expectSuccess(`adding ${LINUX_IMAGE}`, await runCli('job', 'wait', jobId));
  return LINUX_IMAGE;
};

/**
 * Shuts down all VMs as a host shutdown would. The replicas must already be stopped, so that they do not record the VMs
 * as stopped and will restart them on the next run.
 */
export const powerOffVms = async (cluster: Cluster, progress: Progress): Promise<void> => {
  const vms = findNodeProcesses(cluster.dir).filter(({ isVm }) => isVm);
  if (vms.length > 0) progress.step('VMs', `shutting down ${vms.length} ${vms.length === 1 ? 'VM' : 'VMs'}`);
  const isOff = async (dir: string) =>
    (await sendQmpCommand(dir, 'system_powerdown').catch(() => 'gone')) !== 'running';
  await Promise.allSettled(
    vms.map(({ dir }) =>
      waitFor(() => isOff(dir), { timeoutMs: POWER_OFF_TIMEOUT_MS, everyMs: 300, description: 'a VM to shut down' }),
    ),
  );
  await cutPower(cluster.dir);
};
