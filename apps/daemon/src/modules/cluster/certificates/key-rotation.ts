/**
 * Replaces the cluster key. See DESIGN.md beside this file. Owns: beginning, this voter's own part, leading from phase to phase, sealing the store
 * anew. Never: stores a key in etcd, or throws an old one away.
 */
import type { KeyRotationStatus } from '@quorate/core/api/key-rotation';
import {
  isKeyRotating,
  isKeyThere,
  type KeyRotation,
  type KeyRotationReport,
  planKeyRotation,
} from '@quorate/core/cluster/key-rotation';
import { AppError } from '@quorate/core/errors/app-error';
import type { RecordEvent } from '@quorate/core/events/event';
import type { Clock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';
import type { Logger } from '@quorate/kit/logger';
import {
  createClusterKey,
  idsOf,
  parseClusterKey,
  readClusterKey,
  type StoredClusterKey,
  saveClusterKey,
  separateKeys,
  withCurrent,
  withKey,
} from '@quorate/pki/cluster-key';
import type { Stored } from '../../../platform/store/records';
import type { KeyRotationStore, Reseal } from './key-rotation-store';

export type KeyRotationDeps = {
  readonly store: KeyRotationStore;
  readonly file: string;
  readonly self: () => { readonly memberId: string; readonly name: string };
  readonly members: () => readonly { readonly id: string; readonly name: string; readonly isVoter: boolean }[];
  /** From now on this run uses these keys. */
  readonly use: (keys: StoredClusterKey) => void;
  /** The line of the key with this id from another voter; null when none gives it now. */
  readonly fetchKey: (keyId: string, signal: AbortSignal) => Promise<string | null>;
  /** What the sealed secret of a user, of the payload of a kind of job, or of a channel of alerts was sealed for. */
  readonly contexts: Readonly<Record<keyof Reseal, (of: string) => string>>;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'info'>;
  readonly failpoint: Failpoint;
  readonly recordEvent: RecordEvent;
};

export const createKeyRotation = (deps: KeyRotationDeps) => {
  const { store, file } = deps;

  const held = async (): Promise<StoredClusterKey> => {
    const found = await readClusterKey(file);
    if (found === null)
      throw new AppError('CLUSTER_KEY_MISSING', { message: 'this replica does not have the cluster key yet' });
    return found;
  };
  const save = async (keys: StoredClusterKey): Promise<StoredClusterKey> => {
    await saveClusterKey(file, keys);
    deps.use(keys);
    return keys;
  };
  const status = async (signal: AbortSignal): Promise<KeyRotationStatus | null> => {
    const found = await store.get({ signal });
    return found === null
      ? null
      : describe(found.value, { reports: await store.reports({ signal }), members: deps.members() });
  };

  const finish = async (found: Stored<KeyRotation>, signal: AbortSignal): Promise<void> => {
    const rotation = found.value;
    const { key } = await held();
    const seal = (sealed: string, context: string): string =>
      sealed.split('.')[1] === rotation.to ? sealed : key.sealer.seal(key.sealer.open(sealed, context), context);
    const { contexts } = deps;
    const all = {
      secondFactor: (sealed: string, userId: string) => seal(sealed, contexts.secondFactor(userId)),
      payload: (sealed: string, kind: string) => seal(sealed, contexts.payload(kind)),
      channel: (sealed: string, name: string) => seal(sealed, contexts.channel(name)),
    };
    // Until a look finds nothing more to do: what somebody changed meanwhile is met by the next one.
    if ((await store.resealAll(all, signal)) > 0) return;
    if (!(await store.change({ ...rotation, phase: 'done' }, found, { signal }))) return;
    deps.recordEvent({
      type: 'cluster-key.rotated',
      subject: rotation.to,
      detail: `Replaced cluster key ${rotation.from}, as requested by ${rotation.startedBy}`,
    });
  };

  return {
    status,

    /** Throws CONFLICT while one is under way or not every member is a voter, CLUSTER_KEY_MISSING. */
    start: async (
      { by, id }: { readonly by: string; readonly id: string },
      signal: AbortSignal,
    ): Promise<KeyRotation> => {
      const before = await store.get({ signal });
      if (before?.value.id === id) return before.value;
      if (isKeyRotating(before?.value ?? null))
        throw new AppError('CONFLICT', { message: 'a cluster key rotation is already in progress' });
      if (deps.members().some(({ isVoter }) => !isVoter))
        throw new AppError('CONFLICT', {
          message:
            'cannot rotate the cluster key while a replica is joining; retry after the replica has become a voter',
        });
      const present = await held();
      const next = createClusterKey();
      // On disk before anybody hears of it: it is nobody's yet, and does no harm if that is where it ends.
      await save(withKey(present, next));
      const rotation: KeyRotation = {
        v: 1,
        id,
        phase: 'hand-out',
        from: present.key.keyId,
        to: next.key.keyId,
        startedAtMs: deps.clock.now(),
        startedBy: by,
      };
      if (await store.begin(rotation, before, { signal })) return rotation;
      await save(present);
      throw new AppError('CONFLICT', { message: 'a cluster key rotation is already in progress' });
    },

    /** One turn of every voter. Resolves to whether one is under way. */
    follow: async (signal: AbortSignal): Promise<boolean> => {
      const rotation = (await store.get({ serializable: true, signal }))?.value ?? null;
      if (rotation === null || !isKeyRotating(rotation)) return false;
      let keys = await held();
      if (!idsOf(keys).includes(rotation.to)) {
        const line = await deps.fetchKey(rotation.to, signal);
        if (line !== null) keys = await save(withKey(keys, parseClusterKey(line, 'the response from another voter')));
      }
      if (rotation.phase !== 'hand-out' && keys.key.keyId !== rotation.to) {
        const next = withCurrent(keys, rotation.to);
        if (next !== null) keys = await save(next);
        deps.logger.info({ keyId: keys.key.keyId }, 'activated the cluster key');
      }
      const report = {
        v: 1 as const,
        rotationId: rotation.id,
        ...deps.self(),
        holdsNew: idsOf(keys).includes(rotation.to),
        uses: keys.key.keyId,
      };
      await store.report(report, { signal });
      deps.failpoint(`key-rotation:${rotation.phase}`);
      return true;
    },

    /** One turn of whoever leads. */
    lead: async (signal: AbortSignal): Promise<void> => {
      const found = await store.get({ signal });
      if (found === null || !isKeyRotating(found.value)) return;
      const rotation = found.value;
      const step = planKeyRotation({ rotation, members: deps.members(), reports: await store.reports({ signal }) });
      if (step.kind === 'wait' || step.kind === 'over') return;
      if (step.kind === 'advance')
        return void (await store.change({ ...rotation, phase: step.phase }, found, { signal }));
      await finish(found, signal);
    },

    /** For another voter: the line of the key with this id; null when it is not here. */
    lineOf: async (keyId: string): Promise<string | null> => {
      const keys = await readClusterKey(file);
      return keys === null ? null : (separateKeys(keys).find(({ key }) => key.keyId === keyId)?.text ?? null);
    },
  };
};
export type KeyRotationRoom = ReturnType<typeof createKeyRotation>;

const describe = (
  rotation: KeyRotation,
  now: { reports: readonly KeyRotationReport[]; members: ReturnType<KeyRotationDeps['members']> },
): KeyRotationStatus => {
  const step = planKeyRotation({ rotation, ...now });
  return {
    id: rotation.id,
    phase: rotation.phase,
    from: rotation.from,
    to: rotation.to,
    startedAt: new Date(rotation.startedAtMs).toISOString(),
    startedBy: rotation.startedBy,
    now: step.kind === 'wait' ? step.why : step.kind === 'over' ? null : 'in progress',
    replicas: now.members.map((member) => {
      const report = now.reports.find(
        ({ memberId, rotationId }) => memberId === member.id && rotationId === rotation.id,
      );
      return {
        memberId: member.id,
        name: member.name,
        holdsNew: report?.holdsNew ?? false,
        usesNew: report?.uses === rotation.to,
        isStepComplete: isKeyThere(report, rotation),
      };
    }),
  };
};
