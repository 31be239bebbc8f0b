/**
 * Coordinates the rotation of the cluster CA without downtime: starts, advances, resumes and aborts a rotation, and
 * reports its status. See DESIGN.md in this directory.
 *
 * `ca-rotation-replica.ts` updates the files on each replica, and `planCaRotation` in core decides the next step. The
 * coordinator never restarts another replica and never sends a key to a replica that is not a voter or standby.
 */
import type { CaRotationStatus } from '@quorate/core/api/ca-rotation';
import {
  type CaRotation,
  type CaRotationReport,
  type CaRotationView,
  caProgress,
  isRotating,
  planCaRotation,
  type RotatingMember,
} from '@quorate/core/cluster/ca-rotation';
import { AppError } from '@quorate/core/errors/app-error';
import type { RecordEvent } from '@quorate/core/events/event';
import { formatTime } from '@quorate/core/text/format';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { writeClusterCa } from '@quorate/pki/ca-files';
import { nextCaFiles } from '@quorate/pki/ca-trust';
import type { ClusterCa } from '@quorate/pki/types';
import type { Stored } from '../../../platform/store/records';
import type { CaRotationStore } from './ca-rotation-store';

/** A cluster member as the rotation coordinator sees it. */
export type CaRotationMember = RotatingMember & {
  /** Whether the member is a voter or a standby, both of which hold the keys. */
  readonly isVoter: boolean;
  readonly isSelf: boolean;
};

export type CaRotationDeps = {
  readonly store: CaRotationStore;
  readonly certFile: string;
  readonly ca: () => ClusterCa;
  readonly members: () => readonly CaRotationMember[];
  /** Returns the number of joins in progress. */
  readonly joins: () => number;
  readonly isRestoring: () => boolean;
  /** Returns whether an upgrade is restarting replicas. */
  readonly isUpgrading: (signal: AbortSignal) => Promise<boolean>;
  /** Generates a new CA for this cluster. */
  readonly createCa: (clusterId: string) => Promise<ClusterCa>;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
  readonly recordEvent: RecordEvent;
};

/** The options for starting a CA rotation. `confirm` must be the fingerprint of the current CA. */
export type StartCaRotationOptions = {
  readonly by: string;
  readonly confirm: string;
  readonly id: string;
  /** Whether to pause when all replicas trust both CAs, until `resume` is called. */
  readonly hold?: boolean;
};

