import { describe, expect, it } from 'vitest';
import type { PoolVolume } from '../api/pools';
import { listPoolItems, splitSpace } from './pool-usage';

const volume = (name: string, sizeBytes: number | null, rest: Partial<PoolVolume> = {}): PoolVolume => ({
  ...{ name, sizeBytes, node: null, state: 'present', owner: null, format: 'qcow2', virtualBytes: 1, base: null },
  ...rest,
});
const content = {
  volumes: [
    volume('disk', 30, { owner: { kind: 'vm', name: 'web' }, snapshotBytes: 10 }),
    volume('unmeasured', 4, { owner: { kind: 'vm', name: 'db' }, snapshotBytes: null }),
    volume('image', 5, { owner: { kind: 'image', name: 'debian' }, snapshotBytes: 2 }),
    volume('manual', 7),
    volume('missing', null, { state: 'missing' }),
  ],
  repositories: [{ id: 'repository', project: 'default', node: null, sizeBytes: 40 }],
};

describe('splitSpace', () => {
  it('assigns every byte of the capacity to one part', () =>
    expect(splitSpace(content, { totalBytes: 200, freeBytes: 100 })).toEqual({
      ...{ totalBytes: 200, freeBytes: 100 },
      ...{ diskBytes: 24, snapshotBytes: 10, imageBytes: 5, backupBytes: 40, otherBytes: 21 },
    }));

  it('reports no negative space if the storage compresses data', () =>
    expect(splitSpace(content, { totalBytes: 200, freeBytes: 190 }).otherBytes).toBe(0));
});

describe('listPoolItems', () => {
  it('lists missing volumes, and then volumes and repositories by size', () =>
    expect(listPoolItems(content).map(({ sizeBytes }) => sizeBytes)).toEqual([null, 40, 30, 7, 5, 4]));
});
