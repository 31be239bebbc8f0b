/**
 * Performs a join on the joining host when the daemon starts, resuming from the saved join state until the member's
 * files are installed. Also rolls a failed join back. See DESIGN.md.
 */

import assert from 'node:assert/strict';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { KnownMember } from '@quorate/core/join/known-member';
import type { Joiner } from '@quorate/core/join/wire';
import { shellCommand } from '@quorate/core/steps/advice';
import { hasSetAsideData } from '@quorate/kit/set-aside';
import { readUserTextIfExists } from '@quorate/kit/user-file';
import { publicKeySha256 } from '@quorate/pki/chain';
import { type InstallPaths, installJoinResponse, uninstall } from './install';
import {
  type JoinerState,
  loadJoinKey,
  newJoinerState,
  readJoinerState,
  removeJoinerState,
  writeJoinerState,
} from './joiner-state';
import type { JoiningHost } from './joining-host';
import { type AbortResult, notifyAbort } from './notify-abort';
import { runPreflight } from './preflight';
import {
  type AdmissionDeps,
  type JoinTicket,
  openSession,
  requestAdmission,
  toPreflightError,
} from './request-admission';

const DEFAULT_ABORT_REASON = 'the joining host aborted the join';

/** The cluster to join and the token to use. `timeoutMs` limits the wait for an unavailable cluster. */
export type JoinRequest = {
  readonly urls: readonly string[];
  readonly caFingerprint: string;
  readonly token: { readonly text: string } | { readonly path: string };
  readonly timeoutMs: number;
};

/** The identity that this host has in the cluster after the join. */
export type JoinedIdentity = {
  readonly clusterId: string;
  readonly memberName: string;
  readonly generation: number;
  readonly generationSinceMs: number | null;
  readonly joinId: string;
};

export type RunJoinDeps = AdmissionDeps & {
  /** Saves the member list, which this replica uses until it has observed the members itself. */
  readonly rememberMembers: (members: readonly KnownMember[]) => Promise<void>;
  readonly writeIdentity: (identity: JoinedIdentity) => Promise<void>;
};

/** The joining host and the cluster that it joins. */
export type JoinTask = { readonly host: JoiningHost; readonly request: JoinRequest };
type AdmitTask = JoinTask & { readonly state: JoinerState };

/**
 * Advances the join from its saved phase to `installed`.
 *
 * @returns The join state, and the member list for etcd's `--initial-cluster` flag.
 */
export const runJoin = async (
  deps: RunJoinDeps,
  { host, request }: JoinTask,
  signal: AbortSignal,
): Promise<{ state: JoinerState; initialCluster: string }> => {
  let state =
    (await readJoinerState(host.paths.dataDir)) ??
    (await writeJoinerState(host.paths.dataDir, newJoinerState(host.name, false)));
  deps.failpoint('joiner:reserved');
  if (state.phase === 'requested') state = await admit(deps, { host, request, state }, signal);
  const installed = await installJoinResponse(
    {
      paths: host.paths,
      nowMs: deps.clock.now(),
      failpoint: deps.failpoint,
      report: deps.report,
      writeIdentity: async ({ response, joinId, name }) => {
        if (response === null) return;
        await deps.rememberMembers(response.members);
        const { clusterId, generation, generationSinceMs } = response;
        await deps.writeIdentity({ clusterId, memberName: name, generation, generationSinceMs, joinId });
      },
    },
    state,
  );
  assert(installed.response, 'an installed join has a response');
  return { state: installed, initialCluster: installed.response.initialCluster };
};

/**
 * Requests admission. If the cluster has rolled the join back in the meantime, starts again once with a new join ID.
 */
const admit = async (deps: RunJoinDeps, task: AdmitTask, signal: AbortSignal): Promise<JoinerState> => {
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
  deps: RunJoinDeps,
  { host, request, state }: AdmitTask,
  signal: AbortSignal,
): Promise<JoinerState> => {
  const ticket: JoinTicket = {
    urls: request.urls,
    token: await readToken(request.token),
    caFingerprint: request.caFingerprint,
  };
  const initialSession = await openSession(deps, { ...ticket, timeoutMs: request.timeoutMs }, signal);
  initialSession.client.close();
  const keyPem = await loadJoinKey(host.paths.dataDir);
  const joiner = describeJoiner(host, state, keyPem);
  const response = await requestAdmission(
    deps,
    {
      ticket,
      joiner,
      keyPem,
      timeoutMs: request.timeoutMs,
      prepare: async (session) => {
        const { checks, response } = await runPreflight(
          { clock: deps.clock },
          { session, ticket, joiner, host },
          signal,
        );
        for (const check of checks)
          deps.report(`${check.verdict.padEnd(4)} ${check.id} (${check.side}): ${check.detail}`);
        const failure = toPreflightError(checks);
        if (failure) throw failure;
        return response;
      },
    },
    signal,
  );
  deps.report(`admitted as learner ${response.memberId}`);
  const admitted = await writeJoinerState(host.paths.dataDir, { ...state, phase: 'admitted', response });
  deps.failpoint('joiner:learner-added');
  return admitted;
};

/** Builds the description of this host that is sent in prepare and commit requests. */
export const describeJoiner = (host: JoiningHost, state: JoinerState, keyPem: string): Joiner => ({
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

/** Notifies the cluster that this host aborts its join, in any phase (see `notify-abort.ts`). Never throws. */
export const releaseReservation = async (
  deps: Pick<AdmissionDeps, 'clock'>,
  {
    dataDir,
    request,
    reason = DEFAULT_ABORT_REASON,
  }: {
    readonly dataDir: string;
    readonly request: Pick<JoinRequest, 'urls' | 'caFingerprint' | 'token'>;
    readonly reason?: string;
  },
): Promise<AbortResult> => {
  const token = await readToken(request.token).catch(() => null);
  return notifyAbort(deps, {
    dataDir,
    ticket: { urls: request.urls, caFingerprint: request.caFingerprint, token },
    reason,
  });
};

const readToken = async (token: JoinRequest['token']): Promise<string> => {
  if ('text' in token) return token.text.trim();
  const text = await readUserTextIfExists(token.path);
  if (text !== null && text.trim() !== '') return text.trim();
  throw new AppError('JOIN_TOKEN_INVALID', {
    message: text === null ? `the token file ${token.path} does not exist` : `the token file ${token.path} is empty`,
    hint: `Run ${shellCommand('host add')} on a replica of the cluster, and write the token to the token file.`,
  });
};

/** Returns the state of the join in progress, or null if there is none. Completes an interrupted rollback first. */
export const readPendingJoin = async (paths: InstallPaths): Promise<JoinerState | null> => {
  const state = await readJoinerState(paths.dataDir);
  if (state?.phase !== 'undoing' && state?.phase !== 'restoring') return state;
  await undoLocally(paths);
  return null;
};

/**
 * Rolls a join back on this host: removes the installed files and the join state, and restores the data that was set
 * aside. Returns whether any old data was restored.
 */
export const undoLocally = async (paths: InstallPaths): Promise<boolean> => {
  const state = await readJoinerState(paths.dataDir);
  if (!state) return false;
  const restored = await uninstall(paths, state);
  await removeJoinerState(paths.dataDir);
  return restored;
};

/** Returns whether this host has data from before the join, either still in place or set aside by this join. */
export const hasOldData = async (
  paths: InstallPaths,
  state: JoinerState,
  identity: { readonly joinId: string | null } | null,
): Promise<boolean> =>
  (identity !== null && identity.joinId !== state.joinId) ||
  (state.setAside !== null && (await hasSetAsideData(paths.dataDir, state.setAside)));
