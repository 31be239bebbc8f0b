/** Replacing the cluster key: the loop of this voter, what leads it, and what people ask. */
import type { KeyRotationOutput } from '@quorate/core/api/key-rotation';
import { runLoop } from '@quorate/kit/loop';
import type { StoredClusterKey } from '@quorate/pki/cluster-key';
import type { Here } from '../../../platform/context';
import type { AuditedChange } from '../../../platform/store/txn';
import { createKeyRotation, type KeyRotationDeps, type KeyRotationRoom } from './key-rotation';
import { createKeyRotationStore, watchKeyRotation } from './key-rotation-store';
import { fetchRotationKey } from './open-ca-rotation';

/** Between turns while one is under way; otherwise the watch says when one begins. */
const TURN_EVERY_MS = { busy: 1_000, idle: 15_000 };

export type KeyHere = Pick<
  Here,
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
  /** From now on this run uses these keys. */
  readonly setClusterKey: (keys: StoredClusterKey) => void;
};

/** Replacing the cluster key while it serves. */
export type ClusterKeyRoom = Pick<KeyRotationRoom, 'lineOf'> & {
  readonly rotation: (signal: AbortSignal) => Promise<KeyRotationOutput>;
  /** Resolves once it has begun; it goes on by itself. */
  readonly start: (change: AuditedChange) => Promise<KeyRotationOutput>;
  /** Starts the loop. */
  readonly follow: () => void;
};

export const openKeyRotation = (here: KeyHere, { contexts }: Pick<KeyRotationDeps, 'contexts'>): ClusterKeyRoom => {
  const logger = here.logger.child({ component: 'key-rotation' });
  const room = createKeyRotation({
    store: createKeyRotationStore(here.etcd),
    file: here.paths.clusterKeyFile,
    self: () => ({ memberId: here.self().memberId, name: here.self().name }),
    members: () =>
      here.observer.feed.get().members.map(({ id, name, role }) => ({ id, name, isVoter: role !== 'learner' })),
    use: here.setClusterKey,
    fetchKey: (keyId, signal) => fetchRotationKey(here, { kind: 'cluster-key', keyId }, signal),
    contexts,
    clock: here.clock,
    logger,
    failpoint: here.failpoint,
    recordEvent: here.events.record,
  });
  return {
    lineOf: room.lineOf,
    rotation: async (signal) => ({ rotation: await room.status(signal) }),
    start: async ({ actor, once, audit, signal }) => {
      const rotation = await room.start(
        { by: actor.name, id: once.seed('cluster key rotation').toString('hex').slice(0, 16) },
        signal,
      );
      audit.change({ target: rotation.to, before: { keyId: rotation.from }, after: { keyId: rotation.to } });
      return { rotation: await room.status(signal) };
    },
    follow: () => {
      let isUnderWay = false;
      const run = async (signal: AbortSignal): Promise<void> => {
        isUnderWay = await room.follow(signal);
        if (isUnderWay && here.observer.feed.get().leaderId === here.self().memberId) await room.lead(signal);
      };
      runLoop({
        name: 'key rotation',
        everyMs: () => (isUnderWay ? TURN_EVERY_MS.busy : TURN_EVERY_MS.idle),
        calm: () => (isUnderWay ? null : here.observer.calm()),
        wake: watchKeyRotation(here.etcd, here.signal),
        signal: here.signal,
        logger,
        run,
      });
    },
  };
};
