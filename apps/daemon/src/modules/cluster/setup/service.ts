/**
 * Lets a new replica join a cluster or recover a site instead of creating its first administrator. Both operations
 * replace the replica's empty cluster. See DESIGN.md.
 */
import type { SetupJoinInput, SetupJoinOutput, SetupRecoverInput, SetupStatus } from '@quorate/core/api/setup';
import type { RecoveryKitContent } from '@quorate/core/cluster-restore/recovery/kit';
import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import { type Invitation, mayRunVms, parseInvitation } from '@quorate/core/join/invitation';
import type { Logger } from '@quorate/kit/logger';
import { createMutex } from '@quorate/kit/mutex';
import { decryptKit, parseKit } from '@quorate/pki/recovery-kit';
import type { PushedJoinHandler } from '../join/pushed-join-handler';

/** An unauthenticated request. `from` is the caller's IP address. */
type Caller = { readonly from: string; readonly signal: AbortSignal };
export type Recovery = Pick<SetupRecoverInput, 's3' | 'backup'> & {
  readonly kit: RecoveryKitContent;
  readonly report: (line: string) => void;
};

export type SetupDeps = {
  readonly logger: Pick<Logger, 'warn'>;
  /** The name under which this host joins by default. */
  readonly hostName: string;
  /** Counts the attempt, and throws `SETUP_DONE`, `SETUP_SECRET_INVALID` or `RATE_LIMITED`. */
  readonly verifySecret: (secret: string, caller: Caller) => Promise<unknown>;
  /** Throws `JOIN_LOCAL_DATA` if the replica has users, data or other hosts, which `data.found` lists. */
  readonly requireFresh: (signal: AbortSignal) => Promise<void>;
  readonly pushedJoin: PushedJoinHandler;
  /** Obtains the certificate of a node, and then restarts the host as a node. */
  readonly joinAsNode: (node: { name: string; invitation: Invitation }, signal: AbortSignal) => Promise<void>;
  /** Stages the restored data, and then restarts the replica with that data. After an error, the host is unchanged. */
  readonly restore: (recovery: Recovery) => Promise<void>;
  readonly toDashboardUrl: (replicaUrl: string) => string;
};

const MAX_LINES = 200;

export const createSetupService = (deps: SetupDeps) => {
  const withLock = createMutex();
  /** The state of the operation that this run has accepted. It is null until there is one. */
  let current: SetupStatus | null = null;
  /**
   * Runs an operation after the checks of any other operation have finished.
   *
   * @throws AppError `CONFLICT` if an accepted join or recovery is about to replace this replica's cluster.
   */
  const whileIdle = <T>(operation: () => Promise<T>, signal: AbortSignal): Promise<T> =>
    withLock(async () => {
      if (current === null || current.phase === 'failed') return operation();
      throw new AppError('CONFLICT', {
        message: 'this host is already joining a cluster or recovering a site',
        hint: 'Wait until the host has restarted.',
      });
    }, signal);
  const whileFresh = <T>(operation: () => Promise<T>, signal: AbortSignal): Promise<T> =>
    whileIdle(async () => {
      await deps.requireFresh(signal);
      return operation();
    }, signal);

  /** Joins without the setup secret, for a caller that root has authorized. Throws the errors of a pushed join. */
  const joinWithInvitation = (input: Omit<SetupJoinInput, 'secret'>, signal: AbortSignal): Promise<SetupJoinOutput> =>
    whileFresh(async () => {
      const output = await requestJoin(deps, input, signal);
      current = { phase: 'restarting', lines: [], error: null };
      return output;
    }, signal);

  const runRecovery = async (recovery: Omit<Recovery, 'report'>): Promise<void> => {
    const lines: string[] = [];
    current = { phase: 'running', lines, error: null };
    try {
      await deps.restore({ ...recovery, report: (line) => void (lines.length < MAX_LINES && lines.push(line)) });
      current = { phase: 'restarting', lines, error: null };
    } catch (thrown) {
      const error = toAppError(thrown);
      const chain = errorChain(error);
      deps.logger.warn({ code: error.code, chain }, 'failed to recover the site');
      current = { phase: 'failed', lines, error: { code: error.code, message: chain.join(': '), hint: error.hint } };
    }
  };

  const readStatus = async (): Promise<SetupStatus> => {
    if (current !== null) return current;
    // A join can also fail after the restart.
    const { phase, lines, error } = await deps.pushedJoin.state();
    if (phase === 'failed') return { phase, lines, error };
    return { phase: phase === 'pending' ? 'running' : 'idle', lines: [], error: null };
  };

  return {
    whileIdle,
    joinWithInvitation,
    readStatus,
    /** Runs the checks of a join, and restarts the host if they pass. */
    join: async ({ secret, ...input }: SetupJoinInput, caller: Caller): Promise<SetupJoinOutput> => {
      await deps.verifySecret(secret, caller);
      return joinWithInvitation(input, caller.signal);
    },
    /**
     * Decrypts the recovery kit, and starts the recovery in the background.
     *
     * @throws AppError `RECOVERY_KIT_UNREADABLE` or `RECOVERY_KIT_REFUSED`. `status` reports all later errors.
     */
    recover: async (input: SetupRecoverInput, caller: Caller): Promise<SetupStatus> => {
      await deps.verifySecret(input.secret, caller);
      return whileFresh(async () => {
        const kit = await decryptKit(await parseKit(input.kit, 'the selected file'), input.passphrase);
        void runRecovery({ kit, s3: input.s3, backup: input.backup });
        return readStatus();
      }, caller.signal);
    },
    status: async ({ secret }: { readonly secret: string }, caller: Caller): Promise<SetupStatus> => {
      await deps.verifySecret(secret, caller);
      return readStatus();
    },
  };
};
export type SetupService = ReturnType<typeof createSetupService>;

const requestJoin = async (
  deps: SetupDeps,
  input: Omit<SetupJoinInput, 'secret'>,
  signal: AbortSignal,
): Promise<SetupJoinOutput> => {
  const invitation = parseInvitation(input.invitation);
  const { urls: cpUrls, token, caFingerprint, clusterToken, role = 'replica' } = invitation;
  const name = input.name ?? invitation.name ?? deps.hostName;
  const request = { cpUrls, token, caFingerprint, clusterToken, name, force: false, checkOnly: false };
  if (role === 'node') await deps.joinAsNode({ name, invitation }, signal);
  else await deps.pushedJoin.join(mayRunVms(invitation) ? request : { ...request, vms: false }, signal);
  return { name, role, clusterUrl: deps.toDashboardUrl(cpUrls[0] ?? '') };
};
