/**
 * The operation `ca.rotate`, which replaces the cluster CA without downtime. See DESIGN.md in this directory.
 *
 * `planCaRotation` in core decides what happens next, and `ca-rotation-replica.ts` updates the files on each replica.
 */

import type { Task } from '@quorate/core/api/tasks';
import {
  type CaRotation,
  type CaRotationData,
  CaRotationDataSchema,
  CaRotationPhaseSchema,
  planCaRotation,
  type RotatingMember,
} from '@quorate/core/cluster/ca-rotation';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { writeClusterCa } from '@quorate/pki/ca-files';
import { nextCaFiles } from '@quorate/pki/ca-trust';
import type { ClusterCa } from '@quorate/pki/types';
import type { Operation, OperationDefinition, Step } from '../../platform/operations/definition';
import type { Operations } from '../../platform/operations/service';
import type { ReadOptions } from '../../platform/store/records';
import type { AuditedMutationContext } from '../../platform/store/txn';
import type { CaRotationStore } from './ca-rotation-store';

/** A cluster member as the rotation sees it. */
export type CaRotationMember = RotatingMember & {
  /** Whether the member is a voter or a standby, both of which hold the keys. */
  readonly isVoter: boolean;
};

export type CaRotationDeps = {
  readonly operations: Pick<Operations, 'register'>;
  readonly store: CaRotationStore;
  readonly certFile: string;
  readonly ca: () => ClusterCa;
  readonly members: () => readonly CaRotationMember[];
  /** Returns the number of joins in progress. */
  readonly joins: () => number;
  /** Generates a new CA for this cluster. */
  readonly createCa: (clusterId: string) => Promise<ClusterCa>;
  /** Does this replica's own part of the open rotation, if there is one. */
  readonly follow: (operation: Operation<CaRotationData> | undefined, signal: AbortSignal) => Promise<void>;
};

export const toCaRotation = ({ id, step, data }: Operation<CaRotationData>): CaRotation => ({
  ...data,
  id,
  phase: CaRotationPhaseSchema.parse(step),
});

/** Registers the operation, and returns the functions that start and read it. */
export const createCaRotation = (deps: CaRotationDeps) => {
  const rotations = deps.operations.register(defineCaRotation(deps));
  let startingFingerprint: string | null = null;
  const findOpen = async (read: ReadOptions): Promise<CaRotation | null> =>
    (await rotations.listOpen(read)).map(toCaRotation)[0] ?? null;
  return {
    findOpen,
    /**
     * Returns the fingerprint of the CA for which a rotation is being started, or null. It keeps `reconcileCaRotation`
     * from deleting that CA's files.
     */
    startingFingerprint: () => startingFingerprint,
    /**
     * Creates the new CA and starts the rotation. `confirm` must be the fingerprint of the current CA. With `hold`, the
     * rotation pauses when all replicas trust both CAs.
     *
     * @throws AppError `OPERATION_IN_PROGRESS`, `CONFLICT`, `CA_KEY_MISSING` or `CONFIRMATION_REQUIRED`.
     */
    start: async (
      { confirm, hold }: { readonly confirm: string; readonly hold: boolean },
      mutation: AuditedMutationContext,
    ): Promise<Task> => {
      const prepare = async () => {
        requireStartable(deps, confirm);
        const also = await deps.store.planStart(mutation.signal);
        const next = await deps.createCa(deps.ca().clusterId);
        startingFingerprint = next.fingerprint;
        await writeClusterCa(nextCaFiles(deps.certFile), next);
        const data = { from: toPublicCa(deps.ca()), to: toPublicCa(next), restartingId: null, isHeld: hold };
        return { title: 'rotation of the CA', data, also };
      };
      // Afterward, the operation protects the new CA's files.
      const operation = await rotations.start({ mutation }, prepare).finally(() => {
        startingFingerprint = null;
      });
      const { from, to } = operation.data;
      mutation.audit.change({ target: operation.id, before: { ca: from.fingerprint }, after: { ca: to.fingerprint } });
      return rotations.toTask(operation);
    },
    /** Returns the CAs that clients must trust. There are two as long as a client may see a certificate from either. */
    trusted: async (signal: AbortSignal): Promise<CaRotation['to'][]> => {
      const rotation = await findOpen({ serializable: true, signal });
      const trustsBoth = rotation?.phase === 'trust-both' || rotation?.phase === 'issue';
      return trustsBoth ? [rotation.from, rotation.to] : [toPublicCa(deps.ca())];
    },
    /** Throws `CONFLICT` during a rotation, because a joining host trusts only one CA. */
    requireNoRotation: async (signal: AbortSignal): Promise<void> => {
      if ((await findOpen({ signal })) === null) return;
      throw new AppError('CONFLICT', {
        message: 'new hosts cannot join while a CA rotation is in progress',
        hint: advice`Run ${step('wait-for-task', 'ca.rotate')}, and then create a new join token. Existing invitations refer to the old CA.`,
      });
    },
  };
};

