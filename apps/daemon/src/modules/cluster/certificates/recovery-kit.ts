/**
 * Recovery kits: the secrets of the cluster that no snapshot holds, sealed with a passphrase for somebody's safe. Made only on a voter, from what lies
 * on its disk. Keeps nothing but when the newest one was made, and of which keys.
 */
import { readFile } from 'node:fs/promises';
import { checkPassword } from '@quorate/core/access/password';
import type { RecoveryKitState } from '@quorate/core/api/recovery-kit';
import { AppError } from '@quorate/core/errors/app-error';
import { judgeKit, type RecoveryKit, type RecoveryKitContent } from '@quorate/core/recovery/kit';
import type { Clock } from '@quorate/kit/clock';
import type { ClusterCa } from '@quorate/pki/api';
import { type CaFiles, readClusterCa } from '@quorate/pki/ca-files';
import { readFormerCas } from '@quorate/pki/ca-trust';
import { readClusterKey } from '@quorate/pki/cluster-key';
import { sealKit } from '@quorate/pki/recovery-kit';
import type { RecoveryKitRow, RecoveryKitStore } from './recovery-kit-store';

export type RecoveryKitDeps = {
  readonly store: RecoveryKitStore;
  readonly clock: Pick<Clock, 'now'>;
  readonly files: { readonly ca: CaFiles; readonly clusterKeyFile: string };
  /** What this replica uses now; the key null while it holds none. */
  readonly keys: () => { readonly caFingerprint: string; readonly clusterKeyId: string | null };
  readonly cluster: () => Pick<RecoveryKitContent, 'generation' | 'clusterToken' | 'replicas'>;
  readonly seal?: typeof sealKit;
};

/** Each takes 128 MiB for half a second. */
const LIMIT = { kits: 6, withinMs: 10 * 60_000 } as const;

export type RecoveryKits = ReturnType<typeof createRecoveryKits>;

export const createRecoveryKits = (deps: RecoveryKitDeps) => {
  const { store, clock, seal = sealKit } = deps;
  let isSealing = false;
  let made: number[] = [];
  const enter = (): void => {
    made = made.filter((atMs) => clock.now() - atMs < LIMIT.withinMs);
    const [oldest] = made;
    const waitMs = isSealing
      ? 1_000
      : made.length < LIMIT.kits || oldest === undefined
        ? 0
        : oldest + LIMIT.withinMs - clock.now();
    if (waitMs > 0)
      throw new AppError('RATE_LIMITED', {
        message: 'too many recovery kits were requested in a short time',
        data: { retryAfterSeconds: Math.ceil(waitMs / 1_000) },
      });
    isSealing = true;
    made.push(clock.now());
  };
  return {
    /** Throws PASSWORD_REFUSED for a weak passphrase, RATE_LIMITED, CA_KEY_MISSING or CLUSTER_KEY_MISSING where this replica does not hold them. */
    create: async (
      { passphrase }: { readonly passphrase: string },
      by: string,
      signal: AbortSignal,
    ): Promise<RecoveryKit> => {
      const verdict = checkPassword(passphrase, { userName: '' });
      if (!verdict.ok)
        throw new AppError('PASSWORD_REFUSED', {
          message: `the passphrase ${verdict.reason}`,
          hint: 'Use a passphrase of five or more randomly chosen words.',
        });
      const { ca, clusterKeyId, content } = await collect(deps);
      enter();
      try {
        const createdAtMs = clock.now();
        const kit = await seal(
          content,
          { caFingerprint: ca.fingerprint, createdAt: new Date(createdAtMs).toISOString(), createdBy: by },
          { passphrase },
        );
        const { generation } = content;
        await store.put(
          { v: 1, createdAtMs, createdBy: by, caFingerprint: ca.fingerprint, clusterKeyId, generation },
          { signal },
        );
        return kit;
      } finally {
        isSealing = false;
      }
    },

    state: async (signal: AbortSignal): Promise<RecoveryKitState> => {
      const last = await store.get({ signal });
      return { last: last === null ? null : describe(last), problem: judgeKit(last, deps.keys()) };
    },
  };
};

const describe = ({
  createdAtMs,
  createdBy,
  caFingerprint,
  clusterKeyId,
  generation,
}: RecoveryKitRow): NonNullable<RecoveryKitState['last']> => ({
  createdAt: new Date(createdAtMs).toISOString(),
  createdBy,
  caFingerprint,
  clusterKeyId,
  generation,
});

type Collected = { readonly ca: ClusterCa; readonly clusterKeyId: string; readonly content: RecoveryKitContent };

/** From the disk, not from memory: what is restored from must be what the next start would read. */
const collect = async ({ files, cluster }: RecoveryKitDeps): Promise<Collected> => {
  const ca = await readClusterCa(files.ca);
  const clusterKey = await readClusterKey(files.clusterKeyFile);
  if (ca === null || ca.keyPem === null)
    throw new AppError('CA_KEY_MISSING', {
      message: 'cannot create a recovery kit, because this replica does not have the CA private key',
    });
  if (clusterKey === null)
    throw new AppError('CLUSTER_KEY_MISSING', {
      message: 'cannot create a recovery kit, because this replica does not have the cluster key',
    });
  const caCert = await readFile(files.ca.certFile, 'utf8');
  const formerCas = [...(await readFormerCas(files.ca.certFile))];
  const content = {
    v: 1 as const,
    clusterId: ca.clusterId,
    ...cluster(),
    caCert,
    caKey: ca.keyPem,
    clusterKey: clusterKey.text,
    formerCas,
  };
  return { ca, clusterKeyId: clusterKey.key.keyId, content };
};
