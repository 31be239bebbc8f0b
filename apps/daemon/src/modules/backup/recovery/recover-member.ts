/**
 * Makes this host the one member of a new generation, and takes that back. Owns the order of steps and `recovery/state.json`; whether it may be done is
 * decided before (`core/recovery/recovery-plan.ts`). Whoever calls holds the lock of the data directory.
 *
 * Each step may be repeated: killed anywhere, the same call finishes. The survivor's data are only read until those that replace them have served once.
 */
import { cp, mkdir, rename, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { highest } from '@quorate/core/restore/revision-bump';
import { reapOrphan } from '@quorate/etcd/orphan';
import { syncDirectory } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import { holdsSetAside, nameSetAside, putBack, setAside } from '@quorate/kit/set-aside';
import { type RebuildDeps, rebuildMember, rebuiltMemberDir } from './rebuild-member';
import { type RecoveryState, readRecoveryState, recoveryDirOf, writeRecoveryState } from './recovery-state';

export type RecoverDeps = RebuildDeps & {
  readonly clock: Pick<Clock, 'now'>;
  readonly paths: { readonly dataDir: string; readonly etcdDir: string; readonly pkiDir: string };
  /** The highest revision that this host is known to have served from data that were taken back. */
  readonly reached?: bigint;
  /** Writes identity.json of the new generation. */
  readonly writeIdentity: (generation: number) => Promise<void>;
};

export type RecoverWish = {
  readonly memberName: string;
  readonly peerUrl: string;
  readonly clusterToken: string;
  readonly fromGeneration: number;
  readonly toGeneration: number;
  readonly losses: readonly string[];
};

/** Begins a recovery, or goes on with the one that was begun. Resolves to its end. */
export const recoverMember = async (deps: RecoverDeps, wish: RecoverWish): Promise<RecoveryState> => {
  let state = await proveRecovery(deps, wish);
  if (state.phase === 'proven' || state.phase === 'clearing') state = await clear(deps, state);
  if (state.phase === 'cleared') state = await install(deps, state);
  return state;
};

/** The part that takes long and moves nothing: the new member lies ready and has served once. */
export const proveRecovery = async (deps: RecoverDeps, wish: RecoverWish): Promise<RecoveryState> => {
  const state = await begin(deps, wish);
  return state.phase === 'begun' ? rebuild(deps, { state, clusterToken: wish.clusterToken }) : state;
};

/** Puts the data of the old generation back; those of the new one are set aside. Throws NOT_FOUND when there is nothing to undo. */
export const undoRecovery = async (deps: RecoverDeps): Promise<RecoveryState> => {
  const { dataDir, etcdDir } = deps.paths;
  const found = await readRecoveryState(dataDir);
  if (found === null || found.phase === 'undone')
    throw new AppError('NOT_FOUND', {
      message: 'no recovery has been performed on this host',
      hint: 'There is nothing to undo.',
    });
  await reapOrphan(etcdDir);
  const returning = await beginUndo(deps, found);
  if (returning.folder !== null) await putBack(itemsOf(deps), returning.folder);
  deps.failpoint('recover:returned');
  const undone = await writeRecoveryState(dataDir, { ...returning, phase: 'undone', folder: null, proof: null });
  await rm(workDirOf(deps), { recursive: true, force: true });
  return undone;
};

/** Up to `returning`: from there on the folder of the old data empties. A member that has never served is not kept. */
const beginUndo = async (deps: RecoverDeps, found: RecoveryState): Promise<RecoveryState> => {
  const { dataDir } = deps.paths;
  if (found.phase === 'returning') return found;
  if (found.folder !== null && found.phase !== 'clearing' && !(await holdsSetAside(dataDir, found.folder)))
    throw new AppError('NOT_FOUND', {
      message: `cannot restore the data from before the recovery, because set-aside/${found.folder} no longer exists`,
      hint: 'There is nothing to undo.',
    });
  let state = found;
  if (state.phase === 'done') {
    state = await writeRecoveryState(dataDir, {
      ...state,
      phase: 'undoing',
      undoneFolder: folderFor(deps, state.toGeneration),
    });
    deps.failpoint('recover:undoing');
  }
  if (state.undoneFolder !== null) await setAside(itemsOf(deps), state.undoneFolder);
  const returning = await writeRecoveryState(dataDir, { ...state, phase: 'returning' });
  deps.failpoint('recover:returning');
  return returning;
};

/** Sorts by time; the generation tells two of the same second apart. */
const folderFor = (deps: RecoverDeps, generation: number): string => `${nameSetAside(deps.clock.now())}-g${generation}`;

const workDirOf = (deps: RecoverDeps): string => join(recoveryDirOf(deps.paths.dataDir), 'work');
const memberDirOf = (deps: RecoverDeps): string => join(deps.paths.etcdDir, 'member');

/** What differs between the generations, who else belongs to them included. CA and cluster key stay: they are the cluster's. */
const itemsOf = (deps: RecoverDeps): { dataDir: string; items: string[] } => ({
  dataDir: deps.paths.dataDir,
  items: [
    ...['identity.json', 'members.json'].map((file) => join(deps.paths.dataDir, file)),
    memberDirOf(deps),
    deps.paths.pkiDir,
  ],
});

const begin = async (deps: RecoverDeps, wish: RecoverWish): Promise<RecoveryState> => {
  const { dataDir, etcdDir } = deps.paths;
  const found = await readRecoveryState(dataDir);
  if (found?.phase === 'undoing' || found?.phase === 'returning')
    throw new AppError('RECOVERY_UNFINISHED', {
      message: 'a previous recovery on this host has been only partly undone',
      hint: 'Run "quorated recover undo" again to finish undoing the recovery.',
    });
  if (found !== null && found.phase !== 'done' && found.phase !== 'undone') return found;
  await refuseOtherVolume(dataDir, etcdDir);
  await reapOrphan(etcdDir);
  await mkdir(recoveryDirOf(dataDir), { recursive: true, mode: 0o700 });
  const { memberName, peerUrl, fromGeneration, toGeneration } = wish;
  const state = await writeRecoveryState(dataDir, {
    v: 1,
    phase: 'begun',
    startedAtMs: deps.clock.now(),
    memberName,
    peerUrl,
    fromGeneration,
    toGeneration,
    losses: [...wish.losses],
    proof: null,
    firstRevision: found?.firstRevision,
    folder: null,
    undoneFolder: null,
  });
  deps.failpoint('recover:begun');
  return state;
};

/** Setting aside is a rename. */
const refuseOtherVolume = async (dataDir: string, etcdDir: string): Promise<void> => {
  const [one, other] = await Promise.all([stat(dataDir), stat(join(etcdDir, 'member'))]);
  if (one.dev === other.dev) return;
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
  const reached = highest([deps.reached ?? 0n, BigInt(state.firstRevision ?? 0)]);
  const made = await rebuildMember(deps, {
    etcdDir: deps.paths.etcdDir,
    workDir: workDirOf(deps),
    name,
    peerUrl,
    clusterToken,
    reached,
  });
  const proven = await writeRecoveryState(deps.paths.dataDir, { ...state, phase: 'proven', ...made });
  deps.failpoint('recover:proven');
  return proven;
};

/** The folder is named before the first file moves, and the phase changes after the last one did: new data never follow the old ones. */
const clear = async (deps: RecoverDeps, state: RecoveryState): Promise<RecoveryState> => {
  const { dataDir } = deps.paths;
  const folder = state.folder ?? folderFor(deps, state.fromGeneration);
  const named = await writeRecoveryState(dataDir, { ...state, phase: 'clearing', folder });
  deps.failpoint('recover:clearing');
  await setAside(itemsOf(deps), folder);
  deps.report(`moved the previous data to ${join(dataDir, 'set-aside', folder)}`);
  const cleared = await writeRecoveryState(dataDir, { ...named, phase: 'cleared' });
  deps.failpoint('recover:cleared');
  return cleared;
};

const install = async (deps: RecoverDeps, state: RecoveryState): Promise<RecoveryState> => {
  const member = memberDirOf(deps);
  const rebuilt = rebuiltMemberDir(workDirOf(deps));
  if (await exists(rebuilt)) await moveDirectory(rebuilt, member);
  deps.failpoint('recover:installed');
  await deps.writeIdentity(state.toGeneration);
  const done = await writeRecoveryState(deps.paths.dataDir, { ...state, phase: 'done' });
  deps.failpoint('recover:done');
  await rm(workDirOf(deps), { recursive: true, force: true });
  return done;
};

/** A rename; across file systems a whole copy first, so that what stands at `to` is always complete. */
const moveDirectory = async (from: string, to: string): Promise<void> => {
  await mkdir(dirname(to), { recursive: true, mode: 0o700 });
  await rename(from, to).catch(async (error: unknown) => {
    if (!(error instanceof Error && 'code' in error && error.code === 'EXDEV')) throw error;
    await cp(from, `${to}.new`, { recursive: true });
    await rename(`${to}.new`, to);
  });
  await syncDirectory(dirname(to));
};

const exists = (path: string): Promise<boolean> =>
  stat(path).then(
    () => true,
    () => false,
  );
