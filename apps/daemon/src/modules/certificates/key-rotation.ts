/**
 * The operation `cluster-key.rotate`. The leader advances its steps, and every voter updates its key file. No key is
 * stored in etcd, and no old key is discarded. See DESIGN.md in this directory.
 */

import {
  describePendingMembers,
  type KeyRotation,
  type KeyRotationReport,
  KeyRotationSchema,
} from '@quorate/core/cluster/key-rotation';
import type { Member } from '@quorate/core/cluster/member';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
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
import type { ServiceContext } from '../../platform/context';
import type { Operation, OperationDefinition, Outcome } from '../../platform/operations/definition';
import { keys as storeKeys } from '../../platform/store/keys';
import type { RecordsEtcd } from '../../platform/store/records';
import { createKeyRotationStore } from './key-rotation-store';
import type { Reencrypt } from './stored-secrets';

export type KeyRotationDeps = Pick<ServiceContext, 'failpoint'> & {
  readonly etcd: RecordsEtcd;
  readonly file: string;
  readonly self: () => { readonly memberId: string; readonly name: string };
  readonly members: () => readonly Pick<Member, 'id' | 'name' | 'role'>[];
  /** Makes the running replica use these keys. */
  readonly use: (keys: StoredClusterKey) => void;
  /** Fetches a key from another voter, as a line of the key file. Resolves to null if no voter provides it. */
  readonly fetchKey: (keyId: string, signal: AbortSignal) => Promise<string | null>;
  readonly logger: Pick<Logger, 'info'>;
};

export const defineKeyRotation = (deps: KeyRotationDeps): OperationDefinition<KeyRotation> => {
  const store = createKeyRotationStore(deps.etcd);
  const waitForMembers = async (
    id: string,
    inUse: string | null,
    signal: AbortSignal,
  ): Promise<Outcome<KeyRotation> | null> => {
    const detail = describePendingMembers(
      { members: deps.members(), reports: await store.reports({ signal }) },
      { id, inUse },
    );
    return detail === null ? null : { kind: 'wait', detail };
  };
  return {
    kind: 'cluster-key.rotate',
    group: 'keys',
    access: { role: 'admin', scope: 'certificates', requiresUnscopedToken: true },
    schema: KeyRotationSchema,
    // Voters with different keys must never be left as they are.
    isFinalError: () => false,
    request: () => createNextKey(deps),
    steps: {
      distribute: {
        title: 'distributing the new key to all voters',
        run: async ({ id, data }, { signal }) =>
          (await waitForMembers(id, null, signal)) ?? { kind: 'next', also: await store.planSwitch(data.to, signal) },
      },
      use: {
        title: 'switching all voters to the new key',
        cancel: 'never',
        run: async ({ id, data }, { signal }) => (await waitForMembers(id, data.to, signal)) ?? { kind: 'next' },
      },
      reencrypt: {
        title: 're-encrypting the stored secrets',
        cancel: 'never',
        run: async ({ id, data }, { signal }) => {
          const waiting = await waitForMembers(id, data.to, signal);
          if (waiting !== null) return waiting;
          // Only a pass that finds nothing shows that concurrently modified records were converted too.
          const count = await store.reencryptAll(await createReencrypt(deps.file, data.to), signal);
          if (count > 0) return { kind: 'wait', detail: '' };
          return {
            kind: 'next',
            // Session cookies are derived from the cluster key, so the old key could still produce them.
            also: {
              compares: [],
              then: [{ kind: 'delete', key: storeKeys.sessions, through: storeKeys.session('~') }],
            },
            notes: [`The new cluster key is ${data.to}. Create a new recovery kit.`, OLD_KEY_NOTE],
          };
        },
      },
    },
    follow: async ([operation], signal) => {
      if (operation === undefined) return;
      await store.report(await updateKeyFile(deps, operation, signal), { signal });
      deps.failpoint(`key-rotation:${operation.step}`);
    },
    toEvent: (_, { state, data, startedBy }) => {
      const detail = `Replaced cluster key ${data.from}, as requested by ${startedBy}`;
      return state === 'succeeded' ? { type: 'cluster-key.rotated', subject: data.to, detail } : null;
    },
    describe: ({ data }) => ({ result: data }),
  };
};

const OLD_KEY_NOTE = 'All dashboard users were signed out. If the old key has leaked, replace the stored secrets.';

/** Returns the key file line for this key ID, for another voter, or null if this replica does not have the key. */
export const readKeyLine = async (file: string, keyId: string): Promise<string | null> => {
  const keys = await readClusterKey(file);
  return keys === null ? null : (splitKeys(keys).find(({ key }) => key.keyId === keyId)?.text ?? null);
};

const requireLocalKeys = async (file: string): Promise<StoredClusterKey> => {
  const stored = await readClusterKey(file);
  if (stored === null)
    throw new AppError('CLUSTER_KEY_MISSING', { message: 'this host does not have the cluster key yet' });
  return stored;
};

const saveKeys = async ({ file, use }: KeyRotationDeps, keys: StoredClusterKey): Promise<StoredClusterKey> => {
  await saveClusterKey(file, keys);
  use(keys);
  return keys;
};

/** @throws AppError `CONFLICT` while a replica is joining, or `CLUSTER_KEY_MISSING`. */
const createNextKey = async (deps: KeyRotationDeps) => {
  if (deps.members().some(({ role }) => role === 'learner'))
    throw new AppError('CONFLICT', {
      message: 'cannot rotate the cluster key while a host is joining; retry after the host has become a voter',
    });
  const current = await requireLocalKeys(deps.file);
  const next = createClusterKey();
  // The key is saved before it is announced. If the start fails, the unused key does no harm.
  await saveKeys(deps, withAddedKey(current, next));
  return { title: 'rotation of the cluster key', data: { from: current.key.keyId, to: next.key.keyId } };
};

/** Fetches or activates the new key on this voter, and returns its report. */
const updateKeyFile = async (
  deps: KeyRotationDeps,
  { id, step, data: { to } }: Operation<KeyRotation>,
  signal: AbortSignal,
): Promise<KeyRotationReport> => {
  let keys = await requireLocalKeys(deps.file);
  const line = listKeyIds(keys).includes(to) ? null : await deps.fetchKey(to, signal);
  if (line !== null)
    keys = await saveKeys(deps, withAddedKey(keys, parseClusterKey(line, 'the response from another voter')));
  const activated = step === 'distribute' || keys.key.keyId === to ? null : withCurrentKey(keys, to);
  if (activated !== null) {
    keys = await saveKeys(deps, activated);
    deps.logger.info({ keyId: to }, 'activated the cluster key');
  }
  const { memberId, name } = deps.self();
  return { v: 1, rotationId: id, memberId, name, hasNewKey: listKeyIds(keys).includes(to), uses: keys.key.keyId };
};

const createReencrypt = async (file: string, keyId: string): Promise<Reencrypt> => {
  const { cipher } = (await requireLocalKeys(file)).key;
  return (ciphertext, context) => {
    if (ciphertext.split('.')[1] === keyId) return ciphertext;
    try {
      return cipher.encrypt(cipher.decrypt(ciphertext, context), context);
    } catch (error) {
      // An unreadable secret must block neither the rotation nor the other secrets of its record.
      if (isAppError(error, 'DECRYPTION_FAILED')) return ciphertext;
      throw error;
    }
  };
};
