/**
 * Sends the state of each network to each of its nodes, and records what the nodes confirm. Every pair of a network and
 * a node is sent and retried on its own, and every project has its own queue.
 */
import type { NodeLinks } from '@quorate/agent/client/links';
import { errorChain } from '@quorate/core/errors/app-error';
import { networkCalls, type StateResponse } from '@quorate/core/networks/network-calls';
import type { EnforcementProblem, NetworkReport } from '@quorate/core/networks/network-report';
import { PEERS_ID, type StateUpdate } from '@quorate/core/networks/network-state';
import { withTimeout } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';
import { shareNextRun } from '@quorate/kit/mutex';
import { EMPTY_SNAPSHOT, findEntry, listChanges, type Snapshot, sendSnapshot } from '@quorate/network/state/snapshot';
import type { ServiceContext } from '../../platform/context';
import { startReconciler } from '../../platform/resources/reconciler';
import type { NetworkChange } from './changes';
import { createPageLimiter } from './page-limiter';
import type { PlannedNetwork } from './plan-state';
import type { NetworkStates } from './state-cache';
import type { Subject, Subjects } from './subjects';

export type SenderContext = Pick<ServiceContext, 'clusterId' | 'generation' | 'logger' | 'signal'> & {
  readonly clock: Clock;
  readonly self: () => { readonly name: string };
};
type SenderDeps = {
  readonly links: Pick<NodeLinks, 'call' | 'connectedNodes' | 'onConnected'>;
  /** Returns false for a node that has not reported, whose identity may not be registered yet. */
  readonly hasReported: (node: string) => boolean;
  /** Called when a delivery's `confirmed`, `writes`, `problem` or `error` has changed. */
  readonly onChange: (network: string) => void;
};
/** What this replica knows about one network on one node. */
type Delivery = {
  /** The project of the network, or an empty string if the replica has not planned the network. */
  project: string;
  /** The state that the node has received from this replica, if that is known. */
  sent?: { readonly snapshot: Snapshot; readonly nodeIndex: number } | undefined;
  /** The latest state that the node has confirmed as enforced. */
  confirmed?: { readonly digest: string; readonly subjects: Subjects };
  /**
   * The latest write of each subject that the node has not confirmed, even if the state is the same as before. The key
   * null stands for the rest of the network. `isAffected` means that one of the writes has named this node.
   */
  readonly writes: Map<Subject | null, { readonly number: number; readonly isAffected: boolean }>;
  problem: EnforcementProblem | null;
  /** The consecutive failures to send the state. */
  error?: { readonly count: number; readonly reason: string } | undefined;
  /** True if the state must be sent even if it is unchanged. */
  isDue: boolean;
  readonly send: () => Promise<void>;
};
type SentState = NonNullable<Delivery['confirmed']> & Pick<NetworkStates, 'writeNumber'> & { readonly node: string };
type Deliveries = SenderDeps & ReturnType<typeof createDeliveries>;
export type StateSender = ReturnType<typeof createStateSender>;

const SEND_TIMEOUT_MS = 15_000;
const RETRY_MS = 2_000;
/** A single failure is normal when a node restarts. */
export const FAILURES_BEFORE_WARNING = 3;
const SENDS_PER_PROJECT = 64;
/** The pause between two announcements of new VMs, for each node of the network. It is 2 s for 500 nodes. */
const ANNOUNCE_MS_PER_NODE = 4;
const NO_SUBJECTS: Subjects = new Map();

