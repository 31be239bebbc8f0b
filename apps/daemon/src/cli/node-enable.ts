/**
 * `quorated node enable` prepares this host to run VMs. Every step first checks whether it is needed, so the command
 * can be repeated. `quorated init`, `join` and `agent` use the same steps for a new host.
 */

import { existsSync } from 'node:fs';
import { access, chown, constants, mkdir, realpath, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { findAgentProcess, getAgentDir } from '@quorate/agent/agent-dir';
import { clearAgentStatus, readAgentStatus, waitForAgentConnection } from '@quorate/agent/agent-status';
import { readNodeIdentity } from '@quorate/agent/node-membership';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { type Node, nodeKind } from '@quorate/core/api/nodes';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { findRestartingOperations, SafetySchema } from '@quorate/core/health/safety';
import { AGENT_UNIT, restartUnit, unitState } from '@quorate/host/systemd';
import { writeFileAtomic } from '@quorate/kit/atomic-file';
import { readEnvironment } from '@quorate/kit/environment';
import { exec } from '@quorate/kit/exec';
import { readUserTextIfExists } from '@quorate/kit/user-file';
import { enableNodeInConfig } from '../config/enable-node-in-config';
import { resolvePaths } from '../config/paths';
import { readReplicaFile } from '../main/replica-agent';
import { allowVms } from '../modules/cluster/join/pushed-join';
import { enableNetworkService } from './install-network';
import { ensureFeaturePackages, ensureQemu, type QemuHost } from './install-qemu';
import { type LocalApi, openLocalApi } from './local-api';
import { readLocalState } from './local-daemon';
import { type ConfigOptions, chooseConfigFile, getConfigPath, loadConfigForWriting } from './options';

const POLL_MS = 500;
/** Long enough for the other replicas to restart first when the command runs on all hosts at once. */
const SAFE_RESTART_TIMEOUT_MS = 60_000;
const READY_TIMEOUT_MS = 180_000;

type Write = QemuHost['write'];
type Print = (line: string) => void;

const toQemuHost = (write: Write): QemuHost => ({ env: readEnvironment(), isRoot: process.getuid?.() === 0, write });

/** Returns true if this command runs as root, for the systemd unit and its configuration file. The lab never does. */
export const managesService = async (options: ConfigOptions): Promise<boolean> =>
  process.getuid?.() === 0 && (await chooseConfigFile(options)).isUsedByUnits && (await unitState()) !== 'absent';

type NewHostOptions = ConfigOptions & { readonly vms?: boolean };

/** Returns true if a new host should run VMs: it is not a container, and no option or setting disables VMs. */
export const shouldRunVms = async (options: NewHostOptions): Promise<boolean> => {
  if (options.vms === false || !(await managesService(options))) return false;
  const { config, sources } = await loadConfigForWriting(options);
  if (!config.node.enabled && (sources['node.enabled']?.from ?? 'default') !== 'default') return false;
  const detection = await exec('systemd-detect-virt', ['--container', '--quiet']).catch(() => null);
  return detection?.code !== 0;
};

/**
 * Installs the programs for VMs on a new host.
 *
 * @returns True if the host can run VMs now. A failure is only a warning, because the host is useful without VMs.
 */
export const prepareNewHost = async (write: Write): Promise<boolean> => {
  try {
    // Without a package mirror, apt's retries would delay the command by almost a minute.
    await installPrograms({ ...toQemuHost(write), aptArgs: ['-o', 'Acquire::Retries=0'] });
    return true;
  } catch (error) {
    write(formatVmWarning(error));
    return false;
  }
};

/** Installs the programs for VMs on a new replica, and waits until it can run VMs. A failure is only a warning. */
export const enableVmsOnNewReplica = async (options: ConfigOptions, write: Write): Promise<void> => {
  if (await prepareNewHost(write))
    await startNode(options, write).catch((error: unknown) => write(formatVmWarning(error)));
};

const formatVmWarning = (error: unknown): string =>
  `warning: this host cannot run VMs yet: ${toAppError(error).message}. To finish, run "sudo quorated node enable".\n`;

const installPrograms = async (host: QemuHost): Promise<void> => {
  host.write(`QEMU ${await ensureQemu(host)} is installed\n`);
  await ensureFeaturePackages(host);
  await enableNetworkService(host);
};

/**
 * Installs QEMU, enables the network service, sets `node.enabled`, restarts the replica or the agent if necessary, and
 * waits until the node is ready.
 * @throws AppError `FILE_PERMISSION_DENIED`, `CONFIG_INVALID`, `QEMU_MISSING`, `NOT_SAFE`, `TIMEOUT`, `UNSUPPORTED` or
 *   `NODE_UNREACHABLE`.
 */
export const enableNode = async (options: ConfigOptions & { readonly networkOnly?: boolean }): Promise<void> => {
  const host = toQemuHost((text) => process.stdout.write(text));
  if (options.networkOnly === true) return enableNetworkService(host);
  const configPath = await getConfigPath(options);
  await requireWritable(configPath);
  const { config, sources } = await loadConfigForWriting(options);
  const source = sources['node.enabled'];
  if (source?.from === 'environment' && !config.node.enabled)
    throw new AppError('CONFIG_INVALID', {
      message: `the environment variable ${source.variable} disables the node and overrides ${configPath}`,
      hint: 'Remove the variable from the environment of quorated, then run this command again.',
    });
  await installPrograms(host);
  await startNode(options, host.write);
};

/** The steps of `enableNode` that follow the installation of the programs. */
const startNode = async (options: ConfigOptions, write: Write): Promise<void> => {
  const print = (line: string): void => write(`${line}\n`);
  const { config } = await loadConfigForWriting(options);
  const { dataDir, adminSocket } = resolvePaths(config);
  const isReplica = existsSync(join(dataDir, 'identity.json'));
  const agent = isReplica ? null : await readNodeIdentity(getAgentDir(dataDir));
  if (agent !== null) return enableAgent(getAgentDir(dataDir), agent.name, print);

  await saveSetting(await getConfigPath(options), print);
  await allowVms(dataDir);
  if ((await readLocalState(adminSocket)) !== null || (await isDefaultServiceActive(options)))
    return enableReplica(options, dataDir, print);
  // Starting the daemon here would create a new cluster on a host that may be meant to join one.
  const next = isReplica
    ? '"sudo systemctl start quorated"'
    : '"sudo systemctl start quorated" (new cluster) or "sudo quorated join" (existing cluster)';
  print(`quorated is not running. This host becomes a node when you run ${next}.`);
};

/** A daemon that systemd is still starting, or that is overloaded, may not answer on its socket yet. */
const isDefaultServiceActive = async (options: ConfigOptions): Promise<boolean> =>
  options.config === undefined && (await unitState()) === 'active';

const requireWritable = async (configPath: string): Promise<void> => {
  const file = await realpath(configPath).catch(() => configPath);
  const paths = [file, dirname(file), dirname(dirname(file))]
    .filter((path) => existsSync(path))
    .slice(0, existsSync(file) ? 2 : 1);
  try {
    for (const path of paths) await access(path, constants.W_OK);
  } catch (cause) {
    const hint =
      process.getuid?.() === 0
        ? 'Make the file and its directory writable, or install QEMU, set node.enabled: true and restart quorated yourself.'
        : 'Run the command as root: "sudo quorated node enable".';
    throw new AppError('FILE_PERMISSION_DENIED', { message: `cannot write ${configPath}`, hint, cause });
  }
};

const saveSetting = async (configPath: string, print: Print): Promise<void> => {
  if (await editConfigFile(configPath, (text) => enableNodeInConfig(text, configPath)))
    print(`set node.enabled: true in ${configPath}`);
  else print(`node.enabled is already true in ${configPath}`);
};

/**
 * Applies `edit` to the text of a configuration file, and creates the file if it is missing. Keeps the file's mode and
 * owner, and follows a symbolic link instead of replacing it.
 *
 * @returns False if the edit changed nothing.
 */
export const editConfigFile = async (configPath: string, edit: (text: string) => string): Promise<boolean> => {
  const text = await readUserTextIfExists(configPath);
  const edited = edit(text ?? '');
  if (edited === text) return false;
  if (text === null) {
    await mkdir(dirname(configPath), { recursive: true });
    await writeFileAtomic(configPath, edited);
  } else {
    const file = await realpath(configPath);
    const { mode, uid, gid } = await stat(file);
    await writeFileAtomic(file, edited, { mode: mode & 0o777 });
    if (process.getuid?.() === 0) await chown(file, uid, gid);
  }
  return true;
};

/** A standalone agent is always a node. It only needs a restart to detect a newly installed QEMU. */
const enableAgent = async (dir: string, name: string, print: Print): Promise<void> => {
  const unit = await unitState({ unit: AGENT_UNIT });
  const hasDetectedQemu = ((await readAgentStatus(dir))?.qemuVersion ?? null) !== null;
  if (unit === 'absent' && !hasDetectedQemu)
    return print('Restart "quorated agent" so that it detects QEMU. Running VMs are not affected.');
  if (unit === 'inactive' || !hasDetectedQemu) {
    print(`restarting ${AGENT_UNIT}; running VMs are not affected`);
    await clearAgentStatus(dir);
    await restartUnit({ unit: AGENT_UNIT });
  }
  if ((await waitForAgentConnection(dir)).qemuVersion === null)
    throw new AppError('QEMU_MISSING', {
      message: `QEMU is installed, but it is not on the PATH of ${AGENT_UNIT}`,
      hint: 'Link qemu-system-x86_64 and qemu-img into /usr/local/bin, then run this command again.',
    });
  print(`node ${name} is ready`);
};

const enableReplica = async (options: ConfigOptions, dataDir: string, print: Print): Promise<void> => {
  const callApi = await openLocalApi(options);
  const { name } = (await retry(() => readStatus(callApi), { timeoutMs: SAFE_RESTART_TIMEOUT_MS })).servedBy;
  let node = await findReadyNode(callApi, name).catch(() => null);
  if (node === null) {
    if ((await readReplicaFile(dataDir)) === null) await restartWhenSafe(callApi, print);
    else await restartReplicaAgent(dataDir, options, print);
    print(`waiting for node ${name} to become ready`);
    node = await retry(() => findReadyNode(callApi, name), { timeoutMs: READY_TIMEOUT_MS });
  }
  const speed = node.accel === 'kvm' ? 'with KVM' : 'without KVM, so VMs are emulated and slow';
  if (node.kvmFailure) print(`warning: KVM is not available: ${node.kvmFailure}`);
  if (node.state === 'maintenance')
    print(
      `node ${name} is enabled but in maintenance mode. To place VMs on it, run "quorate host set --schedulable ${name}".`,
    );
  else if (node.state === 'cordoned')
    print(`node ${name} is enabled but cordoned. To place VMs on it, run "quorate host set --schedulable ${name}".`);
  else print(`node ${name} is ready (${speed})`);
};

/** A replica that is already a node needs no restart itself. Its agent needs one to detect a newly installed QEMU. */
const restartReplicaAgent = async (dataDir: string, options: ConfigOptions, print: Print): Promise<void> => {
  print('restarting the node agent; running VMs are not affected');
  if ((await isDefaultServiceActive(options)) && (await unitState({ unit: AGENT_UNIT })) !== 'absent')
    return restartUnit({ unit: AGENT_UNIT });
  // The daemon starts its child again.
  const pid = await findAgentProcess(getAgentDir(dataDir));
  if (pid !== null) process.kill(pid, 'SIGTERM');
};

export const readStatus = (callApi: LocalApi) =>
  callApi({ kind: 'query', procedure: 'cluster.status', input: {}, schema: ClusterStatusSchema });

const findReadyNode = async (callApi: LocalApi, name: string): Promise<Node['status']> => {
  const { items } = await callApi({ kind: 'query', procedure: 'nodes.list', input: {}, schema: nodeKind.listSchema });
  const node = items.find(({ metadata, status }) => metadata.name === name && status.isReplica)?.status;
  // Free memory is listed only for a connected node, so a stale record cannot pass this check.
  if (node?.isAlive && node.freeMemoryBytes !== null && node.qemuVersion !== null) return node;
  throw new AppError('TIMEOUT', {
    message: `node ${name} is not ready: ${node?.isAlive && node.qemuVersion === null ? 'the agent cannot find QEMU on its PATH' : 'no heartbeats were received'}`,
    hint: 'Check the log with "journalctl -u quorated -u quorate-agent -n 50". Make sure that the environment of the services does not override node.enabled or PATH.',
  });
};

const restartWhenSafe = async (callApi: LocalApi, print: Print): Promise<void> => {
  const restart = async (): Promise<void> => {
    const { servedBy, healthChecks } = await readStatus(callApi);
    const id = servedBy.memberId;
    const { isSafe, before } = await callApi({
      kind: 'query',
      procedure: 'cluster.rebootSafe',
      input: { id, daemonOnly: true },
      schema: SafetySchema,
    });
    // A cluster of one or two voters needs every voter, so waiting would never make the restart safe.
    const needsEveryVoter = before.needed === before.voters && before.reachable === before.voters;
    const force = !isSafe && needsEveryVoter && findRestartingOperations(healthChecks).length === 0;
    await callApi({ kind: 'mutation', procedure: 'cluster.restartMember', input: { id, force }, schema: SafetySchema });
    print(
      `restarting ${servedBy.name}${force ? '; with fewer than three voters, writes pause for a few seconds' : ''}`,
    );
  };
  try {
    await retry(restart, {
      timeoutMs: SAFE_RESTART_TIMEOUT_MS,
      onFirstFailure: ({ message }) => print(`waiting until a restart is safe: ${message}`),
    });
  } catch (error) {
    if (!isAppError(error, 'NOT_SAFE')) throw error;
    // biome-ignore lint/style/useErrorCause: the cause would print the same message twice.
    throw new AppError('NOT_SAFE', {
      message: error.message,
      hint: 'The setting is saved. Run this command again when the cluster is healthy, or accept an outage and run "sudo systemctl restart quorated".',
    });
  }
};

/** Repeats `attempt` until it succeeds. After `timeoutMs`, throws the last error. */
export const retry = async <T>(
  attempt: () => Promise<T>,
  options: { readonly timeoutMs: number; readonly onFirstFailure?: (error: AppError) => void },
): Promise<T> => {
  const deadline = performance.now() + options.timeoutMs;
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await attempt();
    } catch (error) {
      if (!isAppError(error) || performance.now() > deadline) throw error;
      if (isFirst) options.onFirstFailure?.(error);
    }
    // The random part keeps replicas that ask at the same moment from refusing each other repeatedly.
    await sleep(POLL_MS * (1 + Math.random()));
  }
};
