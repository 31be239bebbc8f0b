import { AppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import { createFeed } from '@quorate/kit/feed';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { UserRecord } from '../definitions/user';
import { waitUntil } from '../testing/test-replicas';
import type { AccessChanges, AccessRecord } from './access-records';
import { createAccessView } from './access-view';

const user = (id: string, revision: bigint): AccessRecord => {
  const value: UserRecord = {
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

/** Starts a view on a fake store. Each full read returns the next of `snapshots`, and `watch` supplies the changes. */
const startView = (
  snapshots: readonly AccessChanges[],
  watch: (readIndex: number, from: bigint, signal: AbortSignal) => AsyncGenerator<AccessChanges, void, void>,
) => {
  let readIndex = -1;
  const records = {
    read: async () => ({ records: [], compares: [] }),
    readAll: async () => {
      readIndex += 1;
      return snapshots[Math.min(readIndex, snapshots.length - 1)] ?? changes(1n);
    },
    watch: (from: bigint, signal: AbortSignal) => watch(readIndex, from, signal),
  };
  const view = createAccessView({ records, clock: systemClock, logger: silentLogger });
  view.start(stopped.signal);
  return { view, readCount: () => readIndex + 1 };
};
const waitForAbort = async (signal: AbortSignal): Promise<void> => {
  for await (const _ of createFeed(0).watch(signal));
};

describe('createAccessView', () => {
  it('reads all records once and then watches from the next revision', async () => {
    const from: bigint[] = [];
    const { view, readCount } = startView([changes(7n, [user('a', 5n)])], async function* (_, fromRevision, signal) {
      from.push(fromRevision);
      yield changes(9n, [user('b', 9n)]);
      yield changes(10n, [{ kind: 'user', id: 'a', stored: null }]);
      await waitForAbort(signal);
    });
    await waitUntil(() => view.revision() === 10n);
    expect([...view.users().keys()]).toEqual(['b']);
    expect({ from, readCount: readCount() }).toEqual({ from: [8n], readCount: 1 });
  });

  it('reads all records again if the watch revision was compacted', async () => {
    const compacted = new AppError('TIMEOUT', { message: 'compacted', data: { etcd: 'compacted' } });
    const { view } = startView(
      [changes(7n, [user('gone', 5n)]), changes(50n, [user('here', 40n)])],
      async function* (readIndex, _, signal) {
        if (readIndex === 0) throw compacted;
        yield* [];
        await waitForAbort(signal);
      },
    );
    await waitUntil(() => view.revision() === 50n);
    expect([...view.users().keys()]).toEqual(['here']);
  });

  it('polls every second on a learner, which cannot watch', async () => {
    const learnerError = new AppError('LEARNER_READ_ONLY', { message: 'a learner' });
    // biome-ignore lint/correctness/useYield: a learner rejects the watch before the first batch.
    const { view, readCount } = startView([changes(7n), changes(8n, [user('a', 8n)])], async function* () {
      throw learnerError;
    });
    await waitUntil(() => view.users().has('a'));
    expect(readCount()).toBeLessThan(5);
  });

  it('waits at most one second for a revision', async () => {
    const { view } = startView([changes(7n)], async function* (_, __, signal) {
      yield* [];
      await waitForAbort(signal);
    });
    await waitUntil(() => view.isKnown());
    const timer = new AbortController();
    const timeout = vi.spyOn(AbortSignal, 'timeout').mockReturnValue(timer.signal);
    onTestFinished(() => timeout.mockRestore());
    await view.waitForRevision(7n, stopped.signal);
    const waiting = view.waitForRevision(8n, stopped.signal);
    expect(timeout).toHaveBeenLastCalledWith(1_000);
    timer.abort();
    await waiting;
  });

  it('uses the cached snapshot only until etcd has been read', async () => {
    const snapshot = { revision: 3n, users: [], marks: [], sessions: [], apiTokens: [], hasAdmin: true };
    const { view } = startView([changes(7n)], async function* (_, __, signal) {
      yield* [];
      await waitForAbort(signal);
    });
    view.restoreFromCache([snapshot]);
    expect(view.hasAdmin()).toBe(true);
    await waitUntil(() => view.revision() === 7n);
    expect(view.hasAdmin()).toBe(false);
    view.restoreFromCache([snapshot]);
    expect(view.hasAdmin()).toBe(false);
  });
});
