/** Whether nodes are alive: each heartbeat renews a lease, and whichever replica first sees one gone, or come, writes that down with its event. */
import { isDeepStrictEqual } from 'node:util';
import type { NodeLinks } from '@quorate/agent/client/links';
import type { NodeFacts } from '@quorate/core/compute/node';
import { nodeCalls } from '@quorate/core/compute/node-wire';
import { AppError } from '@quorate/core/errors/app-error';
import type { HealthView } from '@quorate/core/health/evaluate';
import { pluralize } from '@quorate/core/text/format';
import { withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import type { Here } from '../../../platform/context';
import { commit } from '../../../platform/store/txn';
import { type Caller, serialOfKey } from './admission';
import type { KnownNodes, NodeRow, NodesStore } from './store';

export type PresenceHere = Pick<Here, 'clock' | 'config' | 'etcd' | 'events' | 'logger' | 'signal' | 'untilServing'> & {
  readonly setSharedUserNodes: (names: readonly string[]) => void;
  readonly setSilentNodes: (silent: HealthView['silentNodes']) => void;
};

type Given = { readonly store: NodesStore; readonly links: Pick<NodeLinks, 'call'>; readonly onChange: () => void };

const FOLLOW_AGAIN_MS = 1_000;
/** What a host says of itself is written no more often. */
const FACTS_EVERY_MS = 60_000;
/** It is woken. */
const NEVER_MS = 3_600_000;

/** Follows the records from the moment that this replica serves; `onChange` hears of each change. */
export const openPresence = (here: PresenceHere, { store, links, onChange }: Given) => {
  const { clock, etcd, events, logger, signal } = here;
  const { heartbeat: everyMs } = here.config.node;
  // etcd looks twice a second for leases that are over.
  const ttlSeconds = Math.floor((2 * everyMs) / 1_000) - 1;
  let known: KnownNodes | null = null;
  let listensSinceMs = 0;
  let hasSuspects = false;
  const changedAtMs = new Map<string, number>();

  /** A lease also expires when etcd is too slow to renew it, so the node itself is asked before it is reported as not ready. */
  const answers = (node: string, at: AbortSignal): Promise<boolean> =>
    links.call({ node, call: nodeCalls.free }, {}, { signal: withTimeout(at, everyMs) }).then(
      () => true,
      () => false,
    );

  const markSilent = async (at: AbortSignal): Promise<void> => {
    const silent = () =>
      [...(known?.records.values() ?? [])].filter(({ value }) => value.isAlive && !known?.leases.has(value.name));
    // After a restore none has a lease: they get their time to dial.
    const waitMs = listensSinceMs + ttlSeconds * 1_000 - clock.monotonic();
    if (silent().length > 0 && waitMs > 0) await clock.sleep(waitMs, at);
    const suspects = await Promise.all(
      silent().map(async (record) => ({ ...record, isAnswering: await answers(record.value.name, at) })),
    );
    hasSuspects = suspects.some(({ isAnswering }) => isAnswering);
    for (const { value, modRevision } of suspects.filter(({ isAnswering }) => !isAnswering)) {
      const told = await events.toPut(
        { type: 'node.not-ready', subject: value.name, detail: 'The node missed two heartbeats' },
        at,
      );
      const compares = [store.unchanged(value.name, modRevision), store.silent(value.name)];
      await commit(
        { etcd },
        { compares, then: [told, store.put({ ...value, isAlive: false, sinceMs: clock.now() })] },
        { signal: at },
      );
    }
  };
  const marking = runLoop({
    name: 'silent-nodes',
    everyMs: () => (hasSuspects ? everyMs : NEVER_MS),
    backoff: { baseMs: 1_000, maxMs: 30_000 },
    signal,
    logger,
    run: markSilent,
  });
  const follow = async (at: AbortSignal): Promise<void> => {
    await here.untilServing(at);
    for await (const now of store.follow(at)) {
      if (known === null) listensSinceMs = clock.monotonic();
      known = now;
      const silent = [...now.records.values()].filter(({ value }) => !value.isAlive && !value.isDrained);
      here.setSilentNodes(
        silent.map(({ value }) => ({ name: value.name, since: new Date(value.sinceMs).toISOString() })),
      );
      here.setSharedUserNodes(
        [...now.records.values()]
          .filter(({ value }) => value.facts.hasUnexpectedSharedUser)
          .map(({ value }) => value.name),
      );
      marking.wake();
      onChange();
    }
  };
  runLoop({ name: 'nodes', everyMs: FOLLOW_AGAIN_MS, signal, logger, run: follow });

  /** False: there is something to write. */
  const renews = async (name: string, facts: NodeFacts, at: AbortSignal): Promise<boolean> => {
    const row = known?.records.get(name)?.value;
    const lease = known?.leases.get(name);
    if (!row?.isAlive || lease === undefined) return false;
    if (isSame(row.facts, facts) || clock.monotonic() < (changedAtMs.get(name) ?? -FACTS_EVERY_MS) + FACTS_EVERY_MS)
      return store.keepAlive(lease, at);
    changedAtMs.set(name, clock.monotonic());
    return false;
  };

  const isFullMember = async (name: string, at: AbortSignal): Promise<boolean> =>
    (await etcd.memberList({ signal: at })).some(
      (member) => member.name === name && (!member.isLearner || member.isStandby),
    );

  /** Makes the record, too: of a replica that has become a node, and of a node that restored data do not know. */
  const heartbeat = async (
    { name, publicKeyPem }: Caller,
    facts: NodeFacts,
    at: AbortSignal,
  ): Promise<{ everyMs: number }> => {
    if (await renews(name, facts, at)) return { everyMs };
    const found = await store.get(name, at);
    // The node of a joining replica is created once the join can no longer be undone.
    if (found === null && publicKeyPem === null && !(await isFullMember(name, at))) return { everyMs: FOLLOW_AGAIN_MS };
    const before: NodeRow = found?.value ?? {
      v: 1,
      name,
      publicKeyPem,
      facts,
      isAlive: false,
      sinceMs: 0,
      isDrained: false,
      joinedAtMs: clock.now(),
    };
    if (before.publicKeyPem !== publicKeyPem)
      throw new AppError('CONFLICT', { message: `another host is already registered as node ${name}` });
    const alive = await store.alive(name, ttlSeconds, at);
    const detail = `${pluralize(facts.cpus, 'CPU')}, ${facts.qemuVersion === null ? 'QEMU not installed' : `QEMU ${facts.qemuVersion} (${facts.accel})`}`;
    const told = before.isAlive
      ? []
      : [await events.toPut({ type: found === null ? 'node.joined' : 'node.ready', subject: name, detail }, at)];
    const after = {
      ...before,
      facts: { ...before.facts, ...facts },
      isAlive: true,
      sinceMs: before.isAlive ? before.sinceMs : clock.now(),
    };
    const holds = [
      store.unchanged(name, found?.modRevision ?? 0n),
      ...(publicKeyPem === null ? [] : [store.notEnded(serialOfKey(publicKeyPem))]),
    ];
    const { ok } = await commit(
      { etcd },
      { compares: [...alive.compares, ...holds], then: [...alive.then, store.put(after), ...told] },
      { signal: at },
    );
    // Somebody else was faster; the next one finds out who.
    return { everyMs: ok ? everyMs : FOLLOW_AGAIN_MS };
  };
  return { heartbeat, known: (): KnownNodes | null => known };
};

const isSame = (recorded: NodeFacts, told: NodeFacts): boolean =>
  Object.entries(told).every(([key, value]) => isDeepStrictEqual(recorded[key as keyof NodeFacts], value));