/** Creates the sender, which sends nothing before `setStates`. */
export const createStateSender = (context: SenderContext, deps: SenderDeps) => {
  const { links } = deps;
  const all = { ...deps, ...createDeliveries(context, deps) };
  const { deliveries, open, getStates, replaceStates, getDesired } = all;
  const queues = new Map<string, (key: string) => void>();
  /** The pairs of a network and a node that wait for the next `setStates`. */
  const unverified = new Map<string, readonly [network: string, node: string]>();

  const reconcile = async (key: string): Promise<number | undefined> => {
    const [network = '', node = ''] = key.split(' ');
    const delivery = deliveries.get(network)?.get(node);
    await delivery?.send().catch(() => undefined);
    const isPending = delivery !== undefined && awaitsConfirmation(delivery);
    // A problem that the node has named is checked again with the node's next report.
    if (delivery?.error === undefined && (!isPending || delivery?.problem !== null)) return undefined;
    if (delivery !== undefined) delivery.isDue = true;
    return RETRY_MS;
  };
  const request = (network: string, node: string, isDue = false): void => {
    const delivery = open(network, node);
    delivery.isDue ||= isDue;
    const queue =
      queues.get(delivery.project) ??
      startReconciler(context, { name: 'network-state', concurrency: SENDS_PER_PROJECT, reconcile });
    queues.set(delivery.project, queue);
    queue(`${network} ${node}`);
  };
  const { requestAll, announce } = createFanOut(context, all, request);
  // The next report of the node causes the updates.
  links.onConnected((node) => {
    for (const delivery of [...deliveries.values()].flatMap((byNode) => byNode.get(node) ?? [])) delivery.isDue = true;
  });

  return {
    deliveries: deliveries as ReadonlyMap<string, ReadonlyMap<string, Readonly<Delivery>>>,
    getStates,
    /** Withdraws the confirmations that a write affects. The next `setStates` requests new ones. */
    noteWrite: (changes: readonly NetworkChange[], number: number): void => {
      for (const pair of recordWrite(all, changes, number)) unverified.set(pair.join(' '), pair);
    },
    /** Starts sending the networks that have changed. `states` must come from a linearizable read. */
    setStates: (states: NetworkStates): void => {
      const before = replaceStates(states);
      const connected = new Set(links.connectedNodes());
      for (const [network, node] of unverified.values()) request(network, node, true);
      unverified.clear();
      for (const node of connected) if (isOutdated(open(PEERS_ID, node), states, node)) request(PEERS_ID, node);
      for (const network of new Set([...states.networks.keys(), ...(before?.networks.keys() ?? [])])) {
        const planned = states.networks.get(network);
        if (planned === before?.networks.get(network)) continue;
        deps.onChange(network);
        // Another replica may send the change to a node that this replica cannot reach.
        for (const [node, delivery] of deliveries.get(network) ?? [])
          if (!connected.has(node)) noteUnconfirmed(delivery, planned, node);
        if (onlyAddsMembers(before?.networks.get(network), planned)) announce(network);
        else requestAll(network);
      }
    },
    /**
     * Finds the networks for which a node reports another state than it was sent. Another replica may have sent a
     * change, and failed before it sent the reversal. The node may also have a network that was deleted while it was
     * away.
     *
     * @returns True if `setStates` must be called. Without quorum, the replica would otherwise revive a deleted
     * network.
     */
    compareReport: (node: string, report: NetworkReport): boolean => {
      for (const network of reviewReport(all, node, report)) unverified.set(`${network} ${node}`, [network, node]);
      return unverified.size > 0;
    },
    /** Resolves when the node has the current states of these networks. Other networks cannot delay the call. */
    sendNow: async (node: string, networks: readonly string[]): Promise<void> => {
      const sendOne = (network: string): Promise<void> => {
        open(network, node).isDue ||= network !== PEERS_ID;
        return open(network, node)
          .send()
          .finally(() => request(network, node));
      };
      const isPeersCurrent = open(PEERS_ID, node).sent?.snapshot === getDesired(PEERS_ID, node);
      await Promise.all([...(isPeersCurrent ? [] : [PEERS_ID]), ...networks].map(sendOne));
    },
  };
};

/** `requestAll` sends a network to all of its nodes immediately, and `announce` does so in batches. */
const createFanOut = (
  context: SenderContext,
  { deliveries, getStates, links, open }: Deliveries,
  request: (network: string, node: string, isDue: boolean) => void,
) => {
  const listTargets = (network: string): Set<string> =>
    new Set([...(getStates()?.networks.get(network)?.nodes ?? []), ...(deliveries.get(network)?.keys() ?? [])]);
  const requestAll = (network: string): void => {
    const connected = new Set(links.connectedNodes());
    for (const node of listTargets(network))
      if (connected.has(node)) request(network, node, open(network, node).writes.size > 0);
  };
  const announce = startReconciler(context, {
    name: 'new-members',
    concurrency: Number.POSITIVE_INFINITY,
    reconcile: async (network, signal) => {
      requestAll(network);
      await context.clock.sleep(listTargets(network).size * ANNOUNCE_MS_PER_NODE, signal);
      return undefined;
    },
  });
  return { requestAll, announce };
};

