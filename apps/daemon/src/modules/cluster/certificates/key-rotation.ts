/**
 * Rotates the cluster key: starts a rotation, updates this voter's key file, advances the phases on the leader, and
 * re-encrypts the stored secrets. It never stores a key in etcd and never discards an old key. See DESIGN.md in this
 * directory.
 */
import type { KeyRotationStatus } from '@quorate/core/api/key-rotation';
import {
  hasCompletedKeyPhase,
  isKeyRotating,
  type KeyRotation,
  type KeyRotationReport,
  planKeyRotation,
} from '@quorate/core/cluster/key-rotation';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { RecordEvent } from '@quorate/core/events/event';
import type { Clock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';
import type { Logger } from '@quorate/kit/logger';
import {
  createClusterKey,
  listKeyIds,
  parseClusterKey,
  readClusterKey,
  type StoredClusterKey,
  saveClusterKey,
  splitKeys,
  withAddedKey,
  withCurrentKey,
} from '@quorate/pki/cluster-key';
import type { Stored } from '../../../platform/store/records';
import type { KeyRotationStore } from './key-rotation-store';

export type KeyRotationDeps = {
  readonly store: KeyRotationStore;
  readonly file: string;
  readonly self: () => { readonly memberId: string; readonly name: string };
  readonly members: () => readonly { readonly id: string; readonly name: string; readonly isVoter: boolean }[];
  /** Makes the running replica use these keys. */
  readonly use: (keys: StoredClusterKey) => void;
  /**
   * Fetches the key with this ID from another voter, as a line of the key file. Resolves to null if no voter provides
   * it.
   */
  readonly fetchKey: (keyId: string, signal: AbortSignal) => Promise<string | null>;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'info'>;
  readonly failpoint: Failpoint;
  readonly recordEvent: RecordEvent;
};

export const createKeyRotation = (deps: KeyRotationDeps) => {
  const { store, file } = deps;

  const save = async (keys: StoredClusterKey): Promise<StoredClusterKey> => {
    await saveClusterKey(file, keys);
    deps.use(keys);
    return keys;
  };
  const status = async (signal: AbortSignal): Promise<KeyRotationStatus | null> => {
    const stored = await store.get({ signal });
    return stored === null
      ? null
      : toKeyRotationStatus(stored.value, { reports: await store.reports({ signal }), members: deps.members() });
  };

  return {
    status,

    /**
     * Creates the new key and starts the rotation. A retry with the same ID returns the existing rotation.
     *
     * @throws AppError `CONFLICT` if a rotation is in progress or a replica is joining.
     * @throws AppError `CLUSTER_KEY_MISSING` if this replica does not have the cluster key.
     */
    start: async (
      { by, id }: { readonly by: string; readonly id: string },
      signal: AbortSignal,
    ): Promise<KeyRotation> => {
      const previous = await store.get({ signal });
      if (previous?.value.id === id) return previous.value;
      if (isKeyRotating(previous?.value ?? null))
        throw new AppError('CONFLICT', { message: 'a cluster key rotation is already in progress' });
      if (deps.members().some(({ isVoter }) => !isVoter))
        throw new AppError('CONFLICT', {
          message:
            'cannot rotate the cluster key while a replica is joining; retry after the replica has become a voter',
        });
      const currentKeys = await requireLocalKeys(file);
      const next = createClusterKey();
      // Save the key before announcing it. If the start fails, the unused key does no harm.
      await save(withAddedKey(currentKeys, next));
      const rotation: KeyRotation = {
        v: 1,
        id,
        phase: 'distribute',
        from: currentKeys.key.keyId,
        to: next.key.keyId,
        startedAtMs: deps.clock.now(),
        startedBy: by,
      };
      if (await store.begin(rotation, previous, { signal })) return rotation;
      await save(currentKeys);
      throw new AppError('CONFLICT', { message: 'a cluster key rotation is already in progress' });
    },

    /**
     * Runs one iteration on a voter: fetches or activates the new key, and reports progress. Resolves to whether a
     * rotation is in progress.
     */
    follow: async (signal: AbortSignal): Promise<boolean> => {
      const rotation = (await store.get({ serializable: true, signal }))?.value ?? null;
      if (rotation === null || !isKeyRotating(rotation)) return false;
      let keys = await requireLocalKeys(file);
      if (!listKeyIds(keys).includes(rotation.to)) {
        const line = await deps.fetchKey(rotation.to, signal);
        if (line !== null)
          keys = await save(withAddedKey(keys, parseClusterKey(line, 'the response from another voter')));
      }
      if (rotation.phase !== 'distribute' && keys.key.keyId !== rotation.to) {
        const next = withCurrentKey(keys, rotation.to);
        if (next !== null) keys = await save(next);
        deps.logger.info({ keyId: keys.key.keyId }, 'activated the cluster key');
      }
      const report = {
        v: 1 as const,
        rotationId: rotation.id,
        ...deps.self(),
        hasNewKey: listKeyIds(keys).includes(rotation.to),
        uses: keys.key.keyId,
      };
      await store.report(report, { signal });
      deps.failpoint(`key-rotation:${rotation.phase}`);
      return true;
    },

    /** Runs one iteration on the leader, which advances the rotation if all voters are ready. */
    lead: async (signal: AbortSignal): Promise<void> => {
      const stored = await store.get({ signal });
      if (stored === null || !isKeyRotating(stored.value)) return;
      const rotation = stored.value;
      const step = planKeyRotation({ rotation, members: deps.members(), reports: await store.reports({ signal }) });
      if (step.kind === 'wait' || step.kind === 'done') return;
      if (step.kind === 'advance')
        return void (await store.change({ ...rotation, phase: step.phase }, stored, { signal }));
      await reencryptAndFinish(deps, stored, signal);
    },

    /** Returns the key file line for this key ID, for another voter, or null if this replica does not have the key. */
    getKeyLine: async (keyId: string): Promise<string | null> => {
      const keys = await readClusterKey(file);
      return keys === null ? null : (splitKeys(keys).find(({ key }) => key.keyId === keyId)?.text ?? null);
    },
  };
};
export type KeyRotator = ReturnType<typeof createKeyRotation>;

const requireLocalKeys = async (file: string): Promise<StoredClusterKey> => {
  const stored = await readClusterKey(file);
  if (stored === null)
    throw new AppError('CLUSTER_KEY_MISSING', { message: 'this replica does not have the cluster key yet' });
  return stored;
};

/** Re-encrypts the stored secrets with the new key, and completes the rotation when none are left. */
const reencryptAndFinish = async (
  deps: KeyRotationDeps,
  stored: Stored<KeyRotation>,
  signal: AbortSignal,
): Promise<void> => {
  const { store, file } = deps;
  const rotation = stored.value;
  const { key } = await requireLocalKeys(file);
  const reencrypt = (ciphertext: string, context: string): string => {
    if (ciphertext.split('.')[1] === rotation.to) return ciphertext;
    try {
      return key.cipher.encrypt(key.cipher.decrypt(ciphertext, context), context);
    } catch (error) {
      // An unreadable secret must block neither the rotation nor the other secrets of its record.
      if (isAppError(error, 'DECRYPTION_FAILED')) return ciphertext;
      throw error;
    }
  };
  // Finish only after a pass finds nothing to re-encrypt, so that concurrently modified records are processed too.
  if ((await store.reencryptAll(reencrypt, signal)) > 0) return;
  if (!(await store.change({ ...rotation, phase: 'done' }, stored, { signal }))) return;
  deps.recordEvent({
    type: 'cluster-key.rotated',
    subject: rotation.to,
    detail: `Replaced cluster key ${rotation.from}, as requested by ${rotation.startedBy}`,
  });
};

const toKeyRotationStatus = (
  rotation: KeyRotation,
  view: { reports: readonly KeyRotationReport[]; members: ReturnType<KeyRotationDeps['members']> },
): KeyRotationStatus => {
  const step = planKeyRotation({ rotation, ...view });
  return {
    id: rotation.id,
    phase: rotation.phase,
    from: rotation.from,
    to: rotation.to,
    startedAt: new Date(rotation.startedAtMs).toISOString(),
    startedBy: rotation.startedBy,
    now: step.kind === 'wait' ? step.reason : step.kind === 'done' ? null : 'in progress',
    replicas: view.members.map((member) => {
      const report = view.reports.find(
        ({ memberId, rotationId }) => memberId === member.id && rotationId === rotation.id,
      );
      return {
        memberId: member.id,
        name: member.name,
        hasNewKey: report?.hasNewKey ?? false,
        usesNewKey: report?.uses === rotation.to,
        isStepComplete: hasCompletedKeyPhase(report, rotation),
      };
    }),
  };
};
