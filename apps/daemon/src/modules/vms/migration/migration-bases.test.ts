// Tests the check of the base images before a migration, with a stubbed source node.

import { planMigration } from '@quorate/core/placement/migration-plan';
import type { VmSpec, Volume } from '@quorate/core/vms/vm';
import { describe, expect, it } from 'vitest';
import type { TaskContext } from '../state/tasks';
import { planConversions, requireSameBases } from './migration-bases';

const toVolume = (name: string): Volume => ({
  pool: { name: 'local', type: 'dir', path: null },
  name,
  format: 'qcow2',
});
const TARGET_BASE = 'image-golden@2222.qcow2';
const OTHER_BASE = 'image-golden@1111.qcow2';

const check = (base: string | undefined, { isCopied } = { isCopied: true }) => {
  const volume = toVolume('web-disk3.qcow2');
  return requireSameBases((async () => ({ base })) as TaskContext['call'], {
    spec: { name: 'web', disks: [], unusedDisks: [{ slot: 3, volume, sizeBytes: 1, image: 'golden' }] },
    copies: isCopied ? [{ disk: null, from: volume, to: toVolume('copy.qcow2') }] : [],
    bases: new Map([[3, toVolume(TARGET_BASE)]]),
  });
};

describe('the base images of a migration', () => {
  it('rejects a disk whose image was replaced by another one with the same name', async () => {
    await expect(check(OTHER_BASE)).rejects.toMatchObject({ code: 'IMAGE_INVALID' });
  });

  it('accepts the same base, a node that reports no base, and a disk that is not copied', async () => {
    await expect(check(TARGET_BASE)).resolves.toBeUndefined();
    await expect(check(undefined)).resolves.toBeUndefined();
    await expect(check(OTHER_BASE, { isCopied: false })).resolves.toBeUndefined();
  });
});

describe('a migration out of an RBD pool', () => {
  const local = toVolume('web.qcow2');
  const place = { name: 'ceph', type: 'rbd', path: 'vms' } as const;
  const disks = [{ volume: { ...local, pool: place }, image: 'golden' }];
  const spec = { id: '1', name: 'web', disks, seed: null, snapshots: [] } as unknown as VmSpec;
  const plan = planMigration(spec, { attempt: '1', isSameNode: false, pool: local.pool, isShared: () => false });

  it('creates a disk without a base image', () => {
    expect(plan.spec.disks).toMatchObject([{ image: null }]);
  });

  it('requires a node that can access both pools', () => {
    const choose = (nodes: string[]) =>
      planConversions(plan, { from: 'a', to: 'b' }, [{ place, isShared: true, nodes }]);
    expect([...choose(['a', 'b']).values()]).toEqual(['b']);
    expect(() => choose(['a'])).toThrow('neither host a nor host b');
  });
});
