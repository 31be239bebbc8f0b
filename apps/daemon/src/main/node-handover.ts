/**
 * Turns a new replica into a node without etcd, after it was given the invitation of a node. The file `node-handover`
 * is written before the node's identity. Once both exist, every start of `quorated serve` completes the change.
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { getAgentDir } from '@quorate/agent/agent-dir';
import { joinAsNode, readNodeIdentity } from '@quorate/agent/node-membership';
import type { Invitation } from '@quorate/core/join/invitation';
import { reapOrphan } from '@quorate/etcd/orphan';
import { AGENT_UNIT, DAEMON_UNIT, systemctl } from '@quorate/host/systemd';
import { withTimeout } from '@quorate/kit/abort';
import { readFileIfExists, removeFile, syncDirectory, writeFileAtomic } from '@quorate/kit/atomic-file';
import { acquireLock } from '@quorate/kit/file-lock';
import { setAside, setAsideFolderName } from '@quorate/kit/set-aside';
import type { ReplicaPaths } from '../config/paths';
import { listMemberFiles } from '../modules/cluster/join/install';
import { checkRestoreTarget } from '../modules/cluster/supervisor/fresh-restore';
import { toInstallPaths } from './host';
import { toRestorePaths } from './restore-fresh';

const JOIN_TIMEOUT_MS = 45_000;
const ENABLED_UNITS_DIR = '/etc/systemd/system/multi-user.target.wants';

/** The file contains the name of the set-aside folder. */
const handoverFile = ({ dataDir }: ReplicaPaths): string => join(dataDir, 'node-handover');

/** Obtains the node's identity. Throws the errors of `joinAsNode`, after which this host remains a replica. */
export const joinReplicaAsNode = async (
  paths: ReplicaPaths,
  node: { readonly name: string; readonly invitation: Invitation },
  signal: AbortSignal,
): Promise<void> => {
  const dir = getAgentDir(paths.dataDir);
  await checkRestoreTarget(toRestorePaths(paths), { replacesData: true, keys: null });
  await mkdir(dir, { recursive: true, mode: 0o700 });
  await writeFileAtomic(handoverFile(paths), setAsideFolderName(Date.now()));
  try {
    await joinAsNode({ ...node, dir }, withTimeout(signal, JOIN_TIMEOUT_MS));
  } catch (error) {
    await removeFile(handoverFile(paths));
    throw error;
  }
};

/** Moves the replica's data to the set-aside directory if this host has joined as a node. Returns whether it has. */
export const retireReplica = async (paths: ReplicaPaths): Promise<boolean> => {
  const folder = await readFileIfExists(handoverFile(paths)).catch(() => null);
  if (folder === null) return false;
  const lock = await acquireLock(join(paths.dataDir, 'quorated.lock'));
  try {
    if ((await readNodeIdentity(getAgentDir(paths.dataDir))) === null) {
      await removeFile(handoverFile(paths));
      return false;
    }
    await reapOrphan(paths.etcdDataDir);
    await setAside(listMemberFiles(toInstallPaths(paths)), folder);
    return true;
  } finally {
    await lock.release();
  }
};

/** Replaces the replica's unit with the agent's unit, now and at every boot. */
export const switchToAgentUnit = async (paths: ReplicaPaths): Promise<void> => {
  await systemctl('enable', '--quiet', AGENT_UNIT);
  await systemctl('disable', '--quiet', DAEMON_UNIT);
  // If a power failure undid only the change of the units, the replica would create a new cluster.
  await syncDirectory(ENABLED_UNITS_DIR);
  await systemctl('start', '--no-block', AGENT_UNIT);
  await removeFile(handoverFile(paths));
};
