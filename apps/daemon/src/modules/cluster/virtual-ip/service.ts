/**
 * Opens the room: one address for the cluster, held by the replica that is active. See DESIGN.md.
 *
 * Owns: the key that says who that is, and the address on this host. Never: holds it without the lease, or lets the lease go before the address.
 */

import type { Socket } from 'node:net';
import { isUp } from '@quorate/core/cluster/member';
import { canonicalAddress } from '@quorate/core/config/address';
import { virtualAddresses } from '@quorate/core/config/virtual';
import { withTimeout } from '@quorate/kit/abort';
import { systemClock } from '@quorate/kit/clock';
import { runLoop } from '@quorate/kit/loop';
import type { PeerIdentity } from '@quorate/pki/api';
import type { Here } from '../../../platform/context';
import { notActive } from '../../../platform/idempotency/not-active';
import type { Fence } from '../../../platform/store/held-key';
import { handsFor } from './hands';
import { createHolder } from './holder';
import { createActiveStore } from './store';

type Told = { readonly addresses: string[]; readonly active: string | null; readonly problem: string | null };
type ActiveHere = Pick<
  Here,
  | 'beforeStop'
  | 'clock'
  | 'closer'
  | 'config'
  | 'etcd'
  | 'events'
  | 'gate'
  | 'logger'
  | 'observer'
  | 'searchPath'
  | 'self'
  | 'signal'
> & {
  readonly setVirtual: (told: Told) => void;
};

/** `holding`: the address outlasts most elections. `waiting`: the watch says when it is free. */
const TURN_MS = { holding: 400, free: 500, waiting: 2_000, retry: 150 };
/** Longer than another one needs to take it. */
const OTHERS_FIRST_MS = 100;
const CONFIRM_MS = 5_000;
/** For answers that are under way: once the address has gone, their callers would wait for them in vain. */
const LAST_ANSWERS_MS = { step: 10, most: 80 };

export const openActiveRoom = (here: ActiveHere) => {
  const { virtual_ip: virtual } = here.config;
  const store = createActiveStore(here.etcd);
  const addresses = [...virtualAddresses(virtual)];
  const { name } = here.self();
  const hands = virtual && handsFor(virtual, { name, searchPath: here.searchPath });
  const detail =
    addresses.length === 0
      ? 'This replica is now the active replica'
      : `This replica now holds the virtual IP ${addresses.join(', ')}`;
  const onTaken = () => here.events.record({ type: 'replica.activated', subject: name, detail });
  const untilTurn = async (signal: AbortSignal): Promise<void> => {
    if (leavesItToOthers(here)) await systemClock.sleep(OTHERS_FIRST_MS, signal);
  };
  /** That have carried a request to the address. */
  const connections = new Set<Socket>();
  const seeOff = async (): Promise<void> => {
    const untilMs = systemClock.monotonic() + LAST_ANSWERS_MS.most;
    // Once at least: a connection that was just accepted is not known yet.
    do await systemClock.sleep(LAST_ANSWERS_MS.step, new AbortController().signal);
    while (connections.size > 0 && systemClock.monotonic() < untilMs);
    for (const one of connections) one.destroy();
  };
  const holder =
    hands &&
    createHolder({
      name,
      store,
      hands,
      clock: here.clock,
      isWilling: () => isWilling(here),
      untilTurn,
      onTaken,
      seeOff,
    });

  /** As the cluster confirms it after the question came. */
  const isActive = async (signal: AbortSignal): Promise<boolean> => {
    const claim = holder?.claim() ?? null;
    return claim !== null && (await store.get(withTimeout(signal, CONFIRM_MS)).catch(() => null))?.claim === claim;
  };

  return {
    isActive,
    /** Hears of the connection of each request. True: it leads to the address of the cluster. */
    notice: (socket: Socket): boolean => {
      if (!addresses.includes(canonicalAddress(socket.localAddress ?? '') ?? '')) return false;
      if (!connections.has(socket) && !socket.destroyed)
        connections.add(socket.once('close', () => connections.delete(socket)));
      return true;
    },
    /** What a change that came in there has to compare. Throws NOT_ACTIVE where this replica knows that it has no lease. */
    fence: (): Fence => {
      const fence = holder?.fence() ?? null;
      if (fence === null) throw notActive(name);
      return fence;
    },
    /** For one that has no transaction to compare it in. Throws NOT_ACTIVE. */
    requireActive: async (): Promise<void> => {
      if (!(await isActive(here.signal))) throw notActive(name);
    },
    /** The host of a replica whose daemon has died says that the address is gone there. */
    releaseFor: async (
      { memberName }: Pick<PeerIdentity, 'memberName'>,
      signal: AbortSignal,
    ): Promise<{ wasActive: boolean }> => {
      const found = await store.get(signal);
      if (found?.name === memberName) await store.end(found, signal);
      return { wasActive: found?.name === memberName };
    },
    /** `renewLeaves`: a replica that has only just joined has certificates without the address. */
    start: (renewLeaves: () => Promise<void>): void => {
      if (holder === undefined || hands === undefined) return;
      const stopping = new AbortController();
      const signal = AbortSignal.any([here.signal, stopping.signal]);
      let isReady = false;
      const run = async (): Promise<void> => {
        if (!isReady) await renewLeaves();
        isReady = true;
        try {
          await holder.turn(signal);
        } finally {
          const { active, problem } = holder.seen();
          here.setVirtual({ addresses, active, problem: problem ?? (await hands.doubt()) });
        }
      };
      const loop = runLoop({
        name: 'virtual IP',
        everyMs: () =>
          holder.claim() !== null ? TURN_MS.holding : holder.seen().active === null ? TURN_MS.free : TURN_MS.waiting,
        backoff: { baseMs: TURN_MS.retry, maxMs: TURN_MS.retry },
        wake: store.changes(signal),
        signal,
        logger: here.logger.child({ component: 'virtual-ip' }),
        run,
      });
      let leaving: Promise<void> | null = null;
      const leave = (): Promise<void> => {
        stopping.abort();
        leaving ??= loop.done.then(holder.handOn);
        return leaving;
      };
      // Else its clients would be refused until it has moved.
      here.beforeStop(leave);
      here.closer.push('virtual IP', leave);
    },
  };
};
export type ActiveRoom = ReturnType<typeof openActiveRoom>;

/** A witness never is; one under maintenance only where no other could be; a copy must not take the address of its original. */
const isWilling = ({ gate, observer }: ActiveHere): boolean => {
  const able = observer.feed
    .get()
    .members.filter(
      ({ role, phase, leadership, isSelf }) =>
        role === 'voter' && (isSelf || isUp({ phase })) && leadership !== 'never',
    );
  const rested = able.filter(({ maintenance }) => maintenance === null);
  return gate.isOpen() && (rested.length > 0 ? rested : able).some(({ isSelf }) => isSelf);
};

/** Who loses leader and address at once waits for the election, and then for a lease that the new leader has begun anew: so the leader takes it last. */
const leavesItToOthers = ({ observer }: ActiveHere): boolean => {
  const voters = observer.feed.get().members.filter(({ role }) => role === 'voter');
  return voters.length > 2 && voters.some(({ isSelf, isLeader }) => isSelf && isLeader);
};
