import { describe, expect, it } from 'vitest';
import { compareValues } from '../manifests/compare';
import { VmRequestSpecSchema } from './vm-spec';
import { vmKind } from './vms';

describe('the spec of a VM', () => {
  it('accepts every field of a response', () => {
    expect(Object.keys(vmKind.spec.shape)).toEqual(expect.arrayContaining(Object.keys(vmKind.responseSpec.shape)));
  });

  it.each([{ slot: 2 }, { detached: true }])('accepts the disk %j in a manifest, but not for a new VM', (disk) => {
    const document = { apiVersion: 'quorate/v1', kind: 'VM', metadata: { name: 'web' }, spec: { disks: [{}, disk] } };
    expect(vmKind.documentSchema.safeParse(document).error).toBeUndefined();
    expect(vmKind.createSchema.safeParse(document).error?.issues).toMatchObject([{ path: ['spec', 'disks', 1] }]);
  });

  it.each([
    ['2048MiB', '2GiB'],
    ['1.5G', '1536MiB'],
    ['512Mi', '512MiB'],
  ])('converts the size %s to %s', (memory, expected) => {
    expect(VmRequestSpecSchema.parse({ memory })).toEqual({ memory: expected });
  });

  it.each([
    [{ memory: 512 }, 'binary unit'],
    [{ memory: '2GB' }, 'binary unit'],
    [{ memory: '1MiB' }, 'at least 16 MiB'],
    [{ memory: '5TiB' }, 'at most 4TiB'],
    [{ image: 'a', disks: [{ image: 'b' }] }, 'must not be combined'],
    [{ disks: [{}, { slot: 2 }, {}] }, 'already used'],
  ])('rejects %j', (spec, message) => {
    expect(VmRequestSpecSchema.safeParse(spec).error?.issues).toMatchObject([
      { message: expect.stringContaining(message) },
    ]);
  });
});

describe('compareValues', () => {
  it('lists changed, added and removed fields, and distinguishes null from an empty list', () => {
    const from = { absent: undefined, inbound: null, nics: [{ vlan: 1 }, { vlan: 2 }], labels: {} };
    const to = { inbound: [], nics: [{ vlan: 3 }], labels: { constructor: 'a' } };

    expect(compareValues(from, to, [])).toEqual([
      { path: ['inbound'], from: null, to: [] },
      { path: ['nics', 0, 'vlan'], from: 1, to: 3 },
      { path: ['nics', 1], from: { vlan: 2 } },
      { path: ['labels', 'constructor'], to: 'a' },
    ]);
  });
});
