import type { NodeLinks } from '@quorate/agent/client/links';
import { describe, expect, it, vi } from 'vitest';
import { createProcessSearch } from './process-search';

const setUp = (states: Record<string, Record<string, string>>) => {
  const call = vi.fn(async ({ node }: { node: string }) => {
    if (states[node] === undefined) throw new Error('the host is not connected');
    return { vms: Object.entries(states[node]).map(([id, state]) => ({ id, state })) };
  });
  const links = { call } as unknown as NodeLinks;
  return { call, search: createProcessSearch({ links, signal: new AbortController().signal }, 1_000) };
};

describe('createProcessSearch', () => {
  it('serves many concurrent searches in two rounds', async () => {
    const { call, search } = setUp({ a: { vm3: 'stopped' }, b: { vm7: 'running' } });
    const found = await Promise.all(Array.from({ length: 20 }, (_, index) => search(`vm${index}`, ['a', 'b', 'gone'])));
    expect(found).toEqual(Array.from({ length: 20 }, (_, index) => (index === 7 ? 'b' : undefined)));
    expect(call).toHaveBeenCalledTimes(2 * 3);
  });

  it('does not answer a search from a round that began earlier', async () => {
    const states = { a: { vm: 'stopped' } };
    const { search } = setUp(states);
    const first = search('vm', ['a']);
    states.a.vm = 'running';
    expect(await Promise.all([first, search('vm', ['a'])])).toEqual([undefined, 'a']);
  });

  it('ignores a node that only another search has asked about', async () => {
    const { search } = setUp({ a: {}, b: { vm: 'running' } });
    const found = await Promise.all([search('first', []), search('vm', ['a']), search('other', ['b'])]);
    expect(found).toEqual([undefined, undefined, undefined]);
  });
});