export const createCaRotation = (deps: CaRotationDeps) => {
  let startingFingerprint: string | null = null;

  const read = async (
    signal: AbortSignal,
  ): Promise<{ stored: Stored<CaRotation> | null; reports: readonly CaRotationReport[] }> => {
    const stored = await deps.store.get({ signal });
    return { stored, reports: stored === null ? [] : await deps.store.reports({ signal }) };
  };
  const status = async (signal: AbortSignal): Promise<CaRotationStatus | null> => {
    const { stored, reports } = await read(signal);
    return stored === null ? null : toCaRotationStatus({ rotation: stored.value, reports, members: deps.members() });
  };

  return {
    /**
     * Returns the fingerprint of the CA for which a rotation is being started, or null. It keeps `reconcileCaRotation`
     * from deleting that CA's files.
     */
    startingFingerprint: () => startingFingerprint,
    status,

    /**
     * Creates the new CA and starts the rotation. A retry with the same ID returns the existing rotation.
     *
     * @throws AppError `CONFLICT`, `CA_KEY_MISSING` or `CONFIRMATION_REQUIRED` if the rotation cannot start.
     */
    start: async (
      { by: actorName, confirm, id, hold = false }: StartCaRotationOptions,
      signal: AbortSignal,
    ): Promise<CaRotation> => {
      const { ca } = deps;
      const previous = await deps.store.get({ signal });
      if (previous?.value.id === id) return previous.value;
      requireStartable(deps, previous?.value ?? null, { confirm, isUpgrading: await deps.isUpgrading(signal) });
      const next = await deps.createCa(ca().clusterId);
      startingFingerprint = next.fingerprint;
      try {
        await writeClusterCa(nextCaFiles(deps.certFile), next);
        const nowMs = deps.clock.now();
        const rotation: CaRotation = {
          v: 1,
          id,
          phase: 'trust-both',
          from: { certPem: ca().certPem, fingerprint: ca().fingerprint },
          to: { certPem: next.certPem, fingerprint: next.fingerprint },
          restartingId: null,
          startedAtMs: nowMs,
          startedBy: actorName,
          phaseAtMs: nowMs,
          ...(hold ? { isHeld: true } : {}),
        };
        if (!(await deps.store.begin(rotation, previous, { signal })))
          throw new AppError('CONFLICT', {
            message:
              'cannot start the CA rotation, because a replica started joining or another rotation is in progress',
          });
        deps.recordEvent({
          type: 'ca.rotation-started',
          subject: id,
          detail: `Started by ${actorName}. The CA ${next.fingerprint} will replace ${ca().fingerprint}.`,
        });
        return rotation;
      } finally {
        // From here on, the rotation record protects the new CA's files. The cleanup uses a linearizable read, so it
        // sees the record even if the local member has not applied it yet.
        startingFingerprint = null;
      }
    },

    /**
     * Resumes a paused rotation, or cancels a pause that it has not reached yet.
     *
     * @throws AppError `NOT_FOUND` if no rotation is in progress.
     */
    resume: (signal: AbortSignal): Promise<CaRotation> => resume(deps, signal),

    /** Returns the CAs that clients must trust. There are two as long as a client may see a certificate from either. */
    trusted: async (signal: AbortSignal): Promise<readonly CaRotation['to'][]> =>
      listTrustedCas(deps.ca(), (await deps.store.get({ serializable: true, signal }))?.value),

    /**
     * Aborts the rotation.
     *
     * @throws AppError `NOT_FOUND` if no rotation is in progress.
     * @throws AppError `CONFLICT` if it is too late to abort.
     */
    abort: (actorName: string, signal: AbortSignal): Promise<CaRotation> => abort(deps, actorName, signal),

    /**
     * Checks that a host may join. A joining host trusts only one CA, which a rotation would replace.
     *
     * @throws AppError `CONFLICT` if a rotation is in progress.
     */
    requireNoRotation: (signal: AbortSignal): Promise<void> => requireNoRotation(deps, signal),

    /** Runs one iteration on the leader, which advances the rotation by at most one step. */
    lead: async (signal: AbortSignal): Promise<void> => {
      const { stored, reports } = await read(signal);
      if (stored === null || !isRotating(stored.value)) return;
      const rotation = stored.value;
      const step = planCaRotation({ rotation, reports, members: deps.members() });
      if (step.kind === 'wait' || step.kind === 'held' || step.kind === 'done') return;
      const next: CaRotation =
        step.kind === 'restart'
          ? { ...rotation, restartingId: step.to }
          : { ...rotation, phase: step.phase, restartingId: null, phaseAtMs: deps.clock.now() };
      if (!(await deps.store.change(next, stored, { signal }))) return;
      deps.logger.info(
        { id: rotation.id, phase: next.phase, restarting: next.restartingId },
        'CA rotation advanced to the next step',
      );
      if (next.phase === 'done')
        deps.recordEvent({
          type: 'ca.rotated',
          subject: rotation.id,
          detail: `The new CA is ${rotation.to.fingerprint}`,
        });
    },
  };
};

const resume = async ({ store, clock }: CaRotationDeps, signal: AbortSignal): Promise<CaRotation> => {
  for (;;) {
    const stored = await store.get({ signal });
    if (stored === null || !isRotating(stored.value))
      throw new AppError('NOT_FOUND', { message: 'no CA rotation is in progress' });
    if (stored.value.isHeld !== true) return stored.value;
    const next: CaRotation = { ...stored.value, isHeld: false, phaseAtMs: clock.now() };
    if (await store.change(next, stored, { signal })) return next;
  }
};

const abort = async (deps: CaRotationDeps, actorName: string, signal: AbortSignal): Promise<CaRotation> => {
  const stored = await deps.store.get({ signal });
  if (stored === null || !isRotating(stored.value))
    throw new AppError('NOT_FOUND', { message: 'no CA rotation is in progress' });
  const rotation = stored.value;
  if (rotation.phase === 'roll-back') return rotation;
  if (rotation.phase !== 'trust-both')
    throw new AppError('CONFLICT', {
      message: 'the CA rotation cannot be aborted, because certificates from the new CA are already in use',
      hint: 'The rotation continues automatically when all replicas are up. If a replica is permanently gone, remove it with "quorate cluster member remove".',
    });
  const next: CaRotation = { ...rotation, phase: 'roll-back', restartingId: null, phaseAtMs: deps.clock.now() };
  if (!(await deps.store.change(next, stored, { signal })))
    throw new AppError('CONFLICT', {
      message: 'the CA rotation advanced while the request was being processed; check its status and retry',
    });
  deps.recordEvent({ type: 'ca.rotation-aborted', subject: rotation.id, detail: `Aborted by ${actorName}` });
  return next;
};

