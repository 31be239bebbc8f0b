/**
 * Keeps a cluster that returns from an outage from starting HA VMs that a recovered cluster may still run. The data of
 * this cluster does not show that a voter was recovered during the outage, or that the recovery was undone.
 */
import { NODE_GENERATION_PATH, NodeGenerationSchema } from '@quorate/core/compute/node-wire';
import { withTimeout } from '@quorate/kit/abort';
import type { ServiceContext } from '../../../platform/context';
import type { UndoGate } from '../../backup/recovery/undo-gate';

type GuardContext = Pick<ServiceContext, 'client' | 'generation' | 'self' | 'signal'> & {
  readonly clock: Pick<ServiceContext['clock'], 'monotonic'>;
  readonly undoGate: Pick<UndoGate, 'getAwaitedReplica'>;
  readonly observer: Pick<ServiceContext['observer'], 'feed' | 'members'>;
};
type GuardOptions = {
  /** Returns the HA lease that this replica grants, and the longest one that a node may hold, in milliseconds. */
  readonly getLease: () => { readonly grantedMs: number; readonly longestMs: number };
  /** Returns true until this replica has blocked new claims for its own undone recovery. */
  readonly hasUnsettledUndo: () => Promise<boolean>;
};

const PEER_TIMEOUT_MS = 2_000;

/**
 * Starts following the quorum. The returned function says whether new claims are safe. That is the case once every
 * other voter has confirmed that it has no unsettled undo, or one lease period after the outage. An outage is the start
 * of the guard, or a loss of the quorum that is long enough for a recovered cluster to grant a claim.
 */
export const startUndoGuard = (context: GuardContext, { getLease, hasUnsettledUndo }: GuardOptions) => {
  const { clock, observer } = context;
  let lostAtMs: number | null = Number.NEGATIVE_INFINITY;
  /** Null once the voters have confirmed the last outage. */
  let resumedAtMs: number | null = null;
  const isInOutage = (): boolean => lostAtMs !== null && clock.monotonic() - lostAtMs >= getLease().grantedMs;
  const noteQuorum = (hasQuorum: boolean): void => {
    if (hasQuorum && isInOutage()) resumedAtMs = clock.monotonic();
    lostAtMs = hasQuorum ? null : (lostAtMs ?? clock.monotonic());
  };
  noteQuorum(observer.feed.get().quorum.hasQuorum);
  const follow = async (): Promise<void> => {
    for await (const { quorum } of observer.feed.watch(context.signal)) noteQuorum(quorum.hasQuorum);
  };
  void follow().catch(() => undefined);

  const isSettled = async (url: string | null, signal: AbortSignal): Promise<boolean> => {
    if (url === null) return false;
    const request = { url, method: 'GET', path: NODE_GENERATION_PATH, schema: NodeGenerationSchema } as const;
    return context
      .client()
      .call({ ...request, signal: withTimeout(signal, PEER_TIMEOUT_MS) })
      .then(
        (peer) => peer.generation === context.generation && !peer.hasUnsettledUndo,
        () => false,
      );
  };
  return async (signal: AbortSignal): Promise<boolean> => {
    // No time limit applies to a known undo, because the recovered cluster may have suspended HA.
    if (context.undoGate.getAwaitedReplica() !== null || (await hasUnsettledUndo())) return false;
    const checkedOutage = resumedAtMs;
    if (!isInOutage() && (checkedOutage === null || clock.monotonic() - checkedOutage >= getLease().longestMs))
      return true;
    const voters = observer.members().filter(({ id, role }) => role === 'voter' && id !== context.self().memberId);
    if ((await Promise.all(voters.map(({ replicaUrl }) => isSettled(replicaUrl, signal)))).includes(false))
      return false;
    if (resumedAtMs === checkedOutage) resumedAtMs = null;
    return true;
  };
};
