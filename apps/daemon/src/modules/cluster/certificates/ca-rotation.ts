/**
 * Replaces the CA of a cluster that serves, for good. See DESIGN.md beside this file.
 *
 * Owns: beginning, leading from phase to phase, taking back, telling. What happens on each replica's disk is `own-ca-rotation.ts`; what comes next
 * is decided in core (`cluster/ca-rotation.ts`). Never: restarts anybody else, or gives a key to whom is no voter.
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
import type { ClusterCa } from '@quorate/pki/api';
import { writeClusterCa } from '@quorate/pki/ca-files';
import { nextCaFiles } from '@quorate/pki/ca-trust';
import type { Stored } from '../../../platform/store/records';
import type { CaRotationStore } from './ca-rotation-store';

export type LeadMember = RotatingMember & {
  /** Or a standby: it holds the keys. */
  readonly isVoter: boolean;
  readonly isSelf: boolean;
};

export type CaRotationDeps = {
  readonly store: CaRotationStore;
  readonly certFile: string;
  readonly ca: () => ClusterCa;
  readonly members: () => readonly LeadMember[];
  /** Joins that are under way. */
  readonly joins: () => number;
  readonly isRestoring: () => boolean;
  /** An upgrade restarts replicas. */
  readonly isUpgrading: (signal: AbortSignal) => Promise<boolean>;
  /** A new CA for this cluster. */
  readonly createCa: (clusterId: string) => Promise<ClusterCa>;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
  readonly recordEvent: RecordEvent;
};

export type Starting = {
  readonly by: string;
  readonly confirm: string;
  readonly id: string;
  /** Stops where all trust both CAs, until `resume`. */
  readonly hold?: boolean;
};

