/**
 * Connects CA rotation to the running replica: the API operations, the loop on each replica, and the exchange of new
 * keys between voters.
 */
import type { CaRotationOutput, TrustedCasSchema } from '@quorate/core/api/ca-rotation';
import { isRotating } from '@quorate/core/cluster/ca-rotation';
import type { HealthView } from '@quorate/core/health/health-view';
import { type RotationKeyRequest, type RotationKeyResponse, RotationKeyResponseSchema } from '@quorate/core/join/wire';
import { requireVoter } from '@quorate/etcd/require-voter';
import { runLoop } from '@quorate/kit/loop';
import { createClusterCa } from '@quorate/pki/ca';
import { type CaTrust, readFormerCas } from '@quorate/pki/ca-trust';
import type { ClusterCa, PeerIdentity } from '@quorate/pki/types';
import type { z } from 'zod';
import type { ServiceContext } from '../../../platform/context';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { type CaRotationDeps, createCaRotation } from './ca-rotation';
import { type ReplicaCaRotationDeps, readCaKey, reconcileCaRotation } from './ca-rotation-replica';
import { createCaRotationStore, watchCaRotation } from './ca-rotation-store';

/** The loop interval. While no rotation is in progress, a watch wakes the loop when one starts. */
const LOOP_INTERVAL_MS = { busy: 1_000, idle: 15_000 };
const REQUEST_TIMEOUT_MS = 2_000;
/** The delay before a restart, which lets pending responses be sent. */
const RESTART_DELAY_MS = 100;

export type CaRotationContext = Pick<
  ServiceContext,
  | 'agentState'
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
  /** The CAs that this run has trusted since startup. */
  readonly trust: Pick<CaTrust, 'fingerprints'>;
  /** Reloads the credentials after the certificates or the CA changed on disk. */
  readonly reloadPki: (ca: ClusterCa) => Promise<void>;
  readonly setCaRotation: (rotation: HealthView['caRotation']) => void;
};

type CaRotationServiceDeps = {
  /** Returns whether a cluster restore is in progress. */
  readonly isRestoring: () => boolean;
  /** Returns whether an upgrade is restarting replicas. */
  readonly isUpgrading: (signal: AbortSignal) => Promise<boolean>;
  /** Returns the key file line for a cluster key that this replica has, or null. */
  readonly getKeyLine: (keyId: string) => Promise<string | null>;
};

/** The service that rotates the cluster CA without downtime. */
export type CaRotationService = {
  readonly rotation: (signal: AbortSignal) => Promise<CaRotationOutput>;
  /** Starts a rotation and resolves immediately. The rotation continues in the background. */
  readonly start: (
    input: { readonly confirm: string; readonly hold: boolean },
    mutation: AuditedMutationContext,
  ) => Promise<CaRotationOutput>;
  /** Resumes a paused rotation. */
  readonly resume: (mutation: AuditedMutationContext) => Promise<CaRotationOutput>;
  readonly abort: (mutation: AuditedMutationContext) => Promise<CaRotationOutput>;
  /** Returns the CA certificates that clients must currently trust. */
  readonly trusted: (signal: AbortSignal) => Promise<z.output<typeof TrustedCasSchema>>;
  /** Returns the fingerprint of the current CA if `fingerprint` belongs to a former CA, or null otherwise. */
  readonly findSuccessor: (fingerprint: string) => Promise<string | null>;
  /**
   * Checks that a host may join.
   *
   * @throws AppError `CONFLICT` if a rotation is in progress.
   */
  readonly requireNoRotation: (signal: AbortSignal) => Promise<void>;
  /**
   * Returns a current or upcoming CA key or cluster key to another voter. The key is null if this replica does not have
   * it.
   *
   * @throws AppError `FORBIDDEN` if the peer is not a voter.
   */
  readonly getKeyForPeer: (
    request: RotationKeyRequest,
    peer: PeerIdentity,
    signal: AbortSignal,
  ) => Promise<RotationKeyResponse>;
  /**
   * Starts the loop. `renewCertificates` reissues this replica's certificates if they do not come from its current CA.
   */
  readonly follow: (renewCertificates: () => Promise<void>) => void;
};

