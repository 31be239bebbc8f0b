/**
 * Runs a join at boot, from whatever the sidecar says to an installed member; and takes a failed one back. See DESIGN.md.
 */
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { KnownMember } from '@quorate/core/join/known-member';
import type { Joiner } from '@quorate/core/join/wire';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { holdsSetAside } from '@quorate/kit/set-aside';
import { publicKeySha256 } from '@quorate/pki/chain';
import { type InstallPaths, installAnswer, uninstall } from './install';
import {
  type JoinerState,
  loadJoinKey,
  newJoinerState,
  readJoinerState,
  removeJoinerState,
  writeJoinerState,
} from './joiner-state';
import type { JoinHost } from './joining-host';
import { runPreflight } from './preflight';
import { checksError, type JoinTicket, openSession, type RedeemDeps, redeem } from './redeem';
import { type Told, tellUndone } from './tell-undone';

const GAVE_UP = 'the joining host aborted the join';

export type JoinRequest = {
  readonly urls: readonly string[];
  readonly caFingerprint: string;
  readonly token: { readonly text: string } | { readonly path: string };
  readonly patienceMs: number;
};

/** Who this host is from now on. */
export type JoinedIdentity = {
  readonly clusterId: string;
  readonly memberName: string;
  readonly generation: number;
  readonly generationSinceMs: number | null;
  readonly joinId: string;
};

export type JoinHostDeps = RedeemDeps & {
  /** The others, until this replica has heard of them itself. */
  readonly rememberMembers: (members: readonly KnownMember[]) => Promise<void>;
  readonly writeIdentity: (identity: JoinedIdentity) => Promise<void>;
};

/** Who joins, and with what. */
export type JoinTask = { readonly host: JoinHost; readonly request: JoinRequest };
type AdmitTask = JoinTask & { readonly state: JoinerState };

/** Brings this host to `installed`, from wherever it is. Resolves to the state and the member list for etcd's --initial-cluster. */
export const runJoin = async (
  deps: JoinHostDeps,
  { host, request }: JoinTask,
  signal: AbortSignal,
): Promise<{ state: JoinerState; initialCluster: string }> => {
  let state =
    (await readJoinerState(host.paths.dataDir)) ??
    (await writeJoinerState(host.paths.dataDir, newJoinerState(host.name, false)));
  deps.failpoint('joiner:reserved');
  if (state.phase === 'requested') state = await admit(deps, { host, request, state }, signal);
  const installed = await installAnswer(
    {
      paths: host.paths,
      nowMs: deps.clock.now(),
      failpoint: deps.failpoint,
      report: deps.report,
      writeIdentity: async ({ answer, joinId, name }) => {
        if (answer === null) return;
        await deps.rememberMembers(answer.members);
        const { clusterId, generation, generationSinceMs } = answer;
        await deps.writeIdentity({ clusterId, memberName: name, generation, generationSinceMs, joinId });
      },
    },
    state,
  );
  return { state: installed, initialCluster: installed.answer?.initialCluster ?? '' };
};

/** Asks until admitted. A join that the cluster undid meanwhile is begun anew, once, under a new id. */
const admit = async (deps: JoinHostDeps, task: AdmitTask, signal: AbortSignal): Promise<JoinerState> => {
  try {
    return await admitOnce(deps, task, signal);
  } catch (error) {
    if (!isAppError(error, 'JOIN_NOT_ACTIVE')) throw error;
    deps.report(`${error.message}; restarting the join`);
    const { dataDir } = task.host.paths;
    await removeJoinerState(dataDir);
    const state = await writeJoinerState(dataDir, newJoinerState(task.host.name, task.state.replaceLocalData));
    return admitOnce(deps, { ...task, state }, signal);
  }
};

