/** Replacing the CA: the loop of this replica, what leads it, what people ask, and what other hosts do. */
import type { CaRotationOutput, TrustedCasSchema } from '@quorate/core/api/ca-rotation';
import { isRotating } from '@quorate/core/cluster/ca-rotation';
import type { HealthView } from '@quorate/core/health/evaluate';
import { type RotationKeyRequest, type RotationKeyResponse, RotationKeyResponseSchema } from '@quorate/core/join/wire';
import { requireVoter } from '@quorate/etcd/require-voter';
import { runLoop } from '@quorate/kit/loop';
import type { ClusterCa, PeerIdentity } from '@quorate/pki/api';
import { createClusterCa } from '@quorate/pki/ca';
import { type CaTrust, readFormerCas } from '@quorate/pki/ca-trust';
import type { z } from 'zod';
import type { Here } from '../../../platform/context';
import type { AuditedChange } from '../../../platform/store/txn';
import type { Upgrades } from '../upgrade/service';
import { type CaRotationDeps, createCaRotation } from './ca-rotation';
import { createCaRotationStore, watchCaRotation } from './ca-rotation-store';
import { followCaRotation, type OwnCaRotationDeps, readCaKey } from './own-ca-rotation';

/** Between turns while one is under way; otherwise the watch says when one begins. */
const TURN_EVERY_MS = { busy: 1_000, idle: 15_000 };
const ASK_MS = 2_000;
/** Between the turn that decides it and the restart: what is answered meanwhile leaves. */
const RESTART_AFTER_MS = 100;

export type CaHere = Pick<
  Here,
  | 'ca'
  | 'client'
  | 'clock'
  | 'etcd'
  | 'events'
  | 'failpoint'
  | 'logger'
  | 'observer'
  | 'otherReplicaUrls'
  | 'paths'
  | 'restart'
  | 'self'
  | 'signal'
> & {
  /** The CAs that this run began to trust. */
  readonly trust: Pick<CaTrust, 'fingerprints'>;
  /** After certificates or CA changed on disk. */
  readonly reloadPki: (ca: ClusterCa) => Promise<void>;
  readonly setCaRotation: (rotation: HealthView['caRotation']) => void;
};

type Given = {
  /** A restore of the whole cluster is under way. */
  readonly isRestoring: () => boolean;
  /** An upgrade restarts replicas. */
  readonly isUpgrading: Upgrades['isMoving'];
  /** The line of a cluster key that is here. */
  readonly keyLine: (keyId: string) => Promise<string | null>;
};

/** Replacing the CA of the cluster while it serves. */
export type CaRoom = {
  readonly rotation: (signal: AbortSignal) => Promise<CaRotationOutput>;
  /** Resolves once it has begun; it goes on by itself. */
  readonly start: (
    input: { readonly confirm: string; readonly hold: boolean },
    change: AuditedChange,
  ) => Promise<CaRotationOutput>;
  /** Lets one go on that is held. */
  readonly resume: (change: AuditedChange) => Promise<CaRotationOutput>;
  readonly abort: (change: AuditedChange) => Promise<CaRotationOutput>;
  /** Whom clients have to trust now. */
  readonly trusted: (signal: AbortSignal) => Promise<z.output<typeof TrustedCasSchema>>;
  /** Fingerprint of the present CA when that one came before it; null: it did not. */
  readonly successorOf: (fingerprint: string) => Promise<string | null>;
  /** Throws CONFLICT while one is under way: nobody is let in then. */
  readonly requireNone: (signal: AbortSignal) => Promise<void>;
  /** The key that is about to be the cluster's, or is, for another voter. Throws FORBIDDEN for everybody else. Null: it is not here. */
  readonly keyFor: (
    request: RotationKeyRequest,
    peer: PeerIdentity,
    signal: AbortSignal,
  ) => Promise<RotationKeyResponse>;
  /** Starts the loop. `renewLeaves` issues the certificates of this replica anew where they are not of its CA. */
  readonly follow: (renewLeaves: () => Promise<void>) => void;
};

