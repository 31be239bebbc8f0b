/**
 * Turns a new replica into a node without etcd, after it was given the invitation of a node. The file `node-handover`
 * is written before the node's identity. Once both exist, every start of `quorated serve` continues as a node.
 * The file is kept, because a later `systemctl start quorated` would otherwise create a new cluster on the node.
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { getAgentDir } from '@quorate/agent/agent-dir';
import { joinAsNode, readNodeIdentity } from '@quorate/agent/node-membership';
import type { Config } from '@quorate/core/config/schema';
import type { Invitation } from '@quorate/core/join/invitation';
import { reapOrphan } from '@quorate/etcd/orphan';
import { AGENT_UNIT, DAEMON_UNIT, systemctl } from '@quorate/host/systemd';
import { withTimeout } from '@quorate/kit/abort';
import { pathExists, readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import { acquireLock } from '@quorate/kit/file-lock';
import { chooseSetAsideFolder, setAside } from '@quorate/kit/set-aside';
import type { ReplicaPaths } from '../config/paths';
import { listMemberFiles } from '../modules/cluster/join/install';
import { checkRestoreTarget } from '../modules/cluster/supervisor/fresh-restore';
import { readIdentity } from '../modules/cluster/supervisor/identity';
import { toInstallPaths } from './host';
import { removeReplicaFile } from './replica-agent';
import { toRestorePaths } from './restore-fresh';

const JOIN_TIMEOUT_MS = 45_000;

/** The file contains the ID of the empty cluster that the host has left, if it had one. */
const handoverFile = ({ dataDir }: ReplicaPaths): string => join(dataDir, 'node-handover');

/** Keeps `quorated serve` from creating a cluster on a host that joins as a node and has no replica's data. */
export const markAsNode = (paths: ReplicaPaths): Promise<void> => writeFileAtomic(handoverFile(paths), '');

/** Obtains the node's identity. Throws the errors of `joinAsNode`, after which this host remains a replica. */
export const joinReplicaAsNode = async (
  { paths, clusterId }: { readonly paths: ReplicaPaths; readonly clusterId: string },
  node: { readonly name: string; readonly invitation: Invitation },
  signal: AbortSignal,
): Promise<void> => {
  const dir = getAgentDir(paths.dataDir);
  await checkRestoreTarget(toRestorePaths(paths), { replacesData: true, keys: null });
  await mkdir(dir, { recursive: true, mode: 0o700 });
  await writeFileAtomic(handoverFile(paths), clusterId);
  try {
    await joinAsNode({ ...node, dir }, withTimeout(signal, JOIN_TIMEOUT_MS));
  } catch (error) {
    await removeFile(handoverFile(paths));
    throw error;
  }
};

/**
 * Returns whether this host has joined as a node and must not start a replica. If so, the data of the empty cluster is
 * moved to the set-aside directory. A node becomes a replica again through `quorated join` or `quorated restore`.
 */
export const retireReplica = async (paths: ReplicaPaths, mode: Config['etcd']['mode']): Promise<boolean> => {
  // The start of the replica reports a data directory that cannot be read, with its remedy.
  if (!(await pathExists(handoverFile(paths)).catch(() => false))) return false;
  const emptyClusterId = await readFileIfExists(handoverFile(paths));
  if (emptyClusterId === null) return false;
  const lock = await acquireLock(join(paths.dataDir, 'quorated.lock'));
  try {
    const replica = await readIdentity(paths.dataDir);
    const isInOtherCluster = replica !== null && replica.clusterId !== emptyClusterId;
    if (isInOtherCluster || (await readNodeIdentity(getAgentDir(paths.dataDir))) === null) {
      await removeFile(handoverFile(paths));
      return false;
    }
    if (replica === null && mode === 'join') return false;
    if (replica !== null) await setReplicaAside(paths);
    // A running agent of the replica now continues with the node's identity.
    await removeReplicaFile(paths.dataDir);
    return true;
  } finally {
    await lock.release();
  }
};

const setReplicaAside = async (paths: ReplicaPaths): Promise<void> => {
  await reapOrphan(paths.etcdDataDir);
  const { dataDir, items } = listMemberFiles(toInstallPaths(paths));
  // The first item is identity.json. It moves last, so that the next start continues after an interruption.
  await setAside({ dataDir, items: items.toReversed() }, await chooseSetAsideFolder(dataDir, Date.now()));
};

/** Replaces the replica's unit with the agent's unit, now and at every boot. The function is idempotent. */
export const switchToAgentUnit = async (): Promise<void> => {
  await systemctl('enable', '--quiet', AGENT_UNIT);
  await systemctl('disable', '--quiet', DAEMON_UNIT);
  await systemctl('start', '--no-block', AGENT_UNIT);
};