/** Returns the networks to send to the node again, and forgets those that the node neither has nor needs. */
const reviewReport = (
  { deliveries, open, getStates, onChange }: Deliveries,
  node: string,
  { networks, serviceError }: NetworkReport,
): string[] => {
  const reported = new Map(networks.map(({ network, digest }) => [network, digest]));
  const planned = [...(getStates()?.networks ?? [])].flatMap(([id, { nodes }]) => (nodes.has(node) ? id : []));
  const written = [...deliveries].flatMap(([id, byNode]) => (byNode.get(node)?.writes.size ? id : []));
  const known = new Set([PEERS_ID, ...planned, ...reported.keys(), ...written]);
  for (const [network, byNode] of serviceError === null ? deliveries : []) {
    if (known.has(network) || !byNode.delete(node)) continue;
    if (byNode.size === 0) deliveries.delete(network);
    onChange(network);
  }
  return [...known].filter((network) => {
    const { sent, problem, isDue, writes } = open(network, node);
    const differs = serviceError === null && (problem !== null || sent?.snapshot.digest !== reported.get(network));
    return sent === undefined || isDue || differs || writes.size > 0;
  });
};

const awaitsConfirmation = ({ sent, confirmed, writes }: Delivery): boolean =>
  sent !== undefined && (confirmed?.digest !== sent.snapshot.digest || writes.size > 0);

/**
 * Adds a write to the deliveries that it affects. Returns the pairs of a network and a connected node that must
 * confirm it without delay. For a new VM, those are only its own nodes.
 */
const recordWrite = (
  { links, onChange, deliveries, open, getStates }: Deliveries,
  changes: readonly NetworkChange[],
  number: number,
): (readonly [network: string, node: string])[] => {
  const states = getStates();
  if (states === null) return [];
  const connected = new Set(links.connectedNodes());
  return changes.flatMap(({ network, subject, nodes, isNewVm }) => {
    const affected = new Set(nodes.filter((node) => states.nodeIndexes.has(node)));
    const targets = [...new Set([...(states.networks.get(network)?.nodes ?? []), ...affected])];
    for (const node of targets) {
      const writes = (connected.has(node) ? open(network, node) : deliveries.get(network)?.get(node))?.writes;
      writes?.set(subject, { number, isAffected: affected.has(node) || writes.get(subject)?.isAffected === true });
    }
    onChange(network);
    return (isNewVm ? [...affected] : targets)
      .filter((node) => connected.has(node))
      .map((node) => [network, node] as const);
  });
};

/**
 * Such a change may wait, because it restricts nothing: a node allows no traffic for a member that it does not know,
 * and the VM's own node requests the network before it connects the NIC.
 */
const onlyAddsMembers = (before: PlannedNetwork | undefined, after: PlannedNetwork | undefined): boolean => {
  if (before === undefined || after === undefined) return false;
  const changes = [...listChanges(before.snapshot, after.snapshot)];
  return (
    changes.length > 0 &&
    changes.every(
      ([key, entry]) =>
        (entry?.type === 'member' || entry?.type === 'backend') && findEntry(before.snapshot, key) === undefined,
    )
  );
};

const isOutdated = ({ sent }: Delivery, { peers, nodeIndexes }: NetworkStates, node: string): boolean =>
  sent?.snapshot !== peers || sent.nodeIndex !== nodeIndexes.get(node);

/**
 * Returns the confirmation without the digests of what is being sent. The node may apply a change without confirming
 * it, so a later reversal of the change needs a confirmation too.
 */
const withoutChanged = ({ confirmed }: Delivery, sending: Subjects, node: string) => {
  const subjects = new Map(confirmed?.subjects);
  for (const subject of new Set([...subjects.keys(), ...sending.keys()])) {
    const before = subjects.get(subject);
    const after = sending.get(subject);
    if (before?.digest === after?.digest) continue;
    const nodes = new Set(before?.nodes.has(node) || after?.nodes.has(node) ? [node] : []);
    subjects.set(subject, { digest: '', generation: before?.generation ?? 0, nodes });
  }
  return { digest: '', subjects };
};

const noteUnconfirmed = (delivery: Delivery, planned: PlannedNetwork | undefined, node: string): void => {
  if (delivery.confirmed === undefined || delivery.confirmed.digest === planned?.snapshot.digest) return;
  delivery.confirmed = withoutChanged(delivery, planned?.subjects ?? NO_SUBJECTS, node);
};

const noteResponse = (
  delivery: Delivery,
  { isEnforced, problem }: StateResponse,
  { node, writeNumber, ...sent }: SentState,
): void => {
  delivery.problem = problem;
  // A write that arrived during the call needs another confirmation.
  for (const [subject, { number }] of delivery.writes)
    if (isEnforced && number <= writeNumber) delivery.writes.delete(subject);
  if (isEnforced) delivery.confirmed = sent;
  // The next response may only say that the node is busy, which must not make the earlier rules count again.
  else if (problem?.affectsAllRules) delivery.confirmed = withoutChanged(delivery, NO_SUBJECTS, node);
};

