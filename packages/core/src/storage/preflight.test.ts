import { describe, expect, it } from 'vitest';
import { GIB } from '../units';
import type { CephPreflight } from './ceph';
import { exampleCephState, exampleOsd } from './example-state';
import { evaluatePreflight, type PreflightHost, type PreflightView } from './preflight';

type Changes = Partial<CephPreflight> & Partial<PreflightHost>;

const link = (address: string, speedMbps: number | null = 10_000) => ({ address, prefixLength: 24, speedMbps });
const disk = (host: string, changes: Partial<PreflightView['disks'][number]> = {}) => ({
  ...{ host, id: 'A', sizeBytes: 1_000 * GIB, isRotational: false, contents: [] },
  ...changes,
});
const host = (name: string, changes: Changes = {}): PreflightHost => ({
  name,
  clockOffsetMs: 0,
  clusterAddresses: [`10.0.0.1${name.at(-1)}`],
  preflight: {
    ...{ problem: null, membership: null, isInstalled: false, version: '20.2.4', memoryBytes: 64 * GIB, nowMs: 0 },
    ...{ isClockSynchronized: true, syncLatencyMs: 2, freeBytes: 50 * GIB },
    addresses: [link('172.17.0.1'), link(`10.0.0.1${name.at(-1)}`), link(`10.1.0.1${name.at(-1)}`)],
    ...changes,
  },
  ...changes,
});
const evaluate = (names: string[], changes: Partial<PreflightView> = {}) => {
  const { checks, addresses } = evaluatePreflight({
    ...{
      disks: names.map((name) => disk(name)),
      hosts: names.map((name) => host(name)),
      existing: null,
      network: null,
    },
    nodes: names.map((name) => ({ name })),
    ...changes,
  });
  const problems = checks.filter(({ verdict }) => verdict !== 'pass');
  return { problems, addresses: [...addresses.values()], results: problems.map((c) => `${c.id} ${c.verdict}`) };
};
const THREE = ['n1', 'n2', 'n3'];
const membership = {
  fsid: exampleCephState().fsid,
  address: '10.1.0.11',
  hasMonitor: true,
  osds: [],
  reservedMemoryBytes: 0,
};

describe('a new cluster', () => {
  it('passes on suitable hosts, and uses their cluster addresses or the storage network', () => {
    expect(evaluate(THREE)).toMatchObject({ problems: [], addresses: ['10.0.0.11', '10.0.0.12', '10.0.0.13'] });
    expect(evaluate(THREE, { network: '10.1.0.0/24' }).addresses).toEqual(['10.1.0.11', '10.1.0.12', '10.1.0.13']);
  });

  it('explains the alternatives only if the cluster has fewer than three hosts', () => {
    expect(evaluate(['n1', 'n2']).problems).toMatchObject([
      { verdict: 'fail', detail: expect.stringContaining('NFS') },
    ]);
    const { problems } = evaluate(['n1', 'n2'], { nodes: THREE.map((name) => ({ name })) });
    expect(problems).toMatchObject([{ verdict: 'fail', detail: expect.stringContaining('Select a disk') }]);
  });

  it.each<[string, Changes]>([
    ['hosts fail', { preflight: 'the host is offline' }],
    ['hosts fail', { membership }],
    ['memory fail', { memoryBytes: 2 * GIB }],
    ['memory warn', { allocatedMemoryBytes: 60 * GIB }],
    ['clock warn', { isClockSynchronized: null }],
    ['clock warn', { clockOffsetMs: -800 }],
    ['clock fail', { clockOffsetMs: 60_000 }],
    ['latency warn', { syncLatencyMs: 40 }],
    ['disks fail', { freeBytes: GIB / 2 }],
    ['network warn', { addresses: [link('10.0.0.11', 1_000)] }],
    ['network warn', { addresses: [link('10.0.0.11', null)] }],
    ['network warn', { dynamicAddresses: ['10.0.0.11/24'] }],
    ['network fail', { addresses: [link('10.0.0.11', 100)] }],
    ['network fail', { clusterAddresses: ['fd00::1'] }],
    ['network fail', { addresses: [link('10.0.0.12')] }],
    ['packages fail', { problem: 'apt is missing' }],
    ['packages fail', { version: '18.2.7' }],
    ['packages warn', { version: '20.2.3' }],
    ['packages warn', { version: null }],
  ])('reports "%s" for a host with %j', (result, changes) => {
    expect(evaluate(THREE, { hosts: [host('n1', changes), host('n2'), host('n3')] }).results).toEqual([result]);
  });

  it.each([{ contents: ['ext4'] }, { isRotational: true }, { sizeBytes: 200 * GIB }])(
    'warns of a disk with %j',
    (changes) => {
      expect(evaluate(THREE, { disks: [disk('n1', changes), disk('n2'), disk('n3')] }).results).toEqual(['disks warn']);
    },
  );

  it('fails for a selected disk that is in use', () => {
    const unavailableDisks = [{ host: 'n1', id: 'B', reason: 'is mounted at /srv' }];
    expect(evaluate(THREE, { unavailableDisks }).results).toEqual(['disks fail']);
  });

  it('requires the storage network on storage hosts, and names the other nodes that lack it', () => {
    expect(evaluate(THREE, { network: '10.2.0.0/24' }).results).toEqual(Array(3).fill('network fail'));
    const nodes = [...THREE.map((name) => ({ name })), { name: 'n4', addresses: ['10.0.0.14/24'] }];
    const { problems } = evaluate(THREE, { network: '10.1.0.0/24', nodes });
    expect(problems).toMatchObject([{ verdict: 'warn', detail: expect.stringContaining('n4') }]);
  });
});

describe('an existing cluster', () => {
  const existing = exampleCephState();

  it('accepts a single new host, unless its major version differs', () => {
    expect(evaluate(['n4'], { existing }).problems).toEqual([]);
    expect(evaluate(['n4'], { existing, hosts: [host('n4', { version: '18.2.7' })] }).results).toEqual([
      'packages fail',
    ]);
  });

  it("keeps a member's address, and counts the memory of its other disks", () => {
    const hosts = [host('n1', { membership, memoryBytes: 4 * GIB })];
    const disks = [disk('n1', { sizeBytes: 100 * GIB })];
    expect(evaluate(['n1'], { existing, hosts, disks })).toMatchObject({
      addresses: ['10.1.0.11'],
      results: ['memory fail'],
    });
  });

  it('lets lost hosts return one at a time', () => {
    const osds = [
      exampleOsd(0, 'n1'),
      ...['n2', 'n3'].map((name, id) => exampleOsd(id + 1, name, { isRemoving: true })),
    ];
    expect(evaluate(['n4'], { existing: { ...existing, osds } }).results).toEqual(['hosts warn']);
  });
});
