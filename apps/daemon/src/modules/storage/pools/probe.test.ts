import { PassThrough } from 'node:stream';
import type { NodeLinks } from '@quorate/agent/client/links';
import { poolCalls } from '@quorate/core/storage/pool-calls';
import { describe, expect, it } from 'vitest';
import { probePool } from './probe';

type ProbeInput = { readonly trial: string; readonly part: number };

const nodes = Array.from({ length: 500 }, (_, index) => `n${index}`);

/** Probes 500 nodes. `getDirectory` names the physical directory that a node has at the pool's path. */
const probe = (isShared: boolean, getDirectory: (node: string) => string) => {
  const files = new Map<string, number[]>();
  const lockChecks = new Map<string, number>();
  const links = {
    open: async ({ node }: { node: string }, { trial, part }: ProbeInput) => {
      const key = `${getDirectory(node)} ${trial}`;
      files.set(key, [...(files.get(key) ?? []), part]);
      return new PassThrough();
    },
    call: async ({ node, call }: { node: string; call: unknown }, { trial }: ProbeInput) => {
      if (call !== poolCalls.witness) return { wasMarked: false };
      const parts = files.get(`${getDirectory(node)} ${trial}`) ?? [];
      lockChecks.set(node, (lockChecks.get(node) ?? 0) + parts.length);
      return { seen: parts.map((part) => ({ part, isLocked: true })) };
    },
  } as unknown as NodeLinks;
  const request = { place: { name: 'pool', type: 'dir', path: '/srv/pool' } as const, nodes, isShared };
  const clock = { sleep: async () => undefined };
  const done = probePool({ clock, links }, request, new AbortController().signal);
  return { done, getMostLockChecks: () => Math.max(...lockChecks.values()) };
};

describe('probePool with 500 nodes', () => {
  it('accepts a shared directory without checking every pair of nodes', async () => {
    const { done, getMostLockChecks } = probe(true, () => 'nfs');
    expect(await done).toEqual({ supportsLocks: true });
    expect(getMostLockChecks()).toBeLessThanOrEqual(64);
  });

  it.each([1, 31, 32, 62, 499])('rejects a shared pool if the nodes from n%i on have another directory', async (at) => {
    const { done } = probe(true, (node) => (nodes.indexOf(node) < at ? 'first' : 'second'));
    await expect(done).rejects.toMatchObject({ code: 'POOL_UNUSABLE' });
  });

  it('accepts separate directories as a pool that is not shared', async () => {
    const { done } = probe(false, (node) => node);
    expect(await done).toEqual({ supportsLocks: null });
  });

  it('rejects a pool that is not shared if its first and last node share the directory', async () => {
    const { done } = probe(false, (node) => (node === 'n499' ? 'n0' : node));
    await expect(done).rejects.toThrow('is shared between n0 and n499');
  });
});
