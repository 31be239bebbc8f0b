/**
 * Lets the replicas take turns while their key-value commits conflict. Otherwise, the replica next to the etcd leader
 * would win every race. Turns only provide fairness. Correctness depends on the comparison of the usage record.
 */
import type { KeyValue, Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { keysForKind } from '../../../platform/store/keys';
import { type RecordsEtcd, readAll } from '../../../platform/store/records';
import { commit } from '../../../platform/store/txn';

type TurnsDeps = {
  readonly etcd: RecordsEtcd;
  readonly clock: Pick<Clock, 'monotonic' | 'sleep'>;
  readonly replica: string;
  readonly signal: AbortSignal;
};

const TICKETS = keysForKind('kv/turns');
const TICKET = Buffer.from('{"v":1}');
/** A turn consists of one read and one commit, which take a few milliseconds. */
const POLL_MS = 2;
/** A ticket that stays first in line for this long belongs to a replica that has failed, and is deleted. */
const MAX_TURN_MS = 1_000;

/** Finds a ticket if any replica is waiting. Replica names are ASCII, so they sort before the end of this range. */
export const GET_ANY_TICKET: Op = { kind: 'get', key: TICKETS.prefix, through: TICKETS.getKey('\x7f') };

/** Returns the operation that ends a replica's turn, for the transaction of that turn. */
export const toEndOfTurn = (replica: string): Op => ({ kind: 'delete', key: TICKETS.getKey(replica) });

/** Takes a ticket, unless the replica has one, and waits until no older ticket exists. Throws etcd errors. */
export const waitForTurn = async ({ etcd, clock, replica, signal }: TurnsDeps): Promise<void> => {
  const key = TICKETS.getKey(replica);
  const take: Op = { kind: 'put', key, value: TICKET };
  await commit({ etcd }, { compares: [{ kind: 'create-revision', key, equals: 0n }], then: [take] }, { signal });
  for (let seen = { revision: 0n, atMs: 0 }; ;) {
    const tickets = await readAll(etcd, { prefix: TICKETS.prefix, pageSize: 100, signal });
    const [first] = tickets.sort(byAge);
    if (first === undefined || first.key === key || !tickets.some((ticket) => ticket.key === key)) return;
    if (first.modRevision !== seen.revision) seen = { revision: first.modRevision, atMs: clock.monotonic() };
    if (clock.monotonic() - seen.atMs < MAX_TURN_MS) await clock.sleep(POLL_MS, signal);
    else {
      const compares = [{ kind: 'mod-revision', key: first.key, equals: first.modRevision }] as const;
      await commit({ etcd }, { compares, then: [{ kind: 'delete', key: first.key }] }, { signal });
    }
  }
};

const byAge = (a: KeyValue, b: KeyValue): number => Number(a.modRevision - b.modRevision);
