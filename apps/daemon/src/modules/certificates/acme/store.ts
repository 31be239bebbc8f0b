// Stores the ACME settings, the results of orders and the uploaded certificate in etcd.

import {
  type AcmeSettingsRecord,
  AcmeSettingsRecordSchema,
  type AcmeStateRecord,
  AcmeStateRecordSchema,
  EMPTY_ACME_STATE,
  type UploadedRecord,
  UploadedRecordSchema,
} from '@quorate/core/acme/records';
import type { EtcdClient, Op } from '@quorate/etcd/api';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createCodec, tryDecode } from '../../../platform/store/records';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import { commit } from '../../../platform/store/txn';

export const acmeSettingsCodec = createCodec(AcmeSettingsRecordSchema);
export const acmeStateCodec = createCodec(AcmeStateRecordSchema);
export const uploadedCodec = createCodec(UploadedRecordSchema);

/** The encryption contexts of the secrets in the records. */
export const ACME_CONTEXTS = { settings: 'acme/settings', account: 'acme/account', key: 'acme/key' } as const;

/** The ACME records at one revision. An unreadable state counts as empty, so the next order replaces it. */
export type StoredAcme = {
  /** Null if ACME is not configured, or if the record is unreadable. */
  readonly config: AcmeSettingsRecord | null;
  readonly isUnreadable: boolean;
  readonly state: AcmeStateRecord;
  readonly isOrdering: boolean;
  readonly uploaded: UploadedRecord | 'unreadable' | null;
};

/** `delete` removes the settings and the state. Otherwise, the given records are written, or deleted if null. */
type Change =
  | 'delete'
  | { readonly config?: AcmeSettingsRecord; readonly state: AcmeStateRecord }
  | { readonly uploaded: UploadedRecord | null };

/** Creates the store. Its functions throw the errors of `confirmedRead` and `commit`. */
export const createAcmeStore = (etcd: Pick<EtcdClient, 'get' | 'range' | 'status' | 'txn'>) => {
  const load = async (signal: AbortSignal, serializable: boolean) => {
    const { kvs } = await confirmedRead(etcd, () => etcd.range({ prefix: keys.acme, serializable }, { signal }));
    const find = (key: string) => kvs.find((kv) => kv.key === key);
    const configKv = find(keys.acmeSettings);
    const stateKv = find(keys.acmeState);
    const uploadedKv = find(keys.acmeUploaded);
    const config = configKv === undefined ? null : tryDecode(acmeSettingsCodec, configKv);
    const stored: StoredAcme = {
      config,
      isUnreadable: configKv !== undefined && config === null,
      state: (stateKv && tryDecode(acmeStateCodec, stateKv)) ?? EMPTY_ACME_STATE,
      uploaded: uploadedKv === undefined ? null : (tryDecode(uploadedCodec, uploadedKv) ?? 'unreadable'),
      isOrdering: find(keys.acmeLock) !== undefined,
    };
    const compares = [keys.acmeSettings, keys.acmeState, keys.acmeUploaded].map((key) => ({
      kind: 'mod-revision' as const,
      key,
      equals: find(key)?.modRevision ?? 0n,
    }));
    return { stored, compares };
  };
  return {
    read: async (signal: AbortSignal): Promise<StoredAcme> => (await load(signal, false)).stored,
    /** Reads from the local etcd member, which also works without quorum. */
    readLocal: async (signal: AbortSignal): Promise<StoredAcme> => (await load(signal, true)).stored,
    /**
     * Writes the change that `decide` returns, and calls `decide` again after a conflict.
     *
     * @returns False if `decide` returned null.
     */
    change: (decide: (stored: StoredAcme) => Change | null, signal: AbortSignal): Promise<boolean> =>
      retryOnConflict({ signal }, async () => {
        const { stored, compares } = await load(signal, false);
        const change = decide(stored);
        if (change === null) return false;
        return (await commit({ etcd }, { compares, then: toOps(change) }, { signal })).ok ? true : RETRY;
      }),
  };
};
export type AcmeStore = ReturnType<typeof createAcmeStore>;

const toOps = (change: Change): Op[] => {
  if (change === 'delete') return [keys.acmeSettings, keys.acmeState].map((key) => ({ kind: 'delete', key }));
  if ('uploaded' in change) {
    const key = keys.acmeUploaded;
    return [
      change.uploaded ? { kind: 'put', key, value: uploadedCodec.encode(change.uploaded) } : { kind: 'delete', key },
    ];
  }
  const putState: Op = { kind: 'put', key: keys.acmeState, value: acmeStateCodec.encode(change.state) };
  if (change.config === undefined) return [putState];
  return [{ kind: 'put', key: keys.acmeSettings, value: acmeSettingsCodec.encode(change.config) }, putState];
};
