/**
 * Receives the state of each of this node's networks from the replicas. Each replica sends the differences from the
 * state that it sent last, and the state with the highest revision applies. The states are stored, so that VMs can
 * start while no replica responds.
 */
import { join } from 'node:path';
import { networkCalls, networkRequests, type StateResponse } from '@quorate/core/networks/network-calls';
import { getEntryKey, type Member, type Overlay } from '@quorate/core/networks/network-state';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { shareNextRun } from '@quorate/kit/mutex';
import { openStateCopies } from '@quorate/network/state/copies';
import type { AgentContext } from '../context';

type StateContext = Pick<AgentContext, 'callReplica' | 'handle' | 'logger' | 'signal'>;
export type Enforcement = Omit<StateResponse, 'isBaseKnown' | 'missingBuckets'>;
type StateOptions = {
  readonly dir: string;
  /** Applies the current state of a network, and waits briefly for the result. It must not throw. */
  readonly enforce: (network: string) => Promise<Enforcement>;
};

const REFRESH_TIMEOUT_MS = 10_000;

/** Loads the stored states, and starts accepting updates. */
export const openClusterState = async (context: StateContext, { dir, enforce }: StateOptions) => {
  const { logger, signal } = context;
  const copies = await openStateCopies(join(dir, 'states'), logger);
  const refreshes = new Map<string, () => Promise<boolean>>();
  const getEntries = (network: string) => copies.all.get(network)?.entries;

  context.handle(networkCalls.state, async (update) => {
    if (update.buckets !== undefined)
      return { isBaseKnown: true, isEnforced: false, missingBuckets: copies.open(update.network).keepBuckets(update) };
    const isBaseKnown = copies.open(update.network).receive(update);
    if (!isBaseKnown || !update.isLast) return { isBaseKnown, isEnforced: false };
    const [enforcement] = await Promise.all([enforce(update.network), copies.open(update.network).save()]);
    return { isBaseKnown, ...enforcement };
  });

  const requestStates = (networks: string[]): Promise<boolean> =>
    context.callReplica(networkRequests.refresh, { networks }, withTimeout(signal, REFRESH_TIMEOUT_MS)).then(
      () => true,
      (err: unknown) => {
        logger.debug({ err }, 'failed to refresh the network state');
        return false;
      },
    );
  const findMember = (network: string, nic: Pick<Member, 'vm' | 'mac'>): Member | undefined => {
    const named = getEntries(network)?.get(getEntryKey({ type: 'member', ...nic, address: null, selectors: [] }));
    // The process of a renamed VM can have another name than its record.
    const entries = named === undefined ? [...(getEntries(network)?.values() ?? [])] : [named];
    return entries.filter((entry) => entry.type === 'member').find(({ mac }) => mac === nic.mac);
  };

  return {
    copies,
    findMember,
    getOverlay: (network: string): Overlay | undefined => {
      const entry = getEntries(network)?.get('overlay');
      return entry?.type === 'overlay' ? entry : undefined;
    },
    hasSecurityGroup: (network: string, nic: Pick<Member, 'vm' | 'mac'>): boolean => {
      const selectors = findMember(network, nic)?.selectors ?? [];
      const entries = [...(getEntries(network)?.values() ?? [])];
      return entries.some((entry) => entry.type === 'group' && selectors.includes(entry.selector));
    },
    /**
     * Waits until the states of these networks include every change that the cluster acknowledged before the call. Call
     * this before connecting a NIC. VMs that start together in the same networks share a request.
     *
     * @returns False if no replica sent the states in time. The stored states then still apply.
     */
    refresh: (ids: readonly string[], callSignal: AbortSignal): Promise<boolean> => {
      const networks = [...new Set(ids)].sort();
      const key = networks.join();
      const request = refreshes.get(key) ?? shareNextRun(() => requestStates(networks));
      refreshes.set(key, request);
      return raceAbort(
        request().finally(() => refreshes.delete(key)),
        callSignal,
      );
    },
  };
};
