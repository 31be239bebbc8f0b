/**
 * Runs the node agent of a host. A replica and a plain node differ only in their credentials: the agent of a replica
 * presents the replica's certificate, which it reads from disk, so it also works while the daemon is stopped.
 */

import { setMaxListeners } from 'node:events';
import { readFile } from 'node:fs/promises';
import { getAgentDir, lockAgentDir } from '@quorate/agent/agent-dir';
import { type AgentStatus, clearAgentStatus, createAgentStatusWriter } from '@quorate/agent/agent-status';
import type { Membership } from '@quorate/agent/dialer';
import { locateHostService } from '@quorate/agent/host-service';
import { createNodeMembership, type NodeIdentity, readNodeIdentity } from '@quorate/agent/node-membership';
import { type AgentOptions, startAgent } from '@quorate/agent/run-agent';
import type { Config } from '@quorate/core/config/schema';
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { shellCommand } from '@quorate/core/steps/advice';
import { QUORATE_VERSION } from '@quorate/core/version';
import { createAlarm } from '@quorate/kit/alarm';
import { systemClock as clock } from '@quorate/kit/clock';
import { createCloser } from '@quorate/kit/closer';
import type { Logger } from '@quorate/kit/logger';
import { wakeOnChange } from '@quorate/kit/wake-on-change';
import { parseClusterCa } from '@quorate/pki/ca';
import { readTrust } from '@quorate/pki/ca-trust';
import { leafFiles } from '@quorate/pki/leaf-files';
import { type ReplicaPaths, resolvePaths } from '../config/paths';
import { readMemberCache } from '../modules/cluster/status/member-cache';
import { readIdentity } from '../modules/cluster/supervisor/identity';
import { getPkiDir } from '../modules/cluster/supervisor/prepare-member';
import { type ReplicaFile, readReplicaFile } from './replica-agent';

type HostAgentOptions = Pick<AgentOptions, 'proxySettings' | 'readLog'> & {
  /** Called for each run. */
  readonly loadConfig: () => Promise<Config>;
  readonly searchPath: string;
  readonly getLogger: (config: Config) => Logger;
  /** Aborts to stop the agent. The VMs keep running. */
  readonly stop: AbortSignal;
  /** Called when a run has reattached to the VMs. `node` is null on a replica. */
  readonly onStarted?: (node: NodeIdentity | null) => Promise<unknown>;
  /** Called after every heartbeat of a host that is not a replica. */
  readonly onNodeHeartbeat?: (status: AgentStatus) => Promise<void>;
};

/** Exactly one field is set. */
type Role = { readonly replica: ReplicaFile | null; readonly node: NodeIdentity | null };

/** `restart` starts a new run in this process. `renew` needs a new process, with the release that is now on disk. */
type RunResult = 'stopped' | 'restart' | 'renew';

/** A watch reports changes of the replica's file. This interval only matters if the watch fails. */
const POLL_MS = 10_000;

/**
 * Runs the agent until it is stopped, or the host is no longer a node. The agent starts again within this process when
 * its replica reports other settings, another cluster or another generation.
 *
 * @throws AppError `CONFIG_INVALID` if the host is not a node, or `DATA_DIR_LOCKED` if another agent is running.
 */
export const runHostAgent = async (options: HostAgentOptions): Promise<'stopped' | 'renew'> => {
  for (let isFirstRun = true; !options.stop.aborted; isFirstRun = false) {
    const config = await options.loadConfig();
    const { dataDir } = resolvePaths(config);
    const role = await readRole(dataDir);
    if (role === null && isFirstRun)
      throw new AppError('CONFIG_INVALID', {
        message: 'this host is not a node',
        hint: `On a replica, run "sudo quorated node enable". To join another host as a node, run ${shellCommand('host add --vms-only')} on a replica, and then the printed command on that host.`,
      });
    const result = role === null ? 'stopped' : await runOnce(options, config, role);
    if (result !== 'restart') return result;
    options.getLogger(config).info('restarting the node agent, because its replica has changed');
  }
  return 'stopped';
};

const readRole = async (dataDir: string): Promise<Role | null> => {
  const replica = await readReplicaFile(dataDir);
  if (replica !== null) return { replica, node: null };
  // A node that has become a replica keeps its former identity on disk.
  const node = (await readIdentity(dataDir)) === null ? await readNodeIdentity(getAgentDir(dataDir)) : null;
  return node && { replica: null, node };
};