const requireNoRotation = async (deps: CaRotationDeps, signal: AbortSignal): Promise<void> => {
  const stored = await deps.store.get({ signal });
  if (stored === null || !isRotating(stored.value)) return;
  throw new AppError('CONFLICT', {
    message: 'new hosts cannot join while a CA rotation is in progress',
    hint: 'Wait until "quorate ca rotate status" shows that the rotation is done, then create a new join token. Existing invitations refer to the old CA.',
  });
};

const listTrustedCas = (
  { certPem, fingerprint }: ClusterCa,
  rotation: CaRotation | undefined,
): readonly CaRotation['to'][] =>
  rotation?.phase === 'trust-both' || rotation?.phase === 'issue'
    ? [rotation.from, rotation.to]
    : [{ certPem, fingerprint }];

const requireStartable = (
  { ca, members, joins, isRestoring }: CaRotationDeps,
  current: CaRotation | null,
  { confirm, isUpgrading }: { readonly confirm: string; readonly isUpgrading: boolean },
): void => {
  if (confirm !== ca().fingerprint)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: `the confirmation ${confirm} does not match this cluster's CA fingerprint ${ca().fingerprint}`,
      hint: 'Confirm with the fingerprint of the current CA.',
    });
  if (ca().keyPem === null)
    throw new AppError('CA_KEY_MISSING', { message: 'this replica does not have the CA private key' });
  if (isRotating(current))
    throw new AppError('CONFLICT', {
      message: `a CA rotation is already in progress (started ${formatTime(current?.startedAtMs ?? 0)})`,
    });
  if (isRestoring()) throw new AppError('CONFLICT', { message: 'cannot rotate the CA while a restore is in progress' });
  if (isUpgrading)
    throw new AppError('CONFLICT', {
      message:
        'cannot rotate the CA while an upgrade is in progress, because two replicas could restart at the same time',
      hint: 'Wait for the upgrade to finish (see "quorate host status") or cancel it with "quorate host cancel", then retry.',
    });
  const blockingMembers = members().filter(({ isVoter, isReady }) => !isVoter || !isReady);
  if (joins() > 0 || blockingMembers.length > 0 || members().length === 0)
    throw new AppError('CONFLICT', {
      message: `the CA can be rotated only when all members are reachable voters and no replica is joining${blockingMembers.length > 0 ? `; check ${blockingMembers.map(({ name, id }) => name || id).join(', ')}` : ''}`,
      hint: 'Start all replicas, wait for joins to finish and for slow replicas to recover, and retry.',
    });
};

/** Converts a rotation to its API representation. */
const toCaRotationStatus = ({ rotation, reports, members }: CaRotationView): CaRotationStatus => {
  const step = planCaRotation({ rotation, reports, members });
  const classifyCa = (fingerprint: string) =>
    fingerprint === rotation.to.fingerprint ? ('new' as const) : ('old' as const);
  return {
    id: rotation.id,
    phase: rotation.phase,
    from: rotation.from.fingerprint,
    to: rotation.to.fingerprint,
    startedAt: new Date(rotation.startedAtMs).toISOString(),
    startedBy: rotation.startedBy,
    phaseSince: new Date(rotation.phaseAtMs).toISOString(),
    now: describeStep(step),
    canAbort: rotation.phase === 'trust-both',
    isHeld: rotation.phase === 'trust-both' && rotation.isHeld === true,
    replicas: members.map(({ id, name, isReady, isSlow }) => {
      const report = reports.find(({ memberId, rotationId }) => memberId === id && rotationId === rotation.id) ?? null;
      const [only, ...more] = (report?.trusts ?? []).map(classifyCa);
      return {
        memberId: id,
        name,
        isReachable: isReady || isSlow === true,
        trusts: only === undefined ? null : more.length > 0 ? ('both' as const) : only,
        issuer: report === null ? null : classifyCa(report.issuer),
        isStepComplete: caProgress(report, rotation) === 'complete',
      };
    }),
  };
};

const describeStep = (step: ReturnType<typeof planCaRotation>): string | null => {
  if (step.kind === 'done') return null;
  return step.kind === 'advance'
    ? `all replicas have completed this phase; the next phase is ${step.phase}`
    : step.reason;
};
