/**
 * Compares the desired state with what the nodes have confirmed, for the condition `Enforced`, `network explain` and
 * the health checks. Nothing is stored: each read compares the current resources, so a change is never shown as
 * enforced early.
 */
import assert from 'node:assert/strict';
import type { NodeLinks } from '@quorate/agent/client/links';
import { type Lag, PENDING, RESTORE_PENDING, toEnforcedCondition } from '@quorate/core/networks/enforcement';
import type { Condition, Metadata } from '@quorate/core/resources/metadata';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { coalesce } from '@quorate/kit/coalesce';
import type { NetworkStates } from './state-cache';
import { FAILURES_BEFORE_WARNING, type SenderContext, type StateSender } from './state-sender';
import type { Subject } from './subjects';

type Kind = 'network' | 'group' | 'balancer';
type EnforcementDeps = {
  readonly links: Pick<NodeLinks, 'connectedNodes'>;
  readonly sender: Pick<StateSender, 'deliveries' | 'getStates'>;
  readonly readStates: (signal: AbortSignal) => Promise<NetworkStates>;
};
type Target = Pick<Metadata, 'fullName' | 'project' | 'generation' | 'createdAt'>;
/** `generation` is the generation of the resource that the node enforces, or 0 if that is unknown. */
type SubjectLag = Lag & { readonly generation: number };
export type Enforcement = ReturnType<typeof createEnforcement>;

/** Nodes usually apply a change within this time, so the response to a write can already show it as enforced. */
const SETTLE_MS = 1_000;
const NOTIFY_EVERY_MS = 500;
const UNREACHABLE = { reason: 'NodeUnreachable', message: 'is not connected, and may still enforce older rules' };
const SEND_FAILED = { reason: 'SendFailed', message: 'has not received the latest change, because sending it failed' };

const ON_HOLD: SubjectLag = {
  node: null,
  reason: RESTORE_PENDING,
  message: 'The cluster is on hold after a restore, so hosts keep the rules that they have.',
  generation: 0,
};

/** Creates the comparison of one desired state with the deliveries. */
const compareStates = ({ links, sender }: EnforcementDeps, states: NetworkStates) => {
  const connected = new Set(links.connectedNodes());
  /** Returns why a node lags in a network, or null. `isChanged` is true unless it has confirmed the rules. */
  const findLag = (network: string, node: string, isChanged: boolean): Lag | null => {
    const delivery = sender.deliveries.get(network)?.get(node);
    if (!isChanged && !delivery?.problem?.affectsAllRules) return null;
    if (!connected.has(node)) return { node, ...UNREACHABLE };
    const { reason, message } = delivery?.error ? SEND_FAILED : (delivery?.problem ?? PENDING);
    return { node, reason, message };
  };
  /** A node that enforced the rules earlier counts until it confirms that it no longer does. */
  const findNodeLags = (subject: Subject, project: string | undefined): SubjectLag[] =>
    [...new Set([...states.networks.keys(), ...sender.deliveries.keys()])].flatMap((network) => {
      const planned = states.networks.get(network);
      const deliveries = sender.deliveries.get(network);
      if (planned !== undefined && planned.project !== project) return [];
      const desired = planned?.subjects.get(subject);
      return [...new Set([...(desired?.nodes ?? []), ...(deliveries?.keys() ?? [])])].flatMap((node) => {
        const confirmed = deliveries?.get(node)?.confirmed?.subjects.get(subject);
        const write = deliveries?.get(node)?.writes.get(subject);
        if (!desired?.nodes.has(node) && !confirmed?.nodes.has(node) && !write?.isAffected) return [];
        const lag = findLag(network, node, write !== undefined || confirmed?.digest !== desired?.digest);
        return lag === null ? [] : { ...lag, generation: confirmed?.generation ?? 0 };
      });
    });
  const findSubjectLags = (subject: Subject, project: string | undefined): SubjectLag[] =>
    states.isOnHold ? [ON_HOLD] : findNodeLags(subject, project);
  /** Any change of a network can affect a connection, including the deletion of a group. */
  const findNetworkLag = (network: string, node: string): Lag | null => {
    const delivery = sender.deliveries.get(network)?.get(node);
    const desired = states.networks.get(network)?.snapshot;
    if (desired === undefined) return null;
    return findLag(network, node, Boolean(delivery?.writes.size) || delivery?.confirmed?.digest !== desired.digest);
  };
  return { states, findSubjectLags, findNetworkLag };
};

