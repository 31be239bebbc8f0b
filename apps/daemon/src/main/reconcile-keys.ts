/**
 * Compares the CA and the cluster key on disk with their records in etcd. A replica does this at startup, once etcd is
 * ready.
 */
import { isAppError } from '@quorate/core/errors/app-error';
import { runLoop } from '@quorate/kit/loop';
import { addFormerCas, readFormerCas } from '@quorate/pki/ca-trust';
import { parseClusterKey, readClusterKey, saveClusterKey } from '@quorate/pki/cluster-key';
import { reconcileCa } from '../modules/cluster/supervisor/reconcile-ca';
import { type ReconcileClusterKeyDeps, reconcileClusterKey } from '../modules/cluster/supervisor/reconcile-cluster-key';
import type { ReplicaContext } from './replica-context';

/** How often a voter without the cluster key requests it from the other voters. */
const RETRY_INTERVAL_MS = 3_000;

/**
 * Compares the local CA with its record in etcd, and saves the former CAs that the record lists.
 *
 * @returns True if the cluster is new.
 * @throws AppError `CA_DIVERGED` if the CAs differ.
 */
export const reconcileLocalCa = async (
  { ca, paths, stores, trust }: ReplicaContext,
  signal: AbortSignal,
): Promise<boolean> => {
  const { caCertFile: certFile } = paths;
  const local = { ca: ca(), certFile, trusted: trust.fingerprints, former: await readFormerCas(certFile) };
  const { isNew, former } = await reconcileCa(stores.ca, local, signal);
  await addFormerCas(certFile, former);
  return isNew;
};

/**
 * Saves a cluster key received from another voter, unless this host already has one. The key is compared with the
 * record in etcd before it is used.
 *
 * @returns True if the key was saved.
 */
export const saveReceivedClusterKey = async (file: string, text: string): Promise<boolean> => {
  if ((await readClusterKey(file)) !== null) return false;
  await saveClusterKey(file, parseClusterKey(text, 'the response from another voter'));
  return true;
};

/**
 * Determines which cluster key this voter uses. Serving must not depend on other replicas, so a voter that cannot get
 * the key continues without it, fails a health check, and retries in the background.
 *
 * @throws AppError `CLUSTER_KEY_DIVERGED` if the local key differs from the one recorded in etcd.
 */
export const resolveClusterKey = async (
  context: ReplicaContext,
  fetch: ReconcileClusterKeyDeps['fetch'],
  signal: AbortSignal,
): Promise<void> => {
  const { logger } = context;
  const { clusterKeyFile: file } = context.paths;
  const deps: ReconcileClusterKeyDeps = {
    store: context.stores.clusterKey,
    file,
    clock: context.clock,
    memberName: context.self().name,
    fetch,
  };
  const tryLoadKey = async (callSignal: AbortSignal): Promise<boolean> => {
    const local = await readClusterKey(file);
    const reconciled = await reconcileClusterKey(deps, local, callSignal);
    if (reconciled === null) return false;
    context.setClusterKey(reconciled);
    if (local === null) logger.info({ keyId: reconciled.key.keyId, file }, 'the cluster key is now available');
    return true;
  };
  const isLoaded = await tryLoadKey(signal).catch((error: unknown) => {
    signal.throwIfAborted();
    if (isAppError(error, 'CLUSTER_KEY_DIVERGED')) throw error;
    return false;
  });
  if (isLoaded) return;
  logger.warn({ file }, 'the cluster key is not available on this replica yet');
  const loaded = new AbortController();
  runLoop({
    name: 'cluster key',
    everyMs: RETRY_INTERVAL_MS,
    signal: AbortSignal.any([context.signal, loaded.signal]),
    logger,
    run: async (callSignal) => {
      if (await tryLoadKey(callSignal)) loaded.abort();
    },
  });
};
