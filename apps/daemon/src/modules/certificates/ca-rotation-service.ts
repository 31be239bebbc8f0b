import type { CaRotationData } from '@quorate/core/cluster/ca-rotation';
import { errorChain } from '@quorate/core/errors/app-error';
import type { HealthView } from '@quorate/core/health/health-view';
import { type RotationKeyRequest, type RotationKeyResponse, RotationKeyResponseSchema } from '@quorate/core/join/wire';
import { requireVoter } from '@quorate/etcd/require-voter';
import { createClusterCa } from '@quorate/pki/ca';
import { type CaTrust, readFormerCas } from '@quorate/pki/ca-trust';
import type { ClusterCa, PeerIdentity } from '@quorate/pki/types';
import type { ServiceContext } from '../../platform/context';
import type { Operation } from '../../platform/operations/definition';
import { createCaRotation, toCaRotation } from './ca-rotation';
import { type ReplicaCaRotationDeps, readCaKey, reconcileCaRotation } from './ca-rotation-replica';
import { createCaRotationStore } from './ca-rotation-store';
import { readKeyLine } from './key-rotation';

const REQUEST_TIMEOUT_MS = 2_000;
/** The delay before a restart, which lets pending responses be sent. */
const RESTART_DELAY_MS = 100;

export type CaRotationContext = Pick<
  ServiceContext,
  | 'ca'
  | 'client'
  | 'clock'
  | 'etcd'
  | 'failpoint'
  | 'logger'
  | 'observer'
  | 'operations'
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

/** Creates the CA rotation service. This replica takes no part in a rotation until `follow` is called. */
export const createCaRotationService = (context: CaRotationContext) => {
  const logger = context.logger.child({ component: 'ca-rotation' });
  const files = { certFile: context.paths.caCertFile, keyFile: context.paths.caKeyFile };
  const store = createCaRotationStore(context.etcd);
  let replicaDeps: ReplicaCaRotationDeps | null = null;
  const { findOpen, startingFingerprint, trusted, start, requireNoRotation } = createCaRotation({
    operations: context.operations,
    store,
    certFile: files.certFile,
    ca: context.ca,
    members: () =>
      context.observer.feed.get().members.map(({ id, name, phase, role, isLeader }) => ({
        id,
        name,
        isReady: phase === 'ready',
        isSlow: phase === 'slow',
        isLeader,
        isVoter: role !== 'learner',
      })),
    joins: () => context.observer.feed.get().joins.length,
    createCa: (clusterId) => createClusterCa({ now: context.clock.now, clusterId }),
    follow: async (operation, signal) => {
      context.setCaRotation(operation ? toHealthFacts(operation) : null);
      if (replicaDeps === null || operation?.isSuspended) return;
      await reconcileCaRotation(replicaDeps, operation ? toCaRotation(operation) : null, signal);
    },
  });
  return {
    start,
    requireNoRotation,
    /** Returns the CA certificates that clients must currently trust. */
    trusted: async (signal: AbortSignal) => ({ certificates: await trusted(signal) }),
    /** Returns the fingerprint of the current CA if `fingerprint` belongs to a former CA, or null otherwise. */
    findSuccessor: async (fingerprint: string): Promise<string | null> =>
      (await readFormerCas(files.certFile)).includes(fingerprint.toLowerCase()) ? context.ca().fingerprint : null,
    /** `renewCertificates` reissues this replica's certificates if they do not come from its current CA. */
    follow: (renewCertificates: () => Promise<void>): void => {
      replicaDeps = {
        store,
        files,
        findOpen,
        startingFingerprint,
        self: context.self,
        ca: context.ca,
        trusted: context.trust.fingerprints,
        fetchKey: (fingerprint, signal) => fetchRotationKey(context, { kind: 'ca', fingerprint }, signal),
        activateCa: async (ca) => {
          await context.reloadPki(ca);
          await renewCertificates();
        },
        restart: () => context.restart('ca-rotated', RESTART_DELAY_MS),
        failpoint: context.failpoint,
        logger,
      };
    },
    /**
     * Returns a current or upcoming CA key or cluster key to another voter. The key is null if this replica does not
     * have it.
     *
     * @throws AppError `FORBIDDEN` if the peer is not a voter.
     */
    getKeyForPeer: async (
      request: RotationKeyRequest,
      peer: PeerIdentity,
      signal: AbortSignal,
    ): Promise<RotationKeyResponse> => {
      await requireVoter(context.etcd, peer.memberName, signal);
      const key =
        request.kind === 'ca'
          ? await readCaKey({ files, ca: context.ca }, request.fingerprint)
          : await readKeyLine(context.paths.clusterKeyFile, request.keyId);
      if (key !== null) logger.info({ to: peer.memberName, kind: request.kind }, 'sent a rotated key to a voter');
      return { key };
    },
  };
};

const toHealthFacts = ({ step, detail, state, stepAtMs }: Operation<CaRotationData>): HealthView['caRotation'] => ({
  phase: step,
  now: detail,
  isHeld: state === 'paused',
  phaseAtMs: stepAtMs,
});

/** Requests a key from the other replicas in turn. Returns the first key received, or null if none provides it. */
export const fetchRotationKey = async (
  context: Pick<ServiceContext, 'client' | 'logger' | 'otherReplicaUrls'>,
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
      .catch((error: unknown) => {
        signal.throwIfAborted();
        context.logger.debug({ url, chain: errorChain(error) }, 'failed to request a rotated key');
        return null;
      });
    if (response !== null && response.key !== null) return response.key;
  }
  return null;
};
