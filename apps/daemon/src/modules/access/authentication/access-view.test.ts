import { AppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import { createFeed } from '@quorate/kit/feed';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, describe, expect, it } from 'vitest';
import { until } from '../testing/two-replicas';
import type { UserRow } from '../users/store';
import type { AccessChanges, AccessRecord } from './access-records';
import { createAccessView } from './access-view';

const user = (id: string, revision: bigint): AccessRecord => {
  const value: UserRow = {
    v: 1,
    id,
    userName: id,
    displayName: id,
    role: 'viewer',
    isDisabled: false,
    oidcSubject: null,
    createdAtMs: 1,
    createdBy: 'x',
  };
  return { kind: 'user', id, stored: { value, modRevision: revision, createRevision: revision, lease: 0n } };
};
const changes = (revision: bigint, records: AccessRecord[] = []): AccessChanges => ({
  revision,
  records,
  unreadable: [],
});

let stopped = new AbortController();
afterEach(() => {
  stopped.abort();
  stopped = new AbortController();
});

/** A store whose whole and whose watches the test says, in order. */
const follow = (
  wholes: readonly AccessChanges[],
  watch: (turn: number, from: bigint, signal: AbortSignal) => AsyncGenerator<AccessChanges, void, void>,
) => {
  let turn = -1;
  const records = {
    readAll: async () => {
      turn += 1;
      return wholes[Math.min(turn, wholes.length - 1)] ?? changes(1n);
    },
    watch: (from: bigint, signal: AbortSignal) => watch(turn, from, signal),
  };
  const view = createAccessView({ records, clock: systemClock, logger: silentLogger });
  view.start(stopped.signal);
  return { view, turns: () => turn + 1 };
};
const ended = async (signal: AbortSignal): Promise<void> => {
  for await (const _ of createFeed(0).watch(signal));
};

describe('the view', () => {
  it('reads all once and follows from the next revision on', async () => {
    const from: bigint[] = [];
    const { view, turns } = follow([changes(7n, [user('a', 5n)])], async function* (_, fromRevision, signal) {
      from.push(fromRevision);
      yield changes(9n, [user('b', 9n)]);
      yield changes(10n, [{ kind: 'user', id: 'a', stored: null }]);
      await ended(signal);
    });
    await until(() => view.revision() === 10n);
    expect([...view.users().keys()]).toEqual(['b']);
    expect({ from, turns: turns() }).toEqual({ from: [8n], turns: 1 });
  });

  it('reads all again when the history that it would follow is compacted', async () => {
    const compacted = new AppError('TIMEOUT', { message: 'compacted', data: { etcd: 'compacted' } });
    const { view } = follow(
      [changes(7n, [user('gone', 5n)]), changes(50n, [user('here', 40n)])],
      async function* (turn, _, signal) {
        if (turn === 0) throw compacted;
        yield* [];
        await ended(signal);
      },
    );
    await until(() => view.revision() === 50n);
    expect([...view.users().keys()]).toEqual(['here']);
  });

  it('reads again every second where nothing can be watched', async () => {
    const learner = new AppError('LEARNER_READ_ONLY', { message: 'a learner' });
    // biome-ignore lint/correctness/useYield: a learner refuses before the first batch.
    const { view, turns } = follow([changes(7n), changes(8n, [user('a', 8n)])], async function* () {
      throw learner;
    });
    await until(() => view.users().has('a'));
    expect(turns()).toBeLessThan(5);
  });

  it('gives an own write a second to arrive and no longer', async () => {
    const { view } = follow([changes(7n)], async function* (_, __, signal) {
      yield* [];
      await ended(signal);
    });
    await until(() => view.isKnown());
    const before = performance.now();
    await view.settle(7n, stopped.signal);
    expect(performance.now() - before).toBeLessThan(500);
    await view.settle(8n, stopped.signal);
    expect(performance.now() - before).toBeLessThan(3_000);
  });

  it('takes what the cache remembers only until it knows better', async () => {
    const memory = { revision: 3n, users: [], marks: [], sessions: [], apiTokens: [], hasAdmin: true };
    const { view } = follow([changes(7n)], async function* (_, __, signal) {
      yield* [];
      await ended(signal);
    });
    view.remember([memory]);
    expect(view.hasAdmin()).toBe(true);
    await until(() => view.revision() === 7n);
    expect(view.hasAdmin()).toBe(false);
    view.remember([memory]);
    expect(view.hasAdmin()).toBe(false);
  });
});