const runOnce = async (options: HostAgentOptions, config: Config, { replica, node }: Role): Promise<RunResult> => {
  const { searchPath, stop } = options;
  const logger = options.getLogger(config);
  const paths = resolvePaths(config);
  const { dataDir } = paths;
  const dir = getAgentDir(dataDir);
  const closer = createCloser();
  const lifetime = new AbortController();
  const { signal } = lifetime;
  setMaxListeners(0, signal);
  const abort = (): void => lifetime.abort(new AppError('STOPPING', { message: 'the node agent is stopping' }));
  stop.addEventListener('abort', abort, { once: true });
  const etcdDir = replica === null ? undefined : paths.etcdDataDir;
  const context = { dir, dataDir, etcdDir, searchPath, logger, clock, closer, signal };
  const writeStatus = createAgentStatusWriter(dir, logger);
  let file = replica;
  try {
    stop.throwIfAborted();
    await lockAgentDir(context);
    await clearAgentStatus(dir);
    closer.push('status file', () => clearAgentStatus(dir));
    const dial = await startAgent(context, {
      ...options,
      config: config.node,
      membership:
        node === null
          ? createReplicaMembership(paths, () => file?.member?.generation ?? 0)
          : createNodeMembership(context, node),
      hostServiceDir: await locateHostService(config.host),
      reportsRestarts: node !== null,
      onHeartbeat: async (status) => {
        await writeStatus(status);
        if (node !== null) await options.onNodeHeartbeat?.(status);
      },
    });
    dial(node?.replicaUrls ?? []);
    await options.onStarted?.(node);
    const alarm = createAlarm(signal, clock);
    void wakeOnChange(dir, alarm.ring, signal);
    // The file may have changed while the agent was starting.
    alarm.ring();
    for (let dialedUrl = ''; ;) {
      if (file?.member && file.member.url !== dialedUrl) {
        dialedUrl = file.member.url;
        dial([dialedUrl, ...(await readMemberCache(dataDir)).flatMap(({ replicaUrl }) => replicaUrl ?? [])]);
      }
      await alarm.sleep(POLL_MS);
      signal.throwIfAborted();
      // A failing disk must not stop the renewal of HA leases.
      const next: ReplicaFile | null = await readReplicaFile(dataDir).catch(() => file);
      const result = decideRestart(file, next);
      if (result !== null) return result;
      file = next;
    }
  } catch (error) {
    if (stop.aborted) return 'stopped';
    throw error;
  } finally {
    stop.removeEventListener('abort', abort);
    abort();
    for (const { name, error } of await closer.close())
      logger.warn({ step: name, chain: errorChain(error) }, 'a shutdown step failed');
  }
};

/** Returns null if the agent can continue. A restart of the replica that changes nothing leaves the file as it is. */
const decideRestart = (before: ReplicaFile | null, after: ReplicaFile | null): RunResult | null => {
  if (before === null || after === null) return before === after ? null : 'restart';
  if (![before.quorateVersion, QUORATE_VERSION].includes(after.quorateVersion)) return 'renew';
  // The agent remembers revoked certificates and the newest generation, which apply only to one line of a cluster.
  const describe = ({ member }: ReplicaFile) => [member?.clusterId, member?.name, member?.generation].join();
  const isSameMember = before.member === null || describe(before) === describe(after);
  return isSameMember && before.settingsDigest === after.settingsDigest ? null : 'restart';
};

const createReplicaMembership = ({ caCertFile, dataDir }: ReplicaPaths, getGeneration: () => number): Membership => ({
  credentials: async () => {
    const { certFile, keyFile } = leafFiles(getPkiDir(dataDir)).replica;
    const ca = parseClusterCa({ certPem: await readFile(caCertFile, 'utf8'), keyPem: null });
    return {
      certPem: await readFile(certFile, 'utf8'),
      keyPem: await readFile(keyFile, 'utf8'),
      trustPem: (await readTrust(caCertFile, ca)).pem,
      generation: getGeneration(),
    };
  },
  // These callbacks have nothing to store. The replica keeps that state itself, and its certificate is valid only for
  // its own generation.
  acceptGeneration: async () => undefined,
  onClusterInfo: async () => undefined,
});
