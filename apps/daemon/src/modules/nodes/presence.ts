/**
 * Tracks whether nodes are alive. Each heartbeat renews an etcd lease. The first replica that sees a lease appear or
 * expire updates the node's record and writes an event.
 */
import { isDeepStrictEqual } from 'node:util';
import type { NodeLinks } from '@quorate/agent/client/links';
import { AppError } from '@quorate/core/errors/app-error';
import type { NewEvent } from '@quorate/core/events/event';
import type { NodeFacts } from '@quorate/core/nodes/node';
import { nodeCalls } from '@quorate/core/nodes/node-wire';
import { pluralize } from '@quorate/core/text/format';
import { withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../platform/context';
import { commit } from '../../platform/store/txn';
import {
  buildNodeRecord,
  getLivenessTtlSeconds,
  type KnownNodes,
  type NodeRecord,
  type NodesStore,
} from '../resources/definitions/node';
import { type NodeCaller, serialForKey } from './admission';
import { type NodeHealthContext, startNodeHealth } from './health';

export type PresenceContext = Pick<
  ServiceContext,
  'clock' | 'config' | 'etcd' | 'events' | 'logger' | 'signal' | 'untilAdmittingNodes'
> &
  NodeHealthContext;

type PresenceDeps = {
  readonly store: NodesStore;
  readonly links: Pick<NodeLinks, 'call'>;
  readonly onChange: () => void;
};

const RETRY_DELAY_MS = 1_000;
/** The minimum interval between writes of a node's changed facts. */
const FACTS_WRITE_INTERVAL_MS = 60_000;
/** The interval for the facts on which the cluster must act soon. */
const URGENT_WRITE_INTERVAL_MS = 5_000;
const URGENT_FACTS = [
  'haUnsafePools',
  'isShuttingDown',
  'linkFaults',
  'lostPools',
  'nfsServers',
  'probedHosts',
  'storageMemoryBytes',
] as const satisfies (keyof NodeFacts)[];
/** The interval when there is nothing to do. A change of the records wakes the loop. */
const IDLE_DELAY_MS = 3_600_000;

/**
 * Starts watching the node records once this replica serves, and calls `onChange` after each change. Returns the
 * heartbeat handler and access to the watch cache.
 */
export const startPresence = (context: PresenceContext, { store, links, onChange }: PresenceDeps) => {
  const { clock, config, etcd, events, logger, signal } = context;
  let knownNodes: KnownNodes | null = null;
  let watchingSinceMs = 0;
  let hasSuspects = false;
  const getKnown = (): KnownNodes | null => knownNodes;
  const healthLoop = startNodeHealth(context, getKnown);

  /**
   * A lease also expires when etcd is too slow to renew it, so the node itself is asked before it is reported as not
   * ready.
   */
  const isResponding = (node: string, runSignal: AbortSignal): Promise<boolean> =>
    links.call({ node, call: nodeCalls.free }, {}, { signal: withTimeout(runSignal, config.node.heartbeat) }).then(
      () => true,
      () => false,
    );

  const markNotReady = async (runSignal: AbortSignal): Promise<void> => {
    const silent = () =>
      [...(knownNodes?.records.values() ?? [])].filter(
        ({ value }) => value.isAlive && !knownNodes?.leases.has(value.name),
      );
    // After a restore, no node has a lease, so give the nodes one TTL to connect.
    const waitMs = watchingSinceMs + getLivenessTtlSeconds(config) * 1_000 - clock.monotonic();
    if (silent().length > 0 && waitMs > 0) await clock.sleep(waitMs, runSignal);
    const suspects = await Promise.all(
      silent().map(async (record) => ({ ...record, isAnswering: await isResponding(record.value.name, runSignal) })),
    );
    hasSuspects = suspects.some(({ isAnswering }) => isAnswering);
    for (const { value, modRevision } of suspects.filter(({ isAnswering }) => !isAnswering)) {
      const event = await events.toPut(
        { type: 'node.not-ready', subject: value.name, detail: 'The host missed two heartbeats' },
        runSignal,
      );
      const compares = [store.unchanged(value.name, modRevision), store.silent(value.name)];
      await commit(
        { etcd },
        { compares, then: [event, store.put({ ...value, isAlive: false, sinceMs: clock.now() })] },
        { signal: runSignal },
      );
    }
  };
  const notReadyLoop = runLoop({
    name: 'silent-nodes',
    everyMs: () => (hasSuspects ? config.node.heartbeat : IDLE_DELAY_MS),
    backoff: { baseMs: 1_000, maxMs: 30_000 },
    signal,
    logger,
    run: markNotReady,
  });
  const follow = async (runSignal: AbortSignal): Promise<void> => {
    await context.untilAdmittingNodes(runSignal);
    for await (const snapshot of store.follow(runSignal)) {
      if (knownNodes === null) watchingSinceMs = clock.monotonic();
      knownNodes = snapshot;
      healthLoop.wake();
      notReadyLoop.wake();
      onChange();
    }
  };
  runLoop({ name: 'nodes', everyMs: RETRY_DELAY_MS, signal, logger, run: follow });

  return { heartbeat: createHeartbeatHandler(context, { store, getKnown }), getKnown };
};

type HeartbeatDeps = {
  readonly store: NodesStore;
  readonly getKnown: () => KnownNodes | null;
};

const createHeartbeatHandler = (context: PresenceContext, { store, getKnown }: HeartbeatDeps) => {
  const { clock, config, etcd, events } = context;
  /** The TTL that this replica last requested for each node. etcd raises a TTL that is below its minimum. */
  const requestedTtls = new Map<string, number>();
  const changedAtMs = new Map<string, number>();

  /** Renews the node's lease. Returns false if the record or the lease must be written instead. */
  const tryRenewLease = async (name: string, facts: NodeFacts, runSignal: AbortSignal): Promise<boolean> => {
    const knownNodes = getKnown();
    const record = knownNodes?.records.get(name)?.value;
    const lease = knownNodes?.leases.get(name);
    if (!record?.isAlive || lease === undefined) return false;
    const intervalMs = getWriteIntervalMs(record.facts, facts);
    // An urgent change does not delay the next ordinary one.
    const key = `${name}/${intervalMs}`;
    if (
      areFactsUnchanged(record.facts, facts) ||
      clock.monotonic() < (changedAtMs.get(key) ?? -intervalMs) + intervalMs
    ) {
      // The lease is replaced after a change of `node.heartbeat`.
      const ttlSeconds = await store.keepAlive(lease, runSignal);
      const desired = getLivenessTtlSeconds(config);
      return ttlSeconds === desired || (ttlSeconds > desired && requestedTtls.get(name) === desired);
    }
    // The first result of a slow probe must not delay the next change. The record keeps each fact, so this is bounded.
    if (!areFactsUnchanged({ ...facts, ...record.facts }, facts)) changedAtMs.set(key, clock.monotonic());
    return false;
  };

  const isFullMember = async (name: string, runSignal: AbortSignal): Promise<boolean> =>
    (await etcd.memberList({ signal: runSignal })).some(
      (member) => member.name === name && (!member.isLearner || member.isStandby),
    );

  /**
   * Handles a heartbeat and returns the delay until the next one. It also creates a missing record, for a replica that
   * has become a node or for a node that restored data does not contain.
   */
  const heartbeat = async (
    { name, publicKeyPem }: NodeCaller,
    facts: NodeFacts,
    runSignal: AbortSignal,
  ): Promise<{ everyMs: number }> => {
    const everyMs = config.node.heartbeat;
    const ttlSeconds = getLivenessTtlSeconds(config);
    if (await tryRenewLease(name, facts, runSignal)) return { everyMs };
    const found = await store.get(name, runSignal);
    // The node of a joining replica is created once the join can no longer be undone.
    if (found === null && publicKeyPem === null && !(await isFullMember(name, runSignal)))
      return { everyMs: RETRY_DELAY_MS };
    const before = found?.value ?? buildNodeRecord({ name, publicKeyPem, facts }, clock.now());
    if (before.publicKeyPem !== publicKeyPem)
      throw new AppError('CONFLICT', { message: `another host is already registered as ${name}` });
    const alive = await store.alive(name, ttlSeconds, runSignal);
    const event = await Promise.all(listEvents(before, facts, found === null).map((it) => events.toPut(it, runSignal)));
    const after = {
      ...before,
      facts: before.isVacant ? facts : { ...before.facts, ...facts },
      isVacant: undefined,
      isAlive: true,
      sinceMs: before.isAlive ? before.sinceMs : clock.now(),
    };
    const preconditions = [
      store.unchanged(name, found?.modRevision ?? 0n),
      ...(publicKeyPem === null ? [] : [store.notRevoked(serialForKey(publicKeyPem))]),
    ];
    const { ok } = await commit(
      { etcd },
      { compares: [...alive.compares, ...preconditions], then: [...alive.then, store.put(after), ...event] },
      { signal: runSignal },
    );
    if (ok) requestedTtls.set(name, ttlSeconds);
    // If a concurrent write won, the node retries soon, and that heartbeat sees the new record.
    return { everyMs: ok ? everyMs : RETRY_DELAY_MS };
  };
  return heartbeat;
};

/** Returns the events that a heartbeat causes. */
const listEvents = (before: NodeRecord, facts: NodeFacts, isNew: boolean): NewEvent[] => {
  const { name: subject } = before;
  if (!before.isAlive) return [{ type: isNew ? 'node.joined' : 'node.ready', subject, detail: describeFacts(facts) }];
  const startsShutdown = facts.isShuttingDown && !before.facts.isShuttingDown && !before.isDrained;
  return startsShutdown ? [{ type: 'node.drained', subject, detail: 'The host is shutting down' }] : [];
};

const describeFacts = ({ cpus, qemuVersion, accel }: NodeFacts): string =>
  `${pluralize(cpus, 'CPU')}, ${qemuVersion === null ? 'QEMU not installed' : `QEMU ${qemuVersion} (${accel})`}`;

const areFactsUnchanged = (recorded: NodeFacts, reported: NodeFacts): boolean =>
  Object.entries(reported).every(([key, value]) => isDeepStrictEqual(recorded[key as keyof NodeFacts], value));

const getWriteIntervalMs = (recorded: NodeFacts, reported: NodeFacts): number =>
  URGENT_FACTS.every((key) => isDeepStrictEqual(recorded[key], reported[key] ?? recorded[key]))
    ? FACTS_WRITE_INTERVAL_MS
    : URGENT_WRITE_INTERVAL_MS;
