import { type HashRequest, type HashResponse, HashResponseSchema } from '@quorate/core/join/wire';
import { runLoop } from '@quorate/kit/loop';
import { type CheckDeps, checkHashes } from './check';
import { type Fence, readFence, writeFence } from './fence';
import { type CorruptionHere, createPeerRebuild, createRebuild, type RebuildGiven } from './rebuild';
import { createCorruptStore } from './store';

const LOOK_EVERY_MS = 2_000;
const LOOK_MS = 1_000;
/** One full read of a database. */
const HASH_MS = 60_000;

/** Opens the room: the leader compares, each replica looks whether it was named, and one that was stops its etcd for good, until it is rebuilt. */
export const openCorruptionRoom = (here: CorruptionHere, given: RebuildGiven) => {
  const store = createCorruptStore(here.etcd);
  const { rebuild, follow } = createRebuild(here, { ...given, store });
  return {
    /** By hand; see `rebuild.ts`. */
    rebuild,
    /** Does it by itself, where the configuration says so. Ends with this run. */
    rebuildByPolicy: follow,
    /** Starts comparing, and looking for oneself; ends with this run. `stopEtcd`: it is not started again on these data. */
    watch: (stopEtcd: (fence: Fence) => Promise<void>): void => watch(here, { store, stopEtcd }),
    peers: {
      /** Hashes the records of this member. */
      hash: async ({ revision }: HashRequest, signal: AbortSignal): Promise<HashResponse> => {
        const { hash, compactRevision } = await here.etcd.hashKv(BigInt(revision), { signal, timeoutMs: HASH_MS });
        return { hash, compactRevision: compactRevision.toString() };
      },
      /** Sets the data of this replica aside and joins again; only while it is fenced. Throws FORBIDDEN, CONFLICT. */
      rebuild: createPeerRebuild(here, given),
    },
  };
};
export type CorruptionRoom = ReturnType<typeof openCorruptionRoom>;

type Watching = {
  readonly store: ReturnType<typeof createCorruptStore>;
  readonly stopEtcd: (fence: Fence) => Promise<void>;
};

const watch = (here: CorruptionHere, { store, stopEtcd }: Watching): void => {
  const logger = here.logger.child({ component: 'corruption-check' });
  const { dataDir } = here.paths;
  let lookedAt: bigint | null = null;
  const look = async (signal: AbortSignal): Promise<void> => {
    // Whoever is named is named by an entry of the log.
    const index = here.observer.etcdStatus()?.raftAppliedIndex ?? null;
    if (here.corrupt.fence() !== null || (index !== null && index === lookedAt)) return;
    const rows = await store.list({
      serializable: true,
      signal: AbortSignal.any([signal, AbortSignal.timeout(LOOK_MS)]),
    });
    here.corrupt.learn(rows);
    lookedAt = index;
    const own = rows.find(({ memberId }) => memberId === here.self().memberId);
    if (own === undefined || (await readFence(dataDir)) !== null) return;
    logger.error(own, "stopping etcd because this member's data is inconsistent with the majority");
    await stopEtcd(await writeFence(dataDir, own, here.clock.now()));
  };
  runLoop({ name: 'fence', everyMs: LOOK_EVERY_MS, signal: here.signal, logger, run: look });
  const deps: CheckDeps = {
    etcd: here.etcd,
    store,
    clock: here.clock,
    logger,
    replica: here.self().name,
    recordEvent: here.events.record,
    members: () => here.observer.feed.get().members,
    hashOf: (member, revision, signal) =>
      member.isSelf
        ? here.etcd.hashKv(revision, { signal, timeoutMs: HASH_MS })
        : askHash(here, { url: member.replicaUrl ?? '', revision }, signal),
  };
  runLoop({
    name: 'hashes',
    everyMs: here.config.maintenance.hash_interval,
    signal: here.signal,
    logger,
    run: (signal) => checkHashes(deps, signal),
  });
};

const askHash = async (
  { client }: CorruptionHere,
  { url, revision }: { url: string; revision: bigint },
  signal: AbortSignal,
) => {
  const body = { revision: revision.toString() };
  const answer = await client().call({
    url,
    method: 'POST',
    path: '/v1/replica/hash',
    body,
    schema: HashResponseSchema,
    signal,
    timeoutMs: HASH_MS,
  });
  return { hash: answer.hash, compactRevision: BigInt(answer.compactRevision) };
};