const toPublicCa = ({ certPem, fingerprint }: ClusterCa): CaRotation['to'] => ({ certPem, fingerprint });

const defineCaRotation = ({ store, members, follow }: CaRotationDeps): OperationDefinition<CaRotationData> => {
  const run: Step<CaRotationData>['run'] = async (operation, { signal }) => {
    const rotation = toCaRotation(operation);
    const plan = planCaRotation({ rotation, reports: await store.reports({ signal }), members: members() });
    if (plan.kind === 'restart') return { kind: 'wait', detail: plan.reason, changes: { restartingId: plan.to } };
    if (plan.kind !== 'advance') return { kind: plan.kind === 'held' ? 'pause' : 'wait', detail: plan.reason };
    const next = { kind: 'next', changes: { restartingId: null } } as const;
    if (rotation.phase === 'issue') return { ...next, also: await store.planSwitch(rotation, signal) };
    if (rotation.phase !== 'drop-old') return next;
    return { ...next, notes: [`The new CA is ${rotation.to.fingerprint}. Create a new recovery kit.`] };
  };
  return {
    kind: 'ca.rotate',
    group: 'hosts',
    access: { role: 'admin', scope: 'certificates', requiresUnscopedToken: true },
    schema: CaRotationDataSchema,
    // Replicas with different CAs must never be left as they are.
    isFinalError: () => false,
    steps: {
      'trust-both': { title: 'distributing the new CA to all control plane hosts', run },
      issue: { title: 'issuing certificates from the new CA', cancel: 'never', run },
      'drop-old': { title: 'removing the old CA', cancel: 'never', run },
      'roll-back': { title: 'removing the new CA', run },
    },
    undo: { step: 'roll-back', changes: { restartingId: null } },
    resume: async () => ({ changes: { isHeld: false } }),
    follow: ([operation], signal) => follow(operation, signal),
    toEvent: (before, { id: subject, state, isCanceled, startedBy, data: { from, to } }) => {
      const detail = `Started by ${startedBy}. The CA ${to.fingerprint} will replace ${from.fingerprint}.`;
      if (before === null) return { type: 'ca.rotation-started', subject, detail };
      if (isCanceled && !before.isCanceled)
        return { type: 'ca.rotation-aborted', subject, detail: `The CA stays ${from.fingerprint}` };
      return state === 'succeeded' ? { type: 'ca.rotated', subject, detail: `The new CA is ${to.fingerprint}` } : null;
    },
    describe: ({ data: { from, to } }) => ({ result: { from: from.fingerprint, to: to.fingerprint } }),
  };
};

const requireStartable = ({ ca, members, joins }: CaRotationDeps, confirm: string): void => {
  if (confirm !== ca().fingerprint)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: `the confirmation ${confirm} does not match this cluster's CA fingerprint ${ca().fingerprint}`,
      hint: 'Confirm with the fingerprint of the current CA.',
    });
  if (ca().keyPem === null)
    throw new AppError('CA_KEY_MISSING', { message: 'this host does not have the CA private key' });
  const blockingMembers = members().filter(({ isVoter, isReady }) => !isVoter || !isReady);
  if (joins() > 0 || blockingMembers.length > 0 || members().length === 0)
    throw new AppError('CONFLICT', {
      message: `the CA can be rotated only when all members are reachable voters and no host is joining${blockingMembers.length > 0 ? `; check ${blockingMembers.map(({ name, id }) => name || id).join(', ')}` : ''}`,
      hint: 'Start all control plane hosts, wait for joins to finish and for slow hosts to recover, and retry.',
    });
};
