import { describe, expect, it } from 'vitest';
import { listBackupDestinations } from './backup-destinations';

const createPool = (name: string, ...nodes: string[]) => ({
  metadata: { name },
  spec: { shared: name !== 'local' },
  status: { nodes: nodes.map((node) => ({ node, state: 'ready' as const })) },
});

describe('listBackupDestinations', () => {
  it('prefers the object store', () => {
    const [first] = listBackupDestinations('n1', { hasObjectStore: true, pools: [createPool('local', 'n1', 'n2')] });
    expect(first?.input).toEqual({ to: 'object-store' });
  });

  it("lets the daemon choose another node, and lists the VM's own node last", () => {
    const destinations = listBackupDestinations('n1', {
      hasObjectStore: false,
      pools: [createPool('local', 'n1', 'n2')],
    });
    expect(destinations.map(({ value }) => value)).toEqual(['automatic', 'n2/local', 'n1/local']);
  });

  it("prefers the VM's own node to directories that a node which is not trusted has", () => {
    const destinations = listBackupDestinations('n1', {
      hasObjectStore: false,
      pools: [createPool('local', 'n1', 'n2'), createPool('nfs', 'n1', 'n2')],
      untrustedNodes: ['n2'],
    });
    expect(destinations).toMatchObject([
      { value: 'n1/local', exposedTo: [] },
      { value: 'n2/local', exposedTo: ['n2'] },
      { value: 'nfs', exposedTo: ['n2'] },
    ]);
  });

  it('names a pool explicitly when the cluster has one node and no object store', () => {
    const destinations = listBackupDestinations('n1', {
      hasObjectStore: false,
      pools: [createPool('local', 'n1'), createPool('nfs', 'n1')],
    });
    expect(destinations).toMatchObject([
      { input: { to: 'node', pool: 'nfs' }, isOnSameNode: false },
      { input: { to: 'node', node: 'n1', pool: 'local' }, isOnSameNode: true },
    ]);
  });
});
