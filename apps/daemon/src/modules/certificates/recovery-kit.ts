/**
 * Creates recovery kits, which contain the cluster secrets that no snapshot holds, encrypted with a passphrase for
 * offline storage. A kit is created on a voter from the files on its disk. Only the kit's metadata is stored.
 */
import { readFile } from 'node:fs/promises';
import { checkPassword } from '@quorate/core/access/password';
import type { RecoveryKitState } from '@quorate/core/api/recovery-kit';
import {
  findKitProblem,
  type KitStorage,
  type RecoveryKit,
  type RecoveryKitContent,
} from '@quorate/core/cluster-restore/recovery/kit';
import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import { type CaFiles, readClusterCa } from '@quorate/pki/ca-files';
import { readFormerCas } from '@quorate/pki/ca-trust';
import { readClusterKey, splitKeys } from '@quorate/pki/cluster-key';
import { encryptKit } from '@quorate/pki/recovery-kit';
import { deriveSnapshotKey } from '@quorate/pki/snapshot-keys';
import type { RecoveryKitRecord, RecoveryKitStore } from './recovery-kit-store';

/** Reads the replicated storage, which belongs to a higher module. Both functions return undefined if there is none. */
export type KitStorageReader = {
  /** Also works on a replica that does not have the cluster key. */
  readonly readIdentity: (signal: AbortSignal) => Promise<Pick<KitStorage, 'fsid' | 'user'> | undefined>;
  /** Throws `CLUSTER_KEY_MISSING`. */
  readonly readConnection: (signal: AbortSignal) => Promise<KitStorage | undefined>;
};

export type RecoveryKitDeps = {
  readonly storage: KitStorageReader;
  readonly store: RecoveryKitStore;
  readonly clock: Pick<Clock, 'now'>;
  readonly files: { readonly ca: CaFiles; readonly clusterKeyFile: string };
  /**
   * Returns the IDs of the keys that this replica currently uses. `clusterKeyId` is null while it has no cluster key.
   */
  readonly keys: () => { readonly caFingerprint: string; readonly clusterKeyId: string | null };
  readonly cluster: () => Pick<RecoveryKitContent, 'generation' | 'clusterToken' | 'replicas'>;
  readonly encrypt?: typeof encryptKit;
};

/** Kits are rate-limited, because encrypting one uses 128 MiB of memory for about half a second. */
const RATE_LIMIT = { kits: 6, withinMs: 10 * 60_000 } as const;

export type RecoveryKitService = ReturnType<typeof createRecoveryKitService>;

/** Creates the service that creates recovery kits and reports whether the latest kit is current. */
export const createRecoveryKitService = (deps: RecoveryKitDeps) => {
  const { store, clock, encrypt = encryptKit } = deps;
  let isEncrypting = false;
  let recentKitTimes: number[] = [];
  const acquireSlot = (): void => {
    recentKitTimes = recentKitTimes.filter((atMs) => clock.now() - atMs < RATE_LIMIT.withinMs);
    const [oldest] = recentKitTimes;
    const windowWaitMs =
      recentKitTimes.length < RATE_LIMIT.kits || oldest === undefined ? 0 : oldest + RATE_LIMIT.withinMs - clock.now();
    const waitMs = isEncrypting ? 1_000 : windowWaitMs;
    if (waitMs > 0)
      throw new AppError('RATE_LIMITED', {
        message: 'too many recovery kits were requested in a short time',
        data: { retryAfterSeconds: Math.ceil(waitMs / 1_000) },
      });
    isEncrypting = true;
    recentKitTimes.push(clock.now());
  };
  return {
    /**
     * Creates an encrypted kit and records its metadata.
     *
     * @throws AppError `PASSWORD_REFUSED` if the passphrase is weak.
     * @throws AppError `RATE_LIMITED` if too many kits were requested.
     * @throws AppError `CA_KEY_MISSING` or `CLUSTER_KEY_MISSING` if this replica does not have the key.
     */
    create: async (
      { passphrase }: { readonly passphrase: string },
      createdBy: string,
      signal: AbortSignal,
    ): Promise<RecoveryKit> => {
      const verdict = checkPassword(passphrase, { userName: '' });
      if (!verdict.ok)
        throw new AppError('PASSWORD_REFUSED', {
          message: `the passphrase ${verdict.reason}`,
          hint: 'Use a passphrase of five or more randomly chosen words.',
        });
      const { clusterKeyId, content } = await readKitSources(deps);
      const storage = await deps.storage.readConnection(signal);
      acquireSlot();
      try {
        const createdAtMs = clock.now();
        const createdAt = new Date(createdAtMs).toISOString();
        const text = await encrypt({ ...content, storage, createdAt, createdBy }, { passphrase: verdict.password });
        const { clusterId, caFingerprint, generation } = content;
        const keys = { caFingerprint, clusterKeyId, storageFsid: storage?.fsid, storageUser: storage?.user };
        await store.put({ v: 1, createdAtMs, createdBy, ...keys, generation }, { signal });
        return { clusterId, caFingerprint, generation, createdAt, createdBy, text };
      } finally {
        isEncrypting = false;
      }
    },

    state: async (signal: AbortSignal): Promise<RecoveryKitState> => {
      const last = await store.get({ signal });
      const storage = last === null ? undefined : await deps.storage.readIdentity(signal);
      const current = { ...deps.keys(), storageFsid: storage?.fsid, storageUser: storage?.user };
      const problem = findKitProblem(last, current);
      return { last: last && toKitSummary(last), problem };
    },
  };
};

const toKitSummary = ({
  createdAtMs,
  createdBy,
  caFingerprint,
  clusterKeyId,
  generation,
}: RecoveryKitRecord): NonNullable<RecoveryKitState['last']> => ({
  createdAt: new Date(createdAtMs).toISOString(),
  createdBy,
  caFingerprint,
  clusterKeyId,
  generation,
});

type KitSources = {
  readonly clusterKeyId: string;
  readonly content: Omit<RecoveryKitContent, 'createdAt' | 'createdBy'>;
};

/**
 * Reads the contents of a kit from disk and not from memory, so that the kit matches what the next start would read.
 */
const readKitSources = async ({ files, cluster }: RecoveryKitDeps): Promise<KitSources> => {
  const ca = await readClusterCa(files.ca);
  const clusterKey = await readClusterKey(files.clusterKeyFile);
  if (ca === null || ca.keyPem === null)
    throw new AppError('CA_KEY_MISSING', {
      message: 'cannot create a recovery kit, because this host does not have the CA private key',
    });
  if (clusterKey === null)
    throw new AppError('CLUSTER_KEY_MISSING', {
      message: 'cannot create a recovery kit, because this host does not have the cluster key',
    });
  const caCert = await readFile(files.ca.certFile, 'utf8');
  const formerCas = [...(await readFormerCas(files.ca.certFile))];
  const content = {
    v: 1 as const,
    clusterId: ca.clusterId,
    caFingerprint: ca.fingerprint,
    ...cluster(),
    caCert,
    caKey: ca.keyPem,
    clusterKey: clusterKey.text,
    backupIdentities: splitKeys(clusterKey).map(({ key }) => deriveSnapshotKey(key).identity),
    formerCas,
  };
  return { clusterKeyId: clusterKey.key.keyId, content };
};