export const createEnforcement = (context: Pick<SenderContext, 'clock' | 'signal'>, deps: EnforcementDeps) => {
  const { clock } = context;
  const history = createHistory(context, deps);
  const waiters = new Set<() => void>();
  const waitForChange = (signal: AbortSignal): Promise<void> => {
    let wake = (): void => undefined;
    const changed = new Promise<void>((resolve) => {
      wake = resolve;
    });
    waiters.add(wake);
    return raceAbort(changed, signal)
      .catch(() => undefined)
      .finally(() => waiters.delete(wake));
  };
  const wakeWaiters = coalesce(() => waiters.forEach((wake) => void wake()), {
    everyMs: 20,
    clock,
    signal: context.signal,
  });

  return {
    subscribe: history.subscribe,
    /** Called by the sender when the state of a network, or what a node has confirmed of it, has changed. */
    noteChange: (network: string): void => {
      history.noteChange(network);
      wakeWaiters();
    },
    /**
     * Reads the current resources, and returns the function that builds the common status fields of one of them.
     *
     * @param awaited - The call waits briefly while nodes are still applying a change of these resources.
     */
    prepareStatus: async (kind: Kind, awaited: readonly Target[], signal: AbortSignal) => {
      let comparison = compareStates(deps, await deps.readStates(signal));
      const findLags = ({ fullName, project }: Target) => comparison.findSubjectLags(`${kind}/${fullName}`, project);
      const isPending = () => awaited.flatMap(findLags).some(({ reason }) => reason === PENDING.reason);
      if (isPending()) {
        const deadline = withTimeout(signal, SETTLE_MS);
        while (isPending() && !deadline.aborted) await waitForChange(deadline);
        comparison = compareStates(deps, await deps.readStates(signal));
      }
      return (target: Target, otherLags: readonly Lag[] = []) => {
        const lags = findLags(target);
        const sinceMs = history.observe(`${kind}/${target.fullName}`, target.project, lags);
        const since = sinceMs === undefined ? target.createdAt : new Date(sinceMs).toISOString();
        assert(since !== null, 'the caller supplies the creation time of a built-in resource');
        const condition: Condition = { ...toEnforcedCondition([...lags, ...otherLags]), since };
        const generations = [target.generation, ...lags.map(({ generation }) => generation), ...otherLags.map(() => 0)];
        return { condition, observedGeneration: generations.reduce((a, b) => Math.min(a, b)) };
      };
    },
    /** Reads the current resources, and returns the functions that find the nodes that lag. */
    compare: async (signal: AbortSignal) => compareStates(deps, await deps.readStates(signal)),
    /** Returns the project and the name of a network that this replica has planned. */
    findNetwork: (network: string) => {
      const planned = deps.sender.getStates()?.networks.get(network);
      return planned && { network: planned.config.name, project: planned.project };
    },
    /** Returns why the updates of a connected node keep failing, by the ID of the network. */
    listSendErrors: (node: string) =>
      [...deps.sender.deliveries].flatMap(([network, byNode]) => {
        const { count = 0, reason = '' } = byNode.get(node)?.error ?? {};
        return count >= FAILURES_BEFORE_WARNING ? { network, reason } : [];
      }),
  };
};

/** Remembers since when each condition has had its status, and notifies the watches of the API when it changes. */
const createHistory = ({ clock, signal }: Pick<SenderContext, 'clock' | 'signal'>, deps: EnforcementDeps) => {
  type Entry = { readonly project: string | undefined; readonly text: string; readonly sinceMs: number };
  /** A subject that has never lagged has no entry. `text` is empty if the subject is enforced. */
  const entries = new Map<Subject, Entry>();
  const listeners = new Set<(subject: Subject) => void>();
  const changed = new Set<string>();
  const observe = (subject: Subject, project: string | undefined, lags: readonly Lag[]): number | undefined => {
    const known = entries.get(subject);
    const text = toEnforcedCondition(lags).message;
    if (text === (known?.text ?? '')) return known?.sinceMs;
    const sinceMs = known !== undefined && known.text !== '' && text !== '' ? known.sinceMs : clock.now();
    entries.set(subject, { project, text, sinceMs });
    for (const listener of listeners) listener(subject);
    return sinceMs;
  };
  const flush = (): void => {
    const states = deps.sender.getStates();
    if (states === null) return;
    const { findSubjectLags } = compareStates(deps, states);
    const due = new Map(
      [...entries].flatMap(([subject, { project, text }]) => (text === '' ? [] : [[subject, project]])),
    );
    for (const planned of [...changed].flatMap((network) => states.networks.get(network) ?? []))
      for (const subject of planned.subjects.keys()) due.set(subject, planned.project);
    changed.clear();
    for (const [subject, project] of due) observe(subject, project, findSubjectLags(subject, project));
    const existing = new Set([...states.networks.values()].flatMap(({ subjects }) => [...subjects.keys()]));
    for (const [subject, { text }] of entries) if (text === '' && !existing.has(subject)) entries.delete(subject);
  };
  const scheduleFlush = coalesce(flush, { everyMs: NOTIFY_EVERY_MS, isLazy: true, clock, signal });
  return {
    observe,
    noteChange: (network: string): void => {
      changed.add(network);
      scheduleFlush();
    },
    /** Reports the resources of a kind whose condition has changed, until the returned function is called. */
    subscribe: (kind: Kind, listener: (change: { readonly name: string }) => void): (() => void) => {
      const onChange = (subject: Subject): void => {
        if (subject.startsWith(`${kind}/`)) listener({ name: subject.slice(kind.length + 1) });
      };
      listeners.add(onChange);
      return () => void listeners.delete(onChange);
    },
  };
};
