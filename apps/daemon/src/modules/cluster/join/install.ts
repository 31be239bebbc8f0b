/**
 * Installs the cluster's join response on the joining host: sets the old data aside, then writes the CA, the
 * certificates and the identity. Both the installation and its rollback can be resumed after a crash.
 */
import { mkdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { pathExists, writeFileAtomic, writeFilesAtomic } from '@quorate/kit/atomic-file';
import type { Failpoint } from '@quorate/kit/failpoint';
import { chooseSetAsideFolder, restoreSetAside, setAside } from '@quorate/kit/set-aside';
import { leafFiles } from '@quorate/pki/leaf-files';
import { readIdentity } from '../supervisor/identity';
import { type JoinerState, loadJoinKey, writeJoinerState } from './joiner-state';

/** The locations of the files that make up a replica's identity and data. */
export type InstallPaths = {
  readonly dataDir: string;
  readonly etcdDir: string;
  readonly caCertFile: string;
  readonly caKeyFile: string;
  readonly clusterKeyFile: string;
  readonly pkiDir: string;
};

export type InstallDeps = {
  readonly paths: InstallPaths;
  readonly nowMs: number;
  readonly failpoint: Failpoint;
  readonly report: (line: string) => void;
  /** Writes `identity.json`, which is the last file of the installation. */
  readonly writeIdentity: (state: JoinerState) => Promise<void>;
};

/**
 * Returns the directory that etcd creates inside its data directory. This directory is the one that is set aside,
 * because the data directory itself may be a mount point, which cannot be renamed.
 */
export const etcdMemberDir = ({ etcdDir }: Pick<InstallPaths, 'etcdDir'>): string => join(etcdDir, 'member');

const historyDir = ({ dataDir }: InstallPaths): string => join(dataDir, 'history');

/** Lists the files and directories that tie this host to a cluster. */
export const listMemberFiles = (paths: InstallPaths): { dataDir: string; items: string[] } => ({
  dataDir: paths.dataDir,
  items: [
    ...new Set([
      join(paths.dataDir, 'identity.json'),
      etcdMemberDir(paths),
      paths.pkiDir,
      paths.clusterKeyFile,
      paths.caKeyFile,
      paths.caCertFile,
      join(paths.dataDir, 'members.json'),
      // Cached credentials of the old cluster are not valid in the new one.
      join(paths.dataDir, 'access-cache.json'),
      join(paths.dataDir, 'setup-secret'),
      // Information about generations applies only to the old cluster.
      join(paths.dataDir, 'newer-generation.json'),
      join(paths.dataDir, 'recovery'),
      join(paths.dataDir, 'suspension.json'),
      join(paths.dataDir, 'settings.json'),
      // The other replicas would copy the metrics of the old cluster.
      historyDir(paths),
    ]),
  ],
});

/** Installs an admitted join, or resumes an interrupted installation. Returns the updated join state. */
export const installJoinResponse = async (deps: InstallDeps, state: JoinerState): Promise<JoinerState> => {
  const { response } = state;
  if (response === null)
    throw new AppError('INTERNAL', {
      message: 'cannot install the cluster certificates, because the cluster has not responded to the join request yet',
    });
  const writeCa = async () => writeFileAtomic(await ensureParentDirectory(deps.paths.caCertFile), response.caCertPem);
  if (state.phase === 'installed' || state.phase === 'started') {
    // An operator may have deleted the CA to start over, but the cluster has already admitted this member.
    if (!(await pathExists(deps.paths.caCertFile))) await writeCa();
    return state;
  }
  const cleared = state.phase === 'cleared' ? state : await setOldDataAside(deps, state);
  await writeCa();
  const keyPem = await loadJoinKey(deps.paths.dataDir);
  const files = leafFiles(deps.paths.pkiDir);
  const leaves = {
    peer: response.certificates.peerPem,
    replica: response.certificates.replicaPem,
    server: response.certificates.serverPem,
  };
  await ensureParentDirectory(files.peer.certFile);
  await writeFilesAtomic(
    (['peer', 'replica', 'server'] as const).flatMap((kind) => [
      // Append the CA to the leaf, so that a client that knows only the fingerprint can verify it. etcd already has the
      // CA.
      [
        files[kind].certFile,
        kind === 'peer' ? leaves[kind] : `${leaves[kind].trimEnd()}\n${response.caCertPem}`,
      ] as const,
      [files[kind].keyFile, keyPem] as const,
    ]),
  );
  await deps.writeIdentity(cleared);
  const installed = await writeJoinerState(deps.paths.dataDir, { ...cleared, phase: 'installed' });
  deps.failpoint('joiner:installed');
  return installed;
};

/**
 * Sets the old data aside. The folder name is saved before the first file moves, and the phase changes only after the
 * last file has moved, so a retry never sets new files aside with the old ones. The metrics history stays in place if
 * the old identity shows that it belongs to the same cluster.
 */
const setOldDataAside = async (deps: InstallDeps, state: JoinerState): Promise<JoinerState> => {
  const folder = state.setAside ?? (await chooseSetAsideFolder(deps.paths.dataDir, deps.nowMs));
  const stateWithFolder = await writeJoinerState(deps.paths.dataDir, { ...state, setAside: folder });
  const identity = await readIdentity(deps.paths.dataDir).catch(() => null);
  const keepsHistory = identity !== null && identity.clusterId === state.response?.clusterId;
  const { dataDir, items } = listMemberFiles(deps.paths);
  const oldItems = items.filter((item) => !keepsHistory || item !== historyDir(deps.paths));
  const moved = await setAside({ dataDir, items: oldItems }, folder);
  if (moved.length > 0)
    deps.report(`moved the previous local data to ${join(deps.paths.dataDir, 'set-aside', folder)}`);
  const cleared = await writeJoinerState(deps.paths.dataDir, { ...stateWithFolder, phase: 'cleared' });
  deps.failpoint('joiner:cleared');
  return cleared;
};

/**
 * Removes the new member's files and restores the old data. The phase is saved before each of the two steps, so a retry
 * never removes files that were already restored.
 *
 * @returns Whether any old data was restored.
 */
export const uninstall = async (paths: InstallPaths, state: JoinerState): Promise<boolean> => {
  const memberFiles = listMemberFiles(paths);
  if (hasNewFiles(state)) {
    await writeJoinerState(paths.dataDir, { ...state, phase: 'undoing' });
    for (const item of memberFiles.items) await rm(item, { recursive: true, force: true });
  }
  const { setAside: folder } = await writeJoinerState(paths.dataDir, { ...state, phase: 'restoring' });
  return folder === null ? false : (await restoreSetAside(memberFiles, folder)).length > 0;
};

/** Returns whether the files in place belong to the new member, which is the case from the `cleared` phase on. */
const hasNewFiles = ({ phase }: JoinerState): boolean =>
  phase === 'cleared' || phase === 'installed' || phase === 'started' || phase === 'undoing';

const ensureParentDirectory = async (file: string): Promise<string> => {
  await mkdir(dirname(file), { recursive: true, mode: 0o700 });
  return file;
};
