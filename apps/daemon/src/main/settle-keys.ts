/** What a start finds out about CA and cluster key once etcd serves: those on disk are compared with their rows. */
import { isAppError } from '@quorate/core/errors/app-error';
import { runLoop } from '@quorate/kit/loop';
import { addFormerCas, readFormerCas } from '@quorate/pki/ca-trust';
import { parseClusterKey, readClusterKey, saveClusterKey } from '@quorate/pki/cluster-key';
import { reconcileCa } from '../modules/cluster/supervisor/ca-row';
import { type SettleClusterKeyDeps, settleClusterKey } from '../modules/cluster/supervisor/cluster-key-row';
import type { ReplicaContext } from './replica-context';

/** How often a voter without the key asks the others for it. */
const ASK_AGAIN_MS = 3_000;

/** Compares the CA with its row, and keeps what the row knows of former ones. Resolves to whether the cluster is new. Throws CA_DIVERGED. */
export const settleCa = async ({ ca, paths, stores, trust }: ReplicaContext, signal: AbortSignal): Promise<boolean> => {
  const { caCertFile: certFile } = paths;
  const local = { ca: ca(), certFile, trusted: trust.fingerprints, former: await readFormerCas(certFile) };
  const { isNew, former } = await reconcileCa(stores.ca, local, signal);
  await addFormerCas(certFile, former);
  return isNew;
};

/** Keeps what another voter gave while there is no key here; true when it was kept. It is compared with the row in etcd before it is used. */
export const keepReceivedKey = async (file: string, text: string): Promise<boolean> => {
  if ((await readClusterKey(file)) !== null) return false;
  await saveClusterKey(file, parseClusterKey(text, 'the response from another voter'));
  return true;
};

/**
 * Settles which cluster key this voter uses. A voter that cannot get it now goes on without, as a condition, and asks again until it has it: serving must not
 * depend on the others. Throws CLUSTER_KEY_DIVERGED.
 */
export const startClusterKey = async (
  context: ReplicaContext,
  fetch: SettleClusterKeyDeps['fetch'],
  signal: AbortSignal,
): Promise<void> => {
  const { logger } = context;
  const { clusterKeyFile: file } = context.paths;
  const deps: SettleClusterKeyDeps = {
    store: context.stores.clusterKey,
    file,
    clock: context.clock,
    memberName: context.self().name,
    fetch,
  };
  const settle = async (at: AbortSignal): Promise<boolean> => {
    const local = await readClusterKey(file);
    const settled = await settleClusterKey(deps, local, at);
    if (settled === null) return false;
    context.setClusterKey(settled);
    if (local === null) logger.info({ keyId: settled.key.keyId, file }, 'the cluster key is now available');
    return true;
  };
  const isSettled = await settle(signal).catch((error: unknown) => {
    signal.throwIfAborted();
    if (isAppError(error, 'CLUSTER_KEY_DIVERGED')) throw error;
    return false;
  });
  if (isSettled) return;
  logger.warn({ file }, 'the cluster key is not available on this replica yet');
  const held = new AbortController();
  runLoop({
    name: 'cluster key',
    everyMs: ASK_AGAIN_MS,
    signal: AbortSignal.any([context.signal, held.signal]),
    logger,
    run: async (at) => {
      if (await settle(at)) held.abort();
    },
  });
};
