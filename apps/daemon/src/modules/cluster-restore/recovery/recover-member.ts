/**
 * Performs a quorum recovery, which makes this host the only member of a new generation. This file
 * defines the order of the steps and maintains `recovery/state.json`. The caller must have checked that the recovery is
 * allowed (`@quorate/core/cluster-restore/recovery/recovery-plan`) and must hold the lock on the data directory.
 *
 * Every step is idempotent, so repeating a call finishes it after a crash at any point. The survivor's data is not
 * modified until etcd has started successfully with its replacement.
 */
import { cp, mkdir, rename, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { maxRevision } from '@quorate/core/cluster-restore/restore/revision-bump';
import { AppError } from '@quorate/core/errors/app-error';
import { reapOrphan } from '@quorate/etcd/orphan';
import { pathExists, syncDirectory } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import { setAside, setAsideFolderName } from '@quorate/kit/set-aside';
import { type RebuildDeps, rebuildMember, rebuiltMemberDir } from './rebuild-member';
import {
  type RecoveryState,
  readRecoveryState,
  recoveryDirPath,
  workDirPath,
  writeRecoveryState,
} from './recovery-state';

export type RecoverDeps = RebuildDeps & {
  readonly clock: Pick<Clock, 'now'>;
  readonly paths: { readonly dataDir: string; readonly etcdDir: string; readonly pkiDir: string };
  /** The highest revision that this host is known to have served from data that was later rolled back. */
  readonly reached?: bigint;
  /** Writes `identity.json` for the new generation. */
  readonly writeIdentity: (generation: number) => Promise<void>;
};

/** The parameters of a recovery. `losses` describes the possible data loss that the user accepted. */
export type RecoveryParams = {
  readonly memberName: string;
  readonly peerUrl: string;
  readonly clusterToken: string;
  readonly fromGeneration: number;
  readonly toGeneration: number;
  readonly losses: readonly string[];
};

/** Starts a recovery or resumes an unfinished one, and returns its final state. */
export const recoverMember = async (deps: RecoverDeps, params: RecoveryParams): Promise<RecoveryState> => {
  let state = await prepareRecovery(deps, params);
  if (state.phase === 'verified' || state.phase === 'clearing') state = await setOldDataAside(deps, state);
  if (state.phase === 'cleared') state = await install(deps, state);
  return state;
};

/**
 * Runs the slow part of a recovery, which moves no data. Afterward, the new member is ready and verified (phase
 * `verified`).
 */
export const prepareRecovery = async (deps: RecoverDeps, params: RecoveryParams): Promise<RecoveryState> => {
  const state = await loadOrCreateState(deps, params);
  return state.phase === 'started' ? rebuild(deps, { state, clusterToken: params.clusterToken }) : state;
};

/**
 * Returns the name of a set-aside folder. Names sort by time, and the generation distinguishes folders from the same
 * second.
 */
const newSetAsideFolder = (deps: RecoverDeps, generation: number): string =>
  `${setAsideFolderName(deps.clock.now())}-g${generation}`;

const memberDirPath = (deps: RecoverDeps): string => join(deps.paths.etcdDir, 'member');

/**
 * Lists the paths that are specific to a generation, including the member list. The CA and the cluster key stay,
 * because they belong to the cluster.
 */
const listGenerationFiles = (deps: RecoverDeps): { dataDir: string; items: string[] } => ({
  dataDir: deps.paths.dataDir,
  items: [
    ...['identity.json', 'members.json'].map((file) => join(deps.paths.dataDir, file)),
    memberDirPath(deps),
    deps.paths.pkiDir,
  ],
});

const loadOrCreateState = async (deps: RecoverDeps, params: RecoveryParams): Promise<RecoveryState> => {
  const { dataDir, etcdDir } = deps.paths;
  const existing = await readRecoveryState(dataDir);
  if (existing !== null && existing.phase !== 'done' && existing.phase !== 'undone') return existing;
  await assertSameFileSystem(dataDir, etcdDir);
  await reapOrphan(etcdDir);
  await mkdir(recoveryDirPath(dataDir), { recursive: true, mode: 0o700 });
  const { memberName, peerUrl, fromGeneration, toGeneration } = params;
  const state = await writeRecoveryState(dataDir, {
    v: 1,
    phase: 'started',
    startedAtMs: deps.clock.now(),
    memberName,
    peerUrl,
    fromGeneration,
    toGeneration,
    losses: [...params.losses],
    summary: null,
    firstRevision: existing?.firstRevision,
    folder: null,
  });
  deps.failpoint('recover:started');
  return state;
};

/** Checks that both directories are on the same file system, because data is set aside with a rename. */
const assertSameFileSystem = async (dataDir: string, etcdDir: string): Promise<void> => {
  const [dataDirStats, memberStats] = await Promise.all([stat(dataDir), stat(join(etcdDir, 'member'))]);
  if (dataDirStats.dev === memberStats.dev) return;
  throw new AppError('RECOVERY_REFUSED', {
    message: `the data in ${etcdDir} cannot be moved to ${dataDir}, which is on a different file system`,
    hint: 'Move etcd.data_dir to the same file system as data_dir, and move it back after the recovery.',
  });
};

const rebuild = async (
  deps: RecoverDeps,
  { state, clusterToken }: { state: RecoveryState; clusterToken: string },
): Promise<RecoveryState> => {
  const { memberName: name, peerUrl } = state;
  const reached = maxRevision([deps.reached ?? 0n, BigInt(state.firstRevision ?? 0)]);
  const result = await rebuildMember(deps, {
    etcdDir: deps.paths.etcdDir,
    workDir: workDirPath(deps.paths.dataDir),
    name,
    peerUrl,
    clusterToken,
    reached,
  });
  const proven = await writeRecoveryState(deps.paths.dataDir, { ...state, phase: 'verified', ...result });
  deps.failpoint('recover:verified');
  return proven;
};

/**
 * Moves the old data to a set-aside folder. The folder's name is saved before the first move, and the phase changes
 * after the last one, so that a retry never moves new data into that folder.
 */
const setOldDataAside = async (deps: RecoverDeps, state: RecoveryState): Promise<RecoveryState> => {
  const { dataDir } = deps.paths;
  const folder = state.folder ?? newSetAsideFolder(deps, state.fromGeneration);
  const clearing = await writeRecoveryState(dataDir, { ...state, phase: 'clearing', folder });
  deps.failpoint('recover:clearing');
  await setAside(listGenerationFiles(deps), folder);
  deps.report(`moved the previous data to ${join(dataDir, 'set-aside', folder)}`);
  const cleared = await writeRecoveryState(dataDir, { ...clearing, phase: 'cleared' });
  deps.failpoint('recover:cleared');
  return cleared;
};

const install = async (deps: RecoverDeps, state: RecoveryState): Promise<RecoveryState> => {
  const member = memberDirPath(deps);
  const rebuilt = rebuiltMemberDir(workDirPath(deps.paths.dataDir));
  if (await pathExists(rebuilt)) await moveDirectory(rebuilt, member);
  deps.failpoint('recover:installed');
  await deps.writeIdentity(state.toGeneration);
  const done = await writeRecoveryState(deps.paths.dataDir, { ...state, phase: 'done' });
  deps.failpoint('recover:done');
  await rm(workDirPath(deps.paths.dataDir), { recursive: true, force: true });
  return done;
};

/** Renames a directory. Across file systems, it copies to a temporary name first, so that `to` is never incomplete. */
const moveDirectory = async (from: string, to: string): Promise<void> => {
  await mkdir(dirname(to), { recursive: true, mode: 0o700 });
  await rename(from, to).catch(async (error: unknown) => {
    if (!(error instanceof Error && 'code' in error && error.code === 'EXDEV')) throw error;
    await cp(from, `${to}.new`, { recursive: true });
    await rename(`${to}.new`, to);
  });
  await syncDirectory(dirname(to));
};
