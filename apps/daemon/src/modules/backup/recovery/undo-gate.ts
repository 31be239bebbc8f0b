/**
 * Keeps credentials that a recovered cluster has revoked from being accepted after the recovery is undone. Only the
 * recovered host has those revocations, and it can apply them only with a quorum. See DESIGN.md.
 */
import { join } from 'node:path';
import { waitingStep } from '@quorate/core/cluster/startup-steps';
import { AppError } from '@quorate/core/errors/app-error';
import { describeUndoRemedy, type PeerUndo, PeerUndoSchema } from '@quorate/core/recovery/generation';
import { tryParseJson } from '@quorate/core/text/json';
import { createLatch } from '@quorate/kit/abort';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { runLoop } from '@quorate/kit/loop';
import { createMutex } from '@quorate/kit/mutex';
import { z } from 'zod';
import type { ServiceContext } from '../../../platform/context';
import { keys } from '../../../platform/store/keys';
import type { AccessService } from '../../access/access';
import { beginReview, isCompleteReview } from '../review/apply-review';
import { fetchGeneration } from './fence';
import { findUnreviewedUndo, readRecoveryState, type UnreviewedUndo, writeRecoveryState } from './recovery-state';
import { getUndoReviewId, reviewUndoneRecovery } from './review-recovery';

type GateContext = Pick<
  ServiceContext,
  'client' | 'clock' | 'clusterId' | 'etcd' | 'generation' | 'logger' | 'paths' | 'self' | 'signal'
> & {
  readonly observer: Pick<ServiceContext['observer'], 'members' | 'rebuildStatus'>;
  readonly access: Pick<AccessService, 'blockCredentials' | 'reload' | 'start'>;
  /** Adds a step to the log of this run. */
  readonly report: (step: string) => void;
};

// @stored data/awaited-undos.json
export const AwaitedSchema = z.object({
  v: z.literal(1),
  clusterId: z.string(),
  generation: z.number(),
  peers: z.array(PeerUndoSchema),
});

/** This host's own undo, and those that other replicas have reported. */
export type UnreviewedUndos = { readonly own: UnreviewedUndo | null; readonly peers: readonly PeerUndo[] };
/** Rejects all credentials on behalf of the named replica, until the returned function is called. */
type Block = (replica: string) => () => void;

const POLL_INTERVAL_MS = 250;
const BACKOFF = { baseMs: POLL_INTERVAL_MS, maxMs: 1_000 };

const awaitedFile = (dataDir: string): string => join(dataDir, 'awaited-undos.json');

/** Reads the undos whose revocations are missing from the data of this generation. Throws like `readRecoveryState`. */
export const readUnreviewedUndos = async (
  dataDir: string,
  { clusterId, generation }: { readonly clusterId: string; readonly generation: number },
): Promise<UnreviewedUndos> => {
  const { data } = AwaitedSchema.safeParse(tryParseJson((await readFileIfExists(awaitedFile(dataDir))) ?? ''));
  return {
    own: findUnreviewedUndo(await readRecoveryState(dataDir), generation),
    peers: data?.clusterId === clusterId && data.generation === generation ? data.peers : [],
  };
};

/** Creates the gate, and blocks all credentials if an earlier run was still waiting for another host. */
export const createUndoGate = (context: GateContext, { own, peers }: UnreviewedUndos) => {
  const { access, paths } = context;
  const { block, getAwaitedReplica, getWaitingStep } = createBlocks(context);
  const filtersHeld = createLatch<true>();
  const mayServeNodes = (): boolean => own === null || filtersHeld.peek() !== null;
  let unreviewed = own;
  let unblock: (() => void) | null = null;
  return {
    /** Returns the replica whose revocations keep this one from accepting credentials, or null. It can be this one. */
    getAwaitedReplica,
    /** Returns the step that describes that wait and its remedy, or null. */
    getWaitingStep,
    /** Returns true until this host has applied the revocations of the recovery that it has undone. */
    hasOwnUndo: (): boolean => unreviewed !== null,
    /** Returns the ID of the review that applies those revocations, or undefined once it is stored. */
    getOwnReviewId: (): string | undefined => (unreviewed === null ? undefined : getUndoReviewId(unreviewed)),
    /** Returns false until a provisional review of this host's undo makes the nodes keep their filters. */
    mayServeNodes,
    /** Calls `action` once `mayServeNodes` is true. That is synchronous if it is true already. */
    afterFiltersHeld: (action: () => void): void => {
      if (mayServeNodes()) action();
      else filtersHeld.wait(context.signal).then(action, () => undefined);
    },
    /** Call this when etcd responds. Until then, callers are authenticated with the recovered cluster's cache file. */
    blockUntilOwnReview: (): void => {
      if (unreviewed !== null) unblock ??= block(context.self().name);
    },
    /** Applies this host's revocations, and starts the access service. Throws the errors of `reviewDataSwitch`. */
    reviewOwnUndo: async (signal: AbortSignal): Promise<void> => {
      const undo = unreviewed;
      if (undo === null) return;
      await beginReview(context, { id: getUndoReviewId(undo), acceptedBy: null }, signal);
      // The leases of HA VMs are running out, and the comparison can take many seconds.
      filtersHeld.resolve(true);
      await reviewUndoneRecovery(context, undo, signal);
      access.start(context.signal);
      await reloadCredentials(context, signal);
      const state = await readRecoveryState(paths.dataDir);
      if (state !== null) await writeRecoveryState(paths.dataDir, { ...state, unreviewedUndo: undefined });
      unreviewed = null;
      unblock?.();
    },
    ...startPeerWaits(context, peers, block),
  };
};
export type UndoGate = ReturnType<typeof createUndoGate>;

