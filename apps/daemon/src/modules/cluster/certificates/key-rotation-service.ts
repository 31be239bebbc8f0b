/** Connects cluster key rotation to the running replica: the API operations and the loop on each voter. */
import type { KeyRotationOutput } from '@quorate/core/api/key-rotation';
import { runLoop } from '@quorate/kit/loop';
import type { StoredClusterKey } from '@quorate/pki/cluster-key';
import type { ServiceContext } from '../../../platform/context';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { fetchRotationKey } from './ca-rotation-service';
import { createKeyRotation, type KeyRotator } from './key-rotation';
import { createKeyRotationStore, watchKeyRotation } from './key-rotation-store';

/** The loop interval. While no rotation is in progress, a watch wakes the loop when one starts. */
const LOOP_INTERVAL_MS = { busy: 1_000, idle: 15_000 };

export type KeyRotationContext = Pick<
  ServiceContext,
  | 'client'
  | 'clock'
  | 'etcd'
  | 'events'
  | 'failpoint'
  | 'logger'
  | 'observer'
  | 'otherReplicaUrls'
  | 'paths'
  | 'self'
  | 'signal'
> & {
  /** Makes the running replica use these keys. */
  readonly setClusterKey: (keys: StoredClusterKey) => void;
};

/** The service that rotates the cluster key without downtime. */
export type KeyRotationService = Pick<KeyRotator, 'getKeyLine'> & {
  readonly rotation: (signal: AbortSignal) => Promise<KeyRotationOutput>;
  /** Starts a rotation and resolves immediately. The rotation continues in the background. */
  readonly start: (mutation: AuditedMutationContext) => Promise<KeyRotationOutput>;
  /** Starts the loop that applies a rotation on this replica and, on the leader, advances it. */
  readonly follow: () => void;
};

/** Creates the key rotation service. Its loop does not run until `follow` is called. */
export const createKeyRotationService = (context: KeyRotationContext): KeyRotationService => {
  const logger = context.logger.child({ component: 'key-rotation' });
  const rotator = createKeyRotation({
    store: createKeyRotationStore(context.etcd),
    file: context.paths.clusterKeyFile,
    self: () => ({ memberId: context.self().memberId, name: context.self().name }),
    members: () =>
      context.observer.feed.get().members.map(({ id, name, role }) => ({ id, name, isVoter: role !== 'learner' })),
    use: context.setClusterKey,
    fetchKey: (keyId, signal) => fetchRotationKey(context, { kind: 'cluster-key', keyId }, signal),
    clock: context.clock,
    logger,
    failpoint: context.failpoint,
    recordEvent: context.events.record,
  });
  return {
    getKeyLine: rotator.getKeyLine,
    rotation: async (signal) => ({ rotation: await rotator.status(signal) }),
    start: async ({ actor, idempotency, audit, signal }) => {
      const rotation = await rotator.start(
        { by: actor.name, id: idempotency.seed('cluster key rotation').toString('hex').slice(0, 16) },
        signal,
      );
      audit.change({ target: rotation.to, before: { keyId: rotation.from }, after: { keyId: rotation.to } });
      return { rotation: await rotator.status(signal) };
    },
    follow: () => {
      let isInProgress = false;
      const run = async (signal: AbortSignal): Promise<void> => {
        isInProgress = await rotator.follow(signal);
        if (isInProgress && context.observer.feed.get().leaderId === context.self().memberId)
          await rotator.lead(signal);
      };
      runLoop({
        name: 'key rotation',
        everyMs: () => (isInProgress ? LOOP_INTERVAL_MS.busy : LOOP_INTERVAL_MS.idle),
        idleMarker: () => (isInProgress ? null : context.observer.idleMarker()),
        wake: watchKeyRotation(context.etcd, context.signal),
        signal: context.signal,
        logger,
        run,
      });
    },
  };
};
