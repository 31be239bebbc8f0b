/**
 * What becomes of an operation is one record in the data that it would replace: that it is asked for, then "decided" or "aborted", whichever is written
 * first. So it is known to a majority before anybody acts on it, and no replica has to be waited for: neither the one that was asked, nor any other.
 */
import { AppError } from '@quorate/core/errors/app-error';
import type { RecordEvent } from '@quorate/core/events/event';
import type { RestoreOperation } from '@quorate/core/restore/operation';
import type { Clock } from '@quorate/kit/clock';
import type { RestoreEnd } from './news';
import type { Restored, RestoreNews, RestoreOutcome, RestoreStore } from './store';

export type RegisterDeps = {
  readonly store: Pick<RestoreStore, 'standing' | 'ask' | 'decide' | 'close'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly compose: (event: Parameters<RecordEvent>[0]) => RestoreNews['event'];
};

export type Register = {
  /** The newest operation; null: none is known. Throws while etcd cannot say. */
  readonly standing: (signal: AbortSignal) => Promise<Restored | null>;
  /** Null: from now on it is asked for. Else what stands: the same one, or another that may still take place and is not `over`. Throws while etcd cannot say. */
  readonly ask: (
    row: Restored,
    options: { readonly over: string | null; readonly signal: AbortSignal },
  ) => Promise<Restored | null>;
  /** What stands for this one; null: nothing is decided yet. Throws while etcd cannot say. */
  readonly outcomeOf: (id: string, signal: AbortSignal) => Promise<Exclude<RestoreOutcome, 'asked'> | null>;
  /** True: it takes place. False: it was given up before. Throws while etcd cannot say; it may have been decided then. */
  readonly decide: (operation: Pick<RestoreOperation, 'id'>, signal: AbortSignal) => Promise<boolean>;
  /** Writes the end and tells of it, once; what stands. Throws while etcd cannot say. */
  readonly close: (end: RestoreEnd, signal: AbortSignal) => Promise<Restored | null>;
};

export const createRegister = ({ store, clock, compose }: RegisterDeps): Register => ({
  standing: (signal) => store.standing({ signal }),
  ask: (row, options) => store.ask(row, options),
  outcomeOf: async (id, signal) => {
    const row = await store.standing({ signal });
    return row?.id !== id || row.outcome === 'asked' ? null : row.outcome;
  },
  decide: async ({ id }, signal) => {
    const outcome = await store.decide(id, clock.now(), { signal });
    if (outcome === 'decided' || outcome === 'aborted') return outcome === 'decided';
    throw new AppError('CONFLICT', { message: `restore ${id} has already finished (outcome: ${outcome})` });
  },
  close: ({ row, audit, event }, signal) => store.close(row, { audit, event: compose(event) }, { signal }),
});