const admitOnce = async (
  deps: JoinHostDeps,
  { host, request, state }: AdmitTask,
  signal: AbortSignal,
): Promise<JoinerState> => {
  const ticket: JoinTicket = {
    urls: request.urls,
    token: await readToken(request.token),
    caFingerprint: request.caFingerprint,
  };
  const first = await openSession(deps, { ...ticket, patienceMs: request.patienceMs }, signal);
  first.client.close();
  const keyPem = await loadJoinKey(host.paths.dataDir, first.caCertPem);
  const joiner = describeJoiner(host, state, keyPem);
  const answer = await redeem(
    deps,
    {
      ticket,
      joiner,
      keyPem,
      patienceMs: request.patienceMs,
      prepare: async (session) => {
        const { checks, response } = await runPreflight(
          { clock: deps.clock },
          { session, ticket, joiner, host },
          signal,
        );
        for (const check of checks)
          deps.report(`${check.verdict.padEnd(4)} ${check.id} (${check.side}): ${check.detail}`);
        const failure = checksError(checks);
        if (failure) throw failure;
        return response;
      },
    },
    signal,
  );
  deps.report(`admitted as learner ${answer.memberId}`);
  const admitted = await writeJoinerState(host.paths.dataDir, { ...state, phase: 'admitted', answer });
  deps.failpoint('joiner:learner-added');
  return admitted;
};

/** How this host introduces itself. */
export const describeJoiner = (host: JoinHost, state: JoinerState, keyPem: string): Joiner => ({
  joinId: state.joinId,
  name: host.name,
  peerUrl: host.urls.peer,
  replicaUrl: host.urls.replica,
  publicUrl: host.urls.public,
  publicKeySha256: publicKeySha256(keyPem),
  clusterToken: host.clusterToken,
  versions: host.versions,
  timers: host.timers,
});

/** Tells the cluster that this host gives its join up, in whatever phase it is (`tell-undone.ts`). Never throws. */
export const releaseReservation = async (
  deps: Pick<RedeemDeps, 'clock'>,
  {
    dataDir,
    request,
    reason = GAVE_UP,
  }: {
    readonly dataDir: string;
    readonly request: Pick<JoinRequest, 'urls' | 'caFingerprint' | 'token'>;
    readonly reason?: string;
  },
): Promise<Told> => {
  const token = await readToken(request.token).catch(() => null);
  return tellUndone(deps, {
    dataDir,
    ticket: { urls: request.urls, caFingerprint: request.caFingerprint, token },
    reason,
  });
};

const readToken = async (token: JoinRequest['token']): Promise<string> => {
  if ('text' in token) return token.text.trim();
  const text = await readFileIfExists(token.path);
  if (text !== null && text.trim() !== '') return text.trim();
  throw new AppError('JOIN_TOKEN_INVALID', {
    message: text === null ? `the token file ${token.path} does not exist` : `the token file ${token.path} is empty`,
    hint: 'Run "quorate cluster join-token create" on a replica of the cluster, and write the token to the token file.',
  });
};

/** The join that is under way; null when there is none. One whose undo was interrupted is taken back first. */
export const readPendingJoin = async (paths: InstallPaths): Promise<JoinerState | null> => {
  const state = await readJoinerState(paths.dataDir);
  if (state?.phase !== 'undoing' && state?.phase !== 'restoring') return state;
  await undoLocally(paths);
  return null;
};

/** Takes a join back on this host: what it installed goes, what was set aside returns. Resolves to whether old data is back. */
export const undoLocally = async (paths: InstallPaths): Promise<boolean> => {
  const state = await readJoinerState(paths.dataDir);
  if (!state) return false;
  const restored = await uninstall(paths, state);
  await removeJoinerState(paths.dataDir);
  return restored;
};

/** True when this host has something to go back to: data of its own that still stands, or that this join set aside. */
export const hasOldData = async (
  paths: InstallPaths,
  state: JoinerState,
  identity: { readonly joinId: string | null } | null,
): Promise<boolean> =>
  (identity !== null && identity.joinId !== state.joinId) ||
  (state.setAside !== null && (await holdsSetAside(paths.dataDir, state.setAside)));