export const openCaRotation = (here: CaHere, { keyLine, ...underWay }: Given): CaRoom => {
  const logger = here.logger.child({ component: 'ca-rotation' });
  const files = { certFile: here.paths.caCertFile, keyFile: here.paths.caKeyFile };
  const store = createCaRotationStore(here.etcd);
  const room = createCaRotation({ ...leadDeps(here), ...underWay, store, logger });
  const deps = (renewLeaves: () => Promise<void>): OwnCaRotationDeps => ({
    store,
    files,
    self: here.self,
    ca: here.ca,
    trusted: here.trust.fingerprints,
    beginning: room.beginning,
    fetchKey: (fingerprint, signal) => fetchRotationKey(here, { kind: 'ca', fingerprint }, signal),
    takeUp: async (ca) => {
      await here.reloadPki(ca);
      await renewLeaves();
    },
    restart: () => here.restart('ca-rotated', RESTART_AFTER_MS),
    failpoint: here.failpoint,
    logger,
  });

  const successorOf = async (fingerprint: string): Promise<string | null> =>
    (await readFormerCas(files.certFile)).includes(fingerprint.toLowerCase()) ? here.ca().fingerprint : null;

  return {
    rotation: async (signal) => ({ rotation: await room.status(signal) }),
    trusted: async (signal) => ({ certificates: [...(await room.trusted(signal))] }),
    successorOf,
    start: async ({ confirm, hold }, { actor, once, audit, signal }) => {
      const rotation = await room.start(
        { by: actor.name, confirm, hold, id: once.seed('ca rotation').toString('hex').slice(0, 16) },
        signal,
      );
      audit.change({
        target: rotation.id,
        before: { ca: rotation.from.fingerprint },
        after: { ca: rotation.to.fingerprint },
      });
      return { rotation: await room.status(signal) };
    },
    resume: async ({ audit, signal }) => {
      const rotation = await room.resume(signal);
      audit.change({ target: rotation.id, after: { phase: rotation.phase } });
      return { rotation: await room.status(signal) };
    },
    abort: async ({ actor, audit, signal }) => {
      const rotation = await room.abort(actor.name, signal);
      audit.change({ target: rotation.id, after: { phase: rotation.phase } });
      return { rotation: await room.status(signal) };
    },
    follow: (renewLeaves) => {
      const own = deps(renewLeaves);
      let isUnderWay = false;
      const run = async (signal: AbortSignal): Promise<void> => {
        const rotation = await followCaRotation(own, signal);
        isUnderWay = rotation !== null && isRotating(rotation);
        if (isUnderWay && here.observer.feed.get().leaderId === here.self().memberId) await room.lead(signal);
        const status = isUnderWay ? await room.status(signal) : null;
        const isOver = status === null || !isRotating(status);
        here.setCaRotation(
          isOver
            ? null
            : { phase: status.phase, now: status.now, isHeld: status.isHeld, phaseAtMs: Date.parse(status.phaseSince) },
        );
      };
      runLoop({
        name: 'CA rotation',
        everyMs: () => (isUnderWay ? TURN_EVERY_MS.busy : TURN_EVERY_MS.idle),
        calm: () => (isUnderWay ? null : here.observer.calm()),
        wake: watchCaRotation(here.etcd, here.signal),
        signal: here.signal,
        logger,
        run,
      });
    },
    requireNone: room.requireNone,
    keyFor: async (request, peer, signal) => {
      await requireVoter(here.etcd, peer.memberName, signal);
      const key =
        request.kind === 'ca'
          ? await readCaKey({ files, ca: here.ca }, request.fingerprint)
          : await keyLine(request.keyId);
      if (key !== null) logger.info({ to: peer.memberName, kind: request.kind }, 'sent a rotated key to a voter');
      return { key };
    },
  };
};

const leadDeps = (here: CaHere): Omit<CaRotationDeps, 'isRestoring' | 'isUpgrading' | 'store' | 'logger'> => ({
  certFile: here.paths.caCertFile,
  ca: here.ca,
  members: () =>
    here.observer.feed.get().members.map(({ id, name, phase, role, isLeader, isSelf }) => ({
      id,
      name,
      isReady: phase === 'ready',
      isLeader,
      isSelf,
      isVoter: role !== 'learner',
    })),
  joins: () => here.observer.feed.get().joins.length,
  createCa: (clusterId) => createClusterCa({ now: here.clock.now, clusterId }),
  clock: here.clock,
  recordEvent: here.events.record,
});

/** From the first voter that has it; null when none gives it now. */
export const fetchRotationKey = async (
  here: Pick<Here, 'client' | 'otherReplicaUrls'>,
  body: RotationKeyRequest,
  signal: AbortSignal,
): Promise<string | null> => {
  for (const url of here.otherReplicaUrls([])) {
    const call = {
      url,
      method: 'POST' as const,
      path: '/v1/replica/rotation-key',
      body,
      schema: RotationKeyResponseSchema,
      signal,
      timeoutMs: ASK_MS,
    };
    const answer = await here
      .client()
      .call(call)
      .catch(() => null);
    signal.throwIfAborted();
    if (answer !== null && answer.key !== null) return answer.key;
  }
  return null;
};