export const createCaRotation = (deps: CaRotationDeps) => {
  let beginning: string | null = null;

  const read = async (
    signal: AbortSignal,
  ): Promise<{ found: Stored<CaRotation> | null; reports: readonly CaRotationReport[] }> => {
    const found = await deps.store.get({ signal });
    return { found, reports: found === null ? [] : await deps.store.reports({ signal }) };
  };
  const status = async (signal: AbortSignal): Promise<CaRotationStatus | null> => {
    const { found, reports } = await read(signal);
    return found === null ? null : describe({ rotation: found.value, reports, members: deps.members() });
  };

  return {
    /** For `followCaRotation`. */
    beginning: () => beginning,
    status,

    /** Makes the new CA and begins. Throws CONFLICT, CA_KEY_MISSING, CONFIRMATION_REQUIRED; nothing has changed then. */
    start: async ({ by, confirm, id, hold = false }: Starting, signal: AbortSignal): Promise<CaRotation> => {
      const { ca } = deps;
      const before = await deps.store.get({ signal });
      if (before?.value.id === id) return before.value;
      requireStartable(deps, before?.value ?? null, { confirm, isUpgrading: await deps.isUpgrading(signal) });
      const next = await deps.createCa(ca().clusterId);
      beginning = next.fingerprint;
      try {
        await writeClusterCa(nextCaFiles(deps.certFile), next);
        const nowMs = deps.clock.now();
        const rotation: CaRotation = {
          v: 1,
          id,
          phase: 'trust-both',
          from: { certPem: ca().certPem, fingerprint: ca().fingerprint },
          to: { certPem: next.certPem, fingerprint: next.fingerprint },
          turn: null,
          startedAtMs: nowMs,
          startedBy: by,
          phaseAtMs: nowMs,
          ...(hold ? { isHeld: true } : {}),
        };
        if (!(await deps.store.begin(rotation, before, { signal })))
          throw new AppError('CONFLICT', {
            message:
              'cannot start the CA rotation, because a replica started joining or another rotation is in progress',
          });
        deps.recordEvent({
          type: 'ca.rotation-started',
          subject: id,
          detail: `Started by ${by}. The CA ${next.fingerprint} will replace ${ca().fingerprint}.`,
        });
        return rotation;
      } finally {
        // From here on the record tells; until this member has heard of it, whoever tidies up asks the others.
        beginning = null;
      }
    },

    /** Lets one go on that is held, also before it got there. Throws NOT_FOUND when none is under way. */
    resume: (signal: AbortSignal): Promise<CaRotation> => resume(deps, signal),

    /** Whom clients have to trust: both CAs as long as certificates of either may be shown to them. */
    trusted: async (signal: AbortSignal): Promise<readonly CaRotation['to'][]> =>
      trustedNow(deps.ca(), (await deps.store.get({ serializable: true, signal }))?.value),

    /** Throws NOT_FOUND when none is under way, CONFLICT when it cannot be taken back any more. */
    abort: async (by: string, signal: AbortSignal): Promise<CaRotation> => {
      const found = await deps.store.get({ signal });
      if (found === null || !isRotating(found.value))
        throw new AppError('NOT_FOUND', { message: 'no CA rotation is in progress' });
      const rotation = found.value;
      if (rotation.phase === 'take-back') return rotation;
      if (rotation.phase !== 'trust-both')
        throw new AppError('CONFLICT', {
          message: 'the CA rotation cannot be aborted, because certificates from the new CA are already in use',
          hint: 'The rotation continues automatically when all replicas are up. If a replica is permanently gone, remove it with "quorate cluster member remove".',
        });
      const next: CaRotation = { ...rotation, phase: 'take-back', turn: null, phaseAtMs: deps.clock.now() };
      if (!(await deps.store.change(next, found, { signal })))
        throw new AppError('CONFLICT', {
          message: 'the CA rotation advanced while the request was being processed; check its status and retry',
        });
      deps.recordEvent({ type: 'ca.rotation-aborted', subject: rotation.id, detail: `Aborted by ${by}` });
      return next;
    },

    /** Throws CONFLICT while one is under way: a joiner is given one CA to trust, and that one is about to go. */
    requireNone: async (signal: AbortSignal): Promise<void> => {
      const found = await deps.store.get({ signal });
      if (found === null || !isRotating(found.value)) return;
      throw new AppError('CONFLICT', {
        message: 'new hosts cannot join while a CA rotation is in progress',
        hint: 'Wait until "quorate ca rotate status" shows that the rotation is done, then create a new join token. Existing invitations refer to the old CA.',
      });
    },

    /** One turn of whoever leads: at most one change. */
    lead: async (signal: AbortSignal): Promise<void> => {
      const { found, reports } = await read(signal);
      if (found === null || !isRotating(found.value)) return;
      const rotation = found.value;
      const step = planCaRotation({ rotation, reports, members: deps.members() });
      if (step.kind === 'wait' || step.kind === 'held' || step.kind === 'over') return;
      const next: CaRotation =
        step.kind === 'turn'
          ? { ...rotation, turn: step.to }
          : { ...rotation, phase: step.phase, turn: null, phaseAtMs: deps.clock.now() };
      if (!(await deps.store.change(next, found, { signal }))) return;
      deps.logger.info(
        { id: rotation.id, phase: next.phase, restarting: next.turn },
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
    const found = await store.get({ signal });
    if (found === null || !isRotating(found.value))
      throw new AppError('NOT_FOUND', { message: 'no CA rotation is in progress' });
    if (found.value.isHeld !== true) return found.value;
    const next: CaRotation = { ...found.value, isHeld: false, phaseAtMs: clock.now() };
    if (await store.change(next, found, { signal })) return next;
  }
};

const trustedNow = (
  { certPem, fingerprint }: ClusterCa,
  rotation: CaRotation | undefined,
): readonly CaRotation['to'][] =>
  rotation?.phase === 'trust-both' || rotation?.phase === 'issue'
    ? [rotation.from, rotation.to]
    : [{ certPem, fingerprint }];

const requireStartable = (
  { ca, members, joins, isRestoring }: CaRotationDeps,
  present: CaRotation | null,
  { confirm, isUpgrading }: { readonly confirm: string; readonly isUpgrading: boolean },
): void => {
  if (confirm !== ca().fingerprint)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: `the confirmation ${confirm} does not match this cluster's CA fingerprint ${ca().fingerprint}`,
      hint: 'Confirm with the fingerprint of the current CA.',
    });
  if (ca().keyPem === null)
    throw new AppError('CA_KEY_MISSING', { message: 'this replica does not have the CA private key' });
  if (isRotating(present))
    throw new AppError('CONFLICT', {
      message: `a CA rotation is already in progress (started ${formatTime(present?.startedAtMs ?? 0)})`,
    });
  if (isRestoring()) throw new AppError('CONFLICT', { message: 'cannot rotate the CA while a restore is in progress' });
  if (isUpgrading)
    throw new AppError('CONFLICT', {
      message:
        'cannot rotate the CA while an upgrade is in progress, because two replicas could restart at the same time',
      hint: 'Wait for the upgrade to finish (see "quorate upgrade status") or pause it with "quorate upgrade pause", then retry.',
    });
  const wrong = members().filter(({ isVoter, isReady }) => !isVoter || !isReady);
  if (joins() > 0 || wrong.length > 0 || members().length === 0)
    throw new AppError('CONFLICT', {
      message: `the CA can be rotated only when all members are reachable voters and no replica is joining${wrong.length > 0 ? `; check ${wrong.map(({ name, id }) => name || id).join(', ')}` : ''}`,
      hint: 'Start all replicas, wait for joins to finish, and retry.',
    });
};

/** The rotation in the words of the API. */
const describe = ({ rotation, reports, members }: CaRotationView): CaRotationStatus => {
  const step = planCaRotation({ rotation, reports, members });
  const side = (fingerprint: string) => (fingerprint === rotation.to.fingerprint ? ('new' as const) : ('old' as const));
  return {
    id: rotation.id,
    phase: rotation.phase,
    from: rotation.from.fingerprint,
    to: rotation.to.fingerprint,
    startedAt: new Date(rotation.startedAtMs).toISOString(),
    startedBy: rotation.startedBy,
    phaseSince: new Date(rotation.phaseAtMs).toISOString(),
    now: nowOf(step),
    canAbort: rotation.phase === 'trust-both',
    isHeld: rotation.phase === 'trust-both' && rotation.isHeld === true,
    replicas: members.map(({ id, name, isReady }) => {
      const report = reports.find(({ memberId, rotationId }) => memberId === id && rotationId === rotation.id) ?? null;
      const [only, ...more] = (report?.trusts ?? []).map(side);
      return {
        memberId: id,
        name,
        isReachable: isReady,
        trusts: only === undefined ? null : more.length > 0 ? ('both' as const) : only,
        issuer: report === null ? null : side(report.issuer),
        isStepComplete: caProgress(report, rotation) === 'there',
      };
    }),
  };
};

const nowOf = (step: ReturnType<typeof planCaRotation>): string | null => {
  if (step.kind === 'over') return null;
  return step.kind === 'advance' ? `all replicas have completed this phase; the next phase is ${step.phase}` : step.why;
};