/** Blocks credentials, and shows the reason in API errors, in the cluster status and in the log of this run. */
const createBlocks = ({ access, observer, report, self }: GateContext) => {
  const replicas = new Set<string>();
  const getAwaitedReplica = (): string | null => [...replicas][0] ?? null;
  const describe = (replica: string) => ({
    step: waitingStep(`replica ${replica} to apply the revocations of its undone quorum recovery`),
    hint: describeUndoRemedy({ name: self().name, recoveredReplica: replica }),
  });
  const getWaitingStep = (): string | null => {
    const replica = getAwaitedReplica();
    if (replica === null) return null;
    const { step, hint } = describe(replica);
    return `${step}. ${hint}`;
  };
  const publish = (): void => {
    report(getWaitingStep() ?? 'no longer waiting for the revocations of an undone recovery');
    observer.rebuildStatus();
  };
  const block: Block = (replica) => {
    const { step, hint } = describe(replica);
    const unblock = access.blockCredentials(new AppError('STARTING', { message: `this replica is ${step}`, hint }));
    replicas.add(replica);
    publish();
    return () => {
      unblock();
      replicas.delete(replica);
      publish();
    };
  };
  return { block, getAwaitedReplica, getWaitingStep };
};

const startPeerWaits = (context: GateContext, saved: readonly PeerUndo[], block: Block) => {
  const { clusterId, generation, logger } = context;
  const awaited = new Map<string, PeerUndo>();
  /** The reviews that are no longer awaited. A host that crashed just after its review still reports it. */
  const finished = new Set<string>();
  const withLock = createMutex();
  const write = () => {
    const text = JSON.stringify({ v: 1, clusterId, generation, peers: [...awaited.values()] });
    return writeFileAtomic(awaitedFile(context.paths.dataDir), `${text}\n`);
  };
  const save = (): Promise<void> =>
    withLock(write, context.signal).catch((error: unknown) =>
      logger.warn({ err: error }, 'failed to save the list of replicas that have undone a recovery'),
    );
  const startWait = (peer: PeerUndo): void => {
    const { name } = peer;
    const isWaiting = awaited.has(name);
    awaited.set(name, peer);
    if (isWaiting) return;
    const unblock = block(name);
    const done = new AbortController();
    const run = async (signal: AbortSignal): Promise<void> => {
      const undo = awaited.get(name);
      if (undo === undefined || !(await isWaitOver(context, undo, signal))) return;
      await reloadCredentials(context, signal);
      // The replica may have reported a later undo in the meantime.
      if (awaited.get(name) !== undo) return;
      awaited.delete(name);
      finished.add(undo.reviewId);
      done.abort();
      unblock();
      await save();
    };
    const signal = AbortSignal.any([context.signal, done.signal]);
    runLoop({ name: 'undone recovery', everyMs: POLL_INTERVAL_MS, backoff: BACKOFF, signal, logger, run });
  };
  for (const peer of saved) startWait(peer);
  const awaitPeer = async (peer: PeerUndo): Promise<void> => {
    const { name, reviewId } = peer;
    if (finished.has(reviewId) || awaited.get(name)?.reviewId === reviewId || isRemoved(context, name)) return;
    startWait(peer);
    await save();
  };
  return {
    /**
     * Blocks all credentials until the review is stored, or the replica was removed from the cluster. Ignores a replica
     * that is not a member. Resolves when the wait has been saved for the next start, and never rejects.
     */
    awaitPeer,
    /** Like `awaitPeer`, for the report of a third replica. That report can be outdated, so it replaces no wait. */
    awaitRelayed: async (peer: PeerUndo): Promise<void> => {
      if (peer.name !== context.self().name && !awaited.has(peer.name)) await awaitPeer(peer);
    },
    /** Returns one of the other replicas' undos for which this replica waits, or undefined if there is none. */
    getAwaitedUndo: (): PeerUndo | undefined => [...awaited.values()][0],
  };
};

/** An empty list means that the members are not known yet. */
const isRemoved = ({ observer }: GateContext, name: string): boolean => {
  const members = observer.members();
  return members.length > 0 && members.every((member) => member.name !== name);
};

/** There is no timeout, because the revoked credentials would become valid again when it expired. */
const isWaitOver = async (context: GateContext, undo: PeerUndo, signal: AbortSignal): Promise<boolean> => {
  const review = await context.etcd.get(keys.reviewState, { signal });
  if (isCompleteReview(review, undo.reviewId) || isRemoved(context, undo.name)) return true;
  // The review may have been replaced by another one, or the host may have rejoined without its data.
  const url = context.observer.members().find(({ name }) => name === undo.name)?.replicaUrl;
  if (!url) return false;
  const response = await fetchGeneration({ client: context.client(), clusterId: context.clusterId }, url, signal);
  return response !== null && response.generation === context.generation && response.undoReviewId === undefined;
};

/** Resolves when the access view has every acknowledged write, which requires a quorum. */
const reloadCredentials = async ({ access, etcd }: GateContext, signal: AbortSignal): Promise<void> => {
  const { revision } = await etcd.range({ prefix: keys.reviewState, limit: 1, keysOnly: true }, { signal });
  await access.reload(revision, signal);
};