/** Creates the CA rotation service. Its loop does not run until `follow` is called. */
export const createCaRotationService = (
  context: CaRotationContext,
  { getKeyLine, ...activityChecks }: CaRotationServiceDeps,
): CaRotationService => {
  const logger = context.logger.child({ component: 'ca-rotation' });
  const files = { certFile: context.paths.caCertFile, keyFile: context.paths.caKeyFile };
  const store = createCaRotationStore(context.etcd);
  const coordinator = createCaRotation({ ...createCoordinatorDeps(context), ...activityChecks, store, logger });
  const createReplicaDeps = (renewCertificates: () => Promise<void>): ReplicaCaRotationDeps => ({
    store,
    files,
    self: context.self,
    ca: context.ca,
    trusted: context.trust.fingerprints,
    startingFingerprint: coordinator.startingFingerprint,
    fetchKey: (fingerprint, signal) => fetchRotationKey(context, { kind: 'ca', fingerprint }, signal),
    activateCa: async (ca) => {
      await context.reloadPki(ca);
      await renewCertificates();
    },
    mayRestart: () => context.agentState() !== 'starting',
    restart: () => context.restart('ca-rotated', RESTART_DELAY_MS),
    failpoint: context.failpoint,
    logger,
  });

  const findSuccessor = async (fingerprint: string): Promise<string | null> =>
    (await readFormerCas(files.certFile)).includes(fingerprint.toLowerCase()) ? context.ca().fingerprint : null;

  return {
    rotation: async (signal) => ({ rotation: await coordinator.status(signal) }),
    trusted: async (signal) => ({ certificates: [...(await coordinator.trusted(signal))] }),
    findSuccessor,
    start: async ({ confirm, hold }, { actor, idempotency, audit, signal }) => {
      const rotation = await coordinator.start(
        { by: actor.name, confirm, hold, id: idempotency.seed('ca rotation').toString('hex').slice(0, 16) },
        signal,
      );
      audit.change({
        target: rotation.id,
        before: { ca: rotation.from.fingerprint },
        after: { ca: rotation.to.fingerprint },
      });
      return { rotation: await coordinator.status(signal) };
    },
    resume: async ({ audit, signal }) => {
      const rotation = await coordinator.resume(signal);
      audit.change({ target: rotation.id, after: { phase: rotation.phase } });
      return { rotation: await coordinator.status(signal) };
    },
    abort: async ({ actor, audit, signal }) => {
      const rotation = await coordinator.abort(actor.name, signal);
      audit.change({ target: rotation.id, after: { phase: rotation.phase } });
      return { rotation: await coordinator.status(signal) };
    },
    follow: (renewCertificates) => {
      const replicaDeps = createReplicaDeps(renewCertificates);
      let isInProgress = false;
      const run = async (signal: AbortSignal): Promise<void> => {
        const rotation = await reconcileCaRotation(replicaDeps, signal);
        isInProgress = rotation !== null && isRotating(rotation);
        if (isInProgress && context.observer.feed.get().leaderId === context.self().memberId)
          await coordinator.lead(signal);
        const status = isInProgress ? await coordinator.status(signal) : null;
        const isFinished = status === null || !isRotating(status);
        context.setCaRotation(
          isFinished
            ? null
            : { phase: status.phase, now: status.now, isHeld: status.isHeld, phaseAtMs: Date.parse(status.phaseSince) },
        );
      };
      runLoop({
        name: 'CA rotation',
        everyMs: () => (isInProgress ? LOOP_INTERVAL_MS.busy : LOOP_INTERVAL_MS.idle),
        idleMarker: () => (isInProgress ? null : context.observer.idleMarker()),
        wake: watchCaRotation(context.etcd, context.signal),
        signal: context.signal,
        logger,
        run,
      });
    },
    requireNoRotation: coordinator.requireNoRotation,
    getKeyForPeer: async (request, peer, signal) => {
      await requireVoter(context.etcd, peer.memberName, signal);
      const key =
        request.kind === 'ca'
          ? await readCaKey({ files, ca: context.ca }, request.fingerprint)
          : await getKeyLine(request.keyId);
      if (key !== null) logger.info({ to: peer.memberName, kind: request.kind }, 'sent a rotated key to a voter');
      return { key };
    },
  };
};

const createCoordinatorDeps = (
  context: CaRotationContext,
): Omit<CaRotationDeps, 'isRestoring' | 'isUpgrading' | 'store' | 'logger'> => ({
  certFile: context.paths.caCertFile,
  ca: context.ca,
  members: () =>
    context.observer.feed.get().members.map(({ id, name, phase, role, isLeader, isSelf }) => ({
      id,
      name,
      isReady: phase === 'ready',
      isSlow: phase === 'slow',
      isLeader,
      isSelf,
      isVoter: role !== 'learner',
    })),
  joins: () => context.observer.feed.get().joins.length,
  createCa: (clusterId) => createClusterCa({ now: context.clock.now, clusterId }),
  clock: context.clock,
  recordEvent: context.events.record,
});

/** Requests a key from the other replicas in turn. Returns the first key received, or null if none provides it. */
export const fetchRotationKey = async (
  context: Pick<ServiceContext, 'client' | 'otherReplicaUrls'>,
  body: RotationKeyRequest,
  signal: AbortSignal,
): Promise<string | null> => {
  for (const url of context.otherReplicaUrls([])) {
    const call = {
      url,
      method: 'POST' as const,
      path: '/v1/replica/rotation-key',
      body,
      schema: RotationKeyResponseSchema,
      signal,
      timeoutMs: REQUEST_TIMEOUT_MS,
    };
    const response = await context
      .client()
      .call(call)
      .catch(() => null);
    signal.throwIfAborted();
    if (response !== null && response.key !== null) return response.key;
  }
  return null;
};
