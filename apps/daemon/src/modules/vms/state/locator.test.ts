import type { NodeLinks } from '@quorate/agent/client/links';
import { describe, expect, it, vi } from 'vitest';
import { createVmLocator } from './locator';

const NODES = ['n1', 'n2'];

/** Nodes that are missing from `idsByNode` do not respond. */
const setUp = (idsByNode: Record<string, string[]>) => {
  const listeners: ((node: string) => void)[] = [];
  const connected = new Set(NODES);
  const call = vi.fn(async ({ node }: { node: string }) => {
    const ids = idsByNode[node];
    if (ids === undefined) throw new Error('timed out');
    return { vms: ids.map((id) => ({ id })) };
  });
  const locate = createVmLocator({
    clock: { monotonic: () => 0 },
    links: {
      call: call as unknown as NodeLinks['call'],
      connectedNodes: () => [...connected],
      onConnected: (listener) => void listeners.push(listener),
    },
  });
  const reconnect = (node: string): void => {
    connected.add(node);
    for (const listener of listeners) listener(node);
  };
  return { call, connected, locate, reconnect };
};

describe('createVmLocator', () => {
  it('asks each node once, however many VMs are looked up', async () => {
    const { call, locate } = setUp({ n1: ['a', 'b'], n2: ['b'] });
    const found = [...(await Promise.all([locate('a', NODES), locate('b', NODES)])), await locate('c', NODES)];
    expect(found.map(({ holders }) => holders)).toEqual([['n1'], ['n1', 'n2'], []]);
    expect(call).toHaveBeenCalledTimes(2);
  });

  it('asks a node again after it has failed to respond', async () => {
    const idsByNode: Record<string, string[]> = { n1: [] };
    const { locate } = setUp(idsByNode);
    expect(await locate('a', NODES)).toEqual({ holders: [], unreachable: ['n2'] });
    idsByNode['n2'] = ['a'];
    expect(await locate('a', NODES)).toEqual({ holders: ['n2'], unreachable: [] });
  });

  it('does not reuse the response of a node that has disconnected', async () => {
    const idsByNode: Record<string, string[]> = { n1: [], n2: [] };
    const { connected, locate, reconnect } = setUp(idsByNode);
    await locate('a', NODES);
    connected.delete('n2');
    expect(await locate('a', NODES)).toEqual({ holders: [], unreachable: ['n2'] });
    idsByNode['n2'] = ['a'];
    reconnect('n2');
    expect(await locate('a', NODES)).toEqual({ holders: ['n2'], unreachable: [] });
  });
});