/** The last page is not limited, because it is usually small, and its response waits until the node applies the state. */
const createPageSender = ({ clock, signal }: SenderContext, links: SenderDeps['links']) => {
  const limit = createPageLimiter(clock);
  return (node: string) => (update: StateUpdate) => {
    const send = () =>
      links.call({ node, call: networkCalls.state }, update, { signal: withTimeout(signal, SEND_TIMEOUT_MS) });
    return update.isLast ? send() : limit(send);
  };
};

const createDeliveries = (context: SenderContext, { links, hasReported, onChange }: SenderDeps) => {
  const { clusterId, generation, logger } = context;
  const sendTo = createPageSender(context, links);
  /** The deliveries by network and node. */
  const deliveries = new Map<string, Map<string, Delivery>>();
  let states: NetworkStates | null = null;
  /** A node removes a network whose state is empty. */
  const getDesired = (network: string, node: string): Snapshot => {
    const planned = states?.networks.get(network);
    if (network === PEERS_ID) return states?.peers ?? EMPTY_SNAPSHOT;
    return planned?.nodes.has(node) ? planned.snapshot : EMPTY_SNAPSHOT;
  };

  const transfer = async (network: string, node: string, delivery: Delivery): Promise<void> => {
    // A node needs its index before it can apply any network.
    const peers = open(PEERS_ID, node);
    if (network !== PEERS_ID && peers.sent === undefined && !peers.confirmed?.digest) await peers.send();
    const nodeIndex = states?.nodeIndexes.get(node);
    if (states === null || nodeIndex === undefined || !hasReported(node)) return;
    const snapshot = getDesired(network, node);
    const { digest } = snapshot;
    const { writeNumber } = states;
    const planned = states.networks.get(network);
    const subjects = planned?.nodes.has(node) ? planned.subjects : NO_SUBJECTS;
    const base = delivery.sent;
    if (delivery.isDue || base?.snapshot.digest !== digest || base.nodeIndex !== nodeIndex) {
      // If a call fails, it is unknown which state the node has.
      Object.assign(delivery, { isDue: false, sent: undefined });
      if (delivery.confirmed?.digest !== digest) delivery.confirmed = withoutChanged(delivery, subjects, node);
      const version = { clusterId, generation, revision: states.revision, digest, nodeIndex };
      const header = { network, sender: context.self().name, version };
      // After a restart of this replica, the node usually has the current state already.
      const response = await sendSnapshot(header, { from: base?.snapshot ?? snapshot, to: snapshot }, sendTo(node));
      noteResponse(delivery, response, { node, writeNumber, digest, subjects });
    }
    // Keeping the new objects lets all nodes share the next comparison.
    delivery.sent = { snapshot, nodeIndex };
    if (delivery.confirmed?.digest === digest) delivery.confirmed = { digest, subjects };
  };
  const send = async (network: string, node: string, delivery: Delivery): Promise<void> => {
    try {
      await transfer(network, node, delivery);
      delivery.error = undefined;
    } catch (err) {
      const count = (delivery.error?.count ?? 0) + 1;
      const isConnected = links.connectedNodes().includes(node);
      delivery.error = isConnected ? { count, reason: errorChain(err).join(': ') } : undefined;
      const level = isConnected && count === FAILURES_BEFORE_WARNING ? 'warn' : 'debug';
      logger[level]({ node, network, err }, 'failed to send the state of a network to a host; retrying');
      throw err;
    } finally {
      onChange(network);
    }
  };
  const open = (network: string, node: string): Delivery => {
    const byNode = deliveries.get(network) ?? new Map<string, Delivery>();
    const delivery: Delivery = byNode.get(node) ?? {
      ...{ project: '', problem: null, isDue: false },
      writes: new Map(),
      send: shareNextRun(() => send(network, node, delivery)),
    };
    delivery.project = states?.networks.get(network)?.project ?? delivery.project;
    deliveries.set(network, byNode.set(node, delivery));
    return delivery;
  };

  return {
    deliveries,
    open,
    getDesired,
    getStates: () => states,
    /** Returns the previous states, and forgets the nodes that have left the cluster. */
    replaceStates: (next: NetworkStates): NetworkStates | null => {
      const before = states;
      states = next;
      const removed = [...(before?.nodeIndexes.keys() ?? [])].filter((node) => !next.nodeIndexes.has(node));
      for (const node of removed) for (const byNode of deliveries.values()) byNode.delete(node);
      return before;
    },
  };
};
