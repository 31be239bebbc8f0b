import { setImmediate } from 'node:timers/promises';
import { linkInMemory } from '@quorate/agent/testing/link-in-memory';
import { registerMigrationLimits } from '@quorate/agent/vms/migration-slots';
import { untilAborted } from '@quorate/kit/abort';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { withMigrationSlots } from './migration-slots';

const run = { signal: new AbortController().signal, progress: () => undefined };

/** Starts the nodes a, b and c. Only b has a bandwidth limit. */
const startNodes = (limit: number) => {
  const first = linkInMemory({ node: 'a' });
  const others = ['b', 'c'].map((node) => linkInMemory({ node, replica: first.replica }));
  for (const { node, context, close } of [first, ...others]) {
    registerMigrationLimits(context, { max_migrations: limit, migration_bytes_per_second: node === 'b' ? 500 : 0 });
    onTestFinished(close);
  }
  return first;
};

describe('migration limits', () => {
  it.each([1, 2])('finish migrations in all directions with at most %d on each node', async (limit) => {
    const { links } = startNodes(limit);
    const active = new Set<{ from: string; to: string }>();
    const counts: number[] = [];
    const migrate = ([from = '', to = '']: string) =>
      withMigrationSlots(links, { from, to, run }, async () => {
        const route = { from, to };
        active.add(route);
        for (const node of [from, to])
          counts.push([...active].filter((other) => [other.from, other.to].includes(node)).length);
        for (let turn = 0; turn < 50; turn += 1) await setImmediate();
        active.delete(route);
      });
    await Promise.all(['ab', 'ba', 'bc', 'ca', 'cb', 'ac', 'aa', 'ab', 'ba'].map(migrate));
    expect(Math.max(...counts)).toBe(limit);
  });

  it('report the wait, and release the slots of a canceled or failed job and of a lost replica', async () => {
    const { links, disconnect, reconnect } = startNodes(1);
    const neverFinish = vi.fn(() => untilAborted(run.signal));
    void withMigrationSlots(links, { from: 'a', to: 'b', run }, neverFinish);
    await expect.poll(() => neverFinish).toHaveBeenCalled();
    const cancellation = new AbortController();
    const progress = vi.fn();
    const waiting = withMigrationSlots(
      links,
      { from: 'c', to: 'b', run: { signal: cancellation.signal, progress } },
      neverFinish,
    );
    await expect.poll(() => progress.mock.lastCall?.[0].message).toBe('waiting for other migrations on host b');
    cancellation.abort(new Error('canceled'));
    await expect(waiting).rejects.toThrow('canceled');
    const checkWhileWaiting = () => expect.unreachable('the VM is down');
    const failing = withMigrationSlots(links, { from: 'c', to: 'b', run, checkWhileWaiting }, neverFinish);
    await expect(failing).rejects.toThrow('the VM is down');

    await disconnect();
    reconnect();
    expect(await withMigrationSlots(links, { from: 'a', to: 'b', run }, async () => 'done')).toBe('done');
  });

  it.each([
    ['c', undefined, 0],
    ['b', undefined, 500],
    ['b', 900, 500],
    ['b', 100, 100],
  ])('use the lowest bandwidth for node %s and the request %s', async (to, bytesPerSecond, expected) => {
    const { links } = startNodes(1);
    expect(await withMigrationSlots(links, { from: 'a', to, bytesPerSecond, run }, async (rate) => rate)).toBe(
      expected,
    );
  });
});
