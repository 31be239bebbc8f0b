import { type HashRequest, type HashResponse, HashResponseSchema } from '@quorate/core/join/wire';
import { runLoop } from '@quorate/kit/loop';
import { type CheckDeps, checkHashes } from './check';
import { type Fence, readFence, writeFence } from './fence';
import { type CorruptionContext, createRebuilder, createRebuildHandler, type RebuildDeps } from './rebuild';
import { createCorruptStore } from './store';

const POLL_INTERVAL_MS = 2_000;
const READ_TIMEOUT_MS = 1_000;
/** Computing a hash reads the entire database. */
const HASH_TIMEOUT_MS = 60_000;

/**
 * Creates the corruption service. The leader compares the members' hashes, and every replica polls whether it has been
 * marked as corrupt. A marked replica keeps its etcd stopped until it is rebuilt.
 */
export const createCorruptionService = (context: CorruptionContext, deps: RebuildDeps) => {
  const store = createCorruptStore(context.etcd);
  const { rebuild, startAutoRebuild } = createRebuilder(context, { ...deps, store });
  return {
    /** Rebuilds a corrupt member at a user's request. See `rebuild.ts`. */
    rebuild,
    /** Starts rebuilding corrupt members automatically, if the configuration enables that. */
    startAutoRebuild,
    /**
     * Starts the hash comparison and the polling for this replica's own mark. `stopEtcd` is called after the replica
     * has fenced itself, and must keep etcd stopped.
     */
    watch: (stopEtcd: (fence: Fence) => Promise<void>): void => startChecks(context, { store, stopEtcd }),
    peers: {
      /** Returns the hash of the local member's data at a revision. */
      hash: async ({ revision }: HashRequest, signal: AbortSignal): Promise<HashResponse> => {
        const { hash, compactRevision } = await context.etcd.hashKv(BigInt(revision), {
          signal,
          timeoutMs: HASH_TIMEOUT_MS,
        });
        return { hash, compactRevision: compactRevision.toString() };
      },
      /**
       * Moves this replica's data aside and rejoins.
       * @throws AppError `FORBIDDEN` if the caller is a learner or unknown, or `CONFLICT` if this replica is not
       *   fenced.
       */
      rebuild: createRebuildHandler(context, deps),
    },
  };
};
export type CorruptionService = ReturnType<typeof createCorruptionService>;

type ChecksDeps = {
  readonly store: ReturnType<typeof createCorruptStore>;
  readonly stopEtcd: (fence: Fence) => Promise<void>;
};

const startChecks = (context: CorruptionContext, { store, stopEtcd }: ChecksDeps): void => {
  const logger = context.logger.child({ component: 'corruption-check' });
  const { dataDir } = context.paths;
  const pollMarks = async (signal: AbortSignal): Promise<void> => {
    if (context.corrupt.fence() !== null) return;
    const records = await store.list({
      serializable: true,
      signal: AbortSignal.any([signal, AbortSignal.timeout(READ_TIMEOUT_MS)]),
    });
    context.corrupt.update(records);
    const localMark = records.find(({ memberId }) => memberId === context.self().memberId);
    if (localMark === undefined || (await readFence(dataDir)) !== null) return;
    logger.error(localMark, "stopping etcd because this member's data is inconsistent with the majority");
    await stopEtcd(await writeFence(dataDir, localMark, context.clock.now()));
  };
  const pause = { until: context.observer.changes };
  runLoop({ name: 'fence', everyMs: POLL_INTERVAL_MS, pause, signal: context.signal, logger, run: pollMarks });
  const deps: CheckDeps = {
    etcd: context.etcd,
    store,
    clock: context.clock,
    logger,
    replica: context.self().name,
    recordEvent: context.events.record,
    members: () => context.observer.feed.get().members,
    getHash: (member, revision, signal) =>
      member.isSelf
        ? context.etcd.hashKv(revision, { signal, timeoutMs: HASH_TIMEOUT_MS })
        : requestHash(context, { url: member.replicaUrl ?? '', revision }, signal),
  };
  runLoop({
    name: 'hashes',
    everyMs: context.config.maintenance.hash_interval,
    signal: context.signal,
    logger,
    run: (signal) => checkHashes(deps, signal),
  });
};

const requestHash = async (
  { client }: CorruptionContext,
  { url, revision }: { url: string; revision: bigint },
  signal: AbortSignal,
) => {
  const body = { revision: revision.toString() };
  const response = await client().call({
    url,
    method: 'POST',
    path: '/v1/replica/hash',
    body,
    schema: HashResponseSchema,
    signal,
    timeoutMs: HASH_TIMEOUT_MS,
  });
  return { hash: response.hash, compactRevision: BigInt(response.compactRevision) };
};
