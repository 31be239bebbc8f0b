import { Readable } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { describe, expect, it } from 'vitest';
import type { Browser } from './browser';
import { createSessions } from './sessions';

const { signal } = new AbortController();
const PAGE = { path: '/', limit: 1 };
/** A download of this browser never ends. */
const browser: Browser = {
  list: async () => ({ kind: 'file-systems', fileSystems: [], files: [], total: 0, nextCursor: null }),
  read: async () => new Readable({ read: () => undefined }),
};

const arrange = () => {
  const clock = createFakeClock();
  const sessions = createSessions(clock);
  const running = new Set<string>();
  const open = (session: string, project = 'shop', callSignal = signal) =>
    sessions.open(
      { session, project, maxProjectSessions: 2 },
      async (runSignal, use) => {
        running.add(session);
        await use(browser, runSignal).finally(() => running.delete(session));
      },
      callSignal,
    );
  return { clock, sessions, running, open };
};

describe('file restore sessions', () => {
  it('end five minutes after their last use, but not during a download', async () => {
    const { clock, sessions, running, open } = arrange();
    const stream = await open('a');
    const download = await sessions.read('a', '/disk0', signal);
    await clock.advance(1_000_000);
    download.destroy();
    await clock.settle();
    await clock.advance(299_000);
    expect([...running]).toEqual(['a']);
    await clock.advance(1_000);
    expect([running.size, stream.destroyed]).toEqual([0, true]);
    await expect(sessions.list('a', PAGE, signal)).rejects.toMatchObject({ code: 'FILE_RESTORE_ENDED' });
  });

  it("replace the project's idle session at its budget, and never a busy one", async () => {
    const { clock, sessions, running, open } = arrange();
    await Promise.all([open('other', 'zebra'), open('a'), open('b')]);
    await sessions.read('a', '/disk0', signal);
    await expect(open('c')).rejects.toMatchObject({ code: 'QUOTA_EXCEEDED' });
    await clock.advance(5_000);
    await open('c');
    expect([...running]).toEqual(['other', 'a', 'c']);
  });

  it('are limited to four on a node', async () => {
    const { open } = arrange();
    await Promise.all(['a', 'b', 'c', 'd'].map((name) => open(name, name)));
    await expect(open('e', 'e')).rejects.toMatchObject({ code: 'NODE_UNSCHEDULABLE' });
  });

  it('end when their replica disconnects, and free their slot after a failed start', async () => {
    const { clock, sessions, running, open } = arrange();
    const replica = new AbortController();
    await open('a', 'shop', replica.signal);
    replica.abort();
    const fail = () => Promise.reject(new AppError('QEMU_FAILED', { message: 'no boot' }));
    const request = { session: 'b', project: 'shop', maxProjectSessions: 2 };
    await expect(sessions.open(request, fail, signal)).rejects.toMatchObject({ code: 'QEMU_FAILED' });
    await clock.settle();
    await Promise.all([open('c'), open('d')]);
    expect([...running]).toEqual(['c', 'd']);
  });
});
