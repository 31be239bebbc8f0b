/**
 * The replicated files service, which keeps a copy of every file on every replica. It manages the content on this
 * replica's disk, and decides when a file counts as stored. It never removes complete content unless the file was
 * deleted.
 */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { getAgentDir } from '@quorate/agent/agent-dir';
import { readGuestReserveBytes } from '@quorate/agent/pools/etcd-space';
import type { HealthView } from '@quorate/core/health/health-view';
import { runLoop } from '@quorate/kit/loop';
import { createTransferTickets } from '@quorate/kit/transfer-tickets';
import type { ServiceContext } from '../../../platform/context';
import { createBlobStore } from './blob-store';
import { createFiles, createInternalFiles, type FilesDeps, toReadable } from './files';
import { type ContentRange, createPeers, type Peers } from './peers';
import { createFileReconciler } from './reconcile';
import { createFilesStore } from './store';

type FilesContext = Pick<
  ServiceContext,
  | 'ca'
  | 'client'
  | 'clock'
  | 'clusterKey'
  | 'config'
  | 'etcd'
  | 'generation'
  | 'logger'
  | 'observer'
  | 'paths'
  | 'self'
  | 'signal'
  | 'untilServing'
> & { readonly setMissingFiles: (missing: HealthView['missingFiles']) => void };

/**
 * The intervals between reconciliations when no record changes. `idle` catches content that is due for verification.
 * `soon` applies while other replicas are copying, and on a learner, which cannot watch.
 */
const RECONCILE_INTERVAL_MS = { idle: 6 * 3_600_000, soon: 10_000 };
const BACKOFF = { baseMs: 500, maxMs: 30_000 };

/** Dependencies from higher modules, which `main` passes in. */
export type FilesHooks = Pick<FilesDeps, 'findImagesUsing'> & {
  /** Whether a restore is about to replace the file records. */
  readonly isRestoring: () => boolean;
};

/** Creates the service, and starts the reconciliation loop and the watch of the file records. */
export const startFilesService = (context: FilesContext, { isRestoring, ...hooks }: FilesHooks) => {
  const { clock, config, observer, signal } = context;
  const logger = context.logger.child({ component: 'files' });
  const store = createFilesStore(context.etcd, context.generation);
  const wake = (): void => loop.wake();
  // The path includes the cluster ID, so that a host that joins another cluster does not bring these files along.
  const blobs = createBlobStore({
    dir: join(context.paths.dataDir, 'files', context.ca().clusterId),
    clock,
    logger,
    signal,
    onCorrupt: wake,
    readGuestReserveBytes: (root) =>
      readGuestReserveBytes({ root, dir: getAgentDir(context.paths.dataDir), etcdDir: context.paths.etcdDataDir }),
  });
  const peers: Peers = createPeers(context, (runSignal) => reconciler.holdings(runSignal));
  const isLearner = (): boolean => observer.feed.get().servedBy.role === 'learner';
  let isSoon = false;
  const wakeSoon = (): void => {
    isSoon = true;
  };
  const reconciler = createFileReconciler({
    store,
    blobs,
    peers,
    clock,
    logger,
    replica: context.self().name,
    isLearner,
    wake,
    wakeSoon,
    reportMissing: context.setMissingFiles,
  });
  const loop = runLoop({
    name: 'files',
    everyMs: () => (isSoon ? RECONCILE_INTERVAL_MS.soon : RECONCILE_INTERVAL_MS.idle),
    backoff: BACKOFF,
    signal,
    logger,
    run: async (runSignal) => {
      await context.untilServing(runSignal);
      while (isRestoring()) await clock.sleep(BACKOFF.baseMs, runSignal);
      isSoon = false;
      await reconciler.reconcile(runSignal);
    },
  });
  runLoop({
    name: 'file records',
    everyMs: RECONCILE_INTERVAL_MS.soon,
    backoff: BACKOFF,
    signal,
    logger,
    run: async (runSignal) => {
      await context.untilServing(runSignal);
      if (isLearner()) return wake();
      for await (const _ of store.changes(runSignal)) wake();
    },
  });
  const localSecret = randomBytes(32);
  const tickets = createTransferTickets({
    clock,
    secret: () => context.clusterKey()?.deriveKey('file-ticket') ?? localSecret,
    describeTicketRequest: (transfer) =>
      transfer === 'upload' ? 'POST /v1/files/{name}/upload' : 'GET /v1/files/{name}',
  });
  const deps = { store, blobs, peers, tickets, clock, config, ...hooks, wake };
  return {
    files: createFiles(deps),
    internalApi: createInternalFiles(deps),
    /** The handlers for requests from other replicas. */
    peers: {
      fileHoldings: reconciler.holdings,
      fileBytes: ({ sha256, ...part }: ContentRange) => toReadable(blobs.read(sha256, part)),
    },
  };
};
export type FilesService = ReturnType<typeof startFilesService>;
