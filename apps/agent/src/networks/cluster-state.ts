/**
 * Receives this node's network state from the replicas. Each replica sends patches to the state that it sent last, and
 * the state with the highest revision applies. The state is stored, so that VMs can start while no replica responds.
 */
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { networkCalls, networkRequests } from '@quorate/core/compute/network-calls';
import { type ClusterNetworkState, ClusterNetworkStateSchema } from '@quorate/core/compute/network-state';
import { applyPatch } from '@quorate/core/compute/state-patch';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import { createMutex } from '@quorate/kit/mutex';
import type { AgentContext } from '../context';

type StateContext = Pick<AgentContext, 'callReplica' | 'handle' | 'logger' | 'signal'>;
type StateOptions = {
  /** An existing directory for the state file. */
  readonly dir: string;
  /** Called after the content of the state has changed. It must not throw, and the replica does not wait for it. */
  readonly onChange: () => void;
};

const REFRESH_TIMEOUT_MS = 10_000;

/** Loads the stored state, and starts accepting updates. */
export const openClusterState = async (context: StateContext, { dir, onChange }: StateOptions) => {
  const { logger } = context;
  const file = join(dir, 'cluster-state.json');
  const withFileLock = createMutex();
  const withRefreshLock = createMutex();
  /** The last state from each replica, including any fields that only a later version knows. */
  const received = new Map<string, { readonly revision: string; readonly state: unknown }>();
  let unsentRefresh: Promise<boolean> | null = null;
  let current = await readFileIfExists(file)
    .then((text) => (text === null ? null : ClusterNetworkStateSchema.parse(JSON.parse(text))))
    .catch((err: unknown) => {
      logger.warn({ file, err }, 'failed to read the stored network state; waiting for a replica to send it');
      return null;
    });

  context.handle(networkCalls.state, async ({ replica, baseRevision, patch }) => {
    const base = baseRevision === null ? undefined : received.get(replica);
    if (baseRevision !== (base?.revision ?? null)) return { isBaseKnown: false };
    const state = applyPatch(base?.state, patch);
    const next = ClusterNetworkStateSchema.parse(state);
    received.set(replica, { revision: next.revision, state });
    if (current !== null && isOlder(next, current)) return { isBaseKnown: true };
    const hasChanged = !isDeepStrictEqual({ ...current, revision: next.revision }, next);
    current = next;
    if (hasChanged) {
      onChange();
      // A full disk must not keep a rule from taking effect.
      await withFileLock(() => writeFileAtomic(file, JSON.stringify(current)), context.signal).catch((err: unknown) =>
        logger.warn({ file, err }, 'failed to store the network state'),
      );
    }
    return { isBaseKnown: true };
  });

  const requestState = async (): Promise<boolean> => {
    unsentRefresh = null;
    await context.callReplica(networkRequests.refresh, {}, withTimeout(context.signal, REFRESH_TIMEOUT_MS));
    return true;
  };

  return {
    /** Returns the latest state, or null if no replica has ever sent one. */
    get: (): ClusterNetworkState | null => current,
    /** Deletes the state of a node that has left its cluster. */
    clear: async (): Promise<void> => {
      current = null;
      await withFileLock(() => removeFile(file), context.signal);
    },
    /**
     * Waits until the state includes every change that the cluster acknowledged before the call. Call this before
     * connecting a NIC. VMs that start together share a request.
     *
     * @returns False if no replica sent the state in time. The stored state then still applies.
     */
    refresh: (signal: AbortSignal): Promise<boolean> => {
      unsentRefresh ??= Promise.resolve()
        .then(() => withRefreshLock(requestState, context.signal))
        .catch((err: unknown) => {
          logger.debug({ err }, 'failed to refresh the network state');
          return false;
        });
      return raceAbort(unsentRefresh, signal);
    },
  };
};

/**
 * Revisions are comparable only within one generation of one cluster. Even a lower generation replaces the state,
 * because the agent returns to a lower generation when a recovery is undone.
 */
const isOlder = (state: ClusterNetworkState, than: ClusterNetworkState): boolean =>
  state.clusterId === than.clusterId &&
  state.generation === than.generation &&
  BigInt(state.revision) < BigInt(than.revision);
