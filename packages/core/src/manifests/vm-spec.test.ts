import { describe, expect, it } from 'vitest';
import { CreateVmInputSchema } from '../api/vms';
import { compareValues } from './compare';
import { VmManifestSpecSchema } from './vm-spec';

describe('the spec of a VM', () => {
  it('has every field of the request that creates a VM', () => {
    const missing = Object.keys(CreateVmInputSchema.shape).filter((field) => !(field in VmManifestSpecSchema.shape));
    // These fields are in `metadata`, or have another name.
    expect(missing.sort()).toEqual(['description', 'diskBytes', 'labels', 'memoryBytes', 'name', 'start']);
  });

  it.each([
    ['2048MiB', '2GiB'],
    ['1.5G', '1536MiB'],
    ['512Mi', '512MiB'],
  ])('converts the size %s to %s', (memory, expected) => {
    expect(VmManifestSpecSchema.parse({ memory })).toEqual({ memory: expected });
  });

  it.each([
    [{ memory: 512 }, 'binary unit'],
    [{ memory: '2GB' }, 'binary unit'],
    [{ memory: '1MiB' }, 'at least 16 MiB'],
    [{ memory: '5TiB' }, 'at most 4TiB'],
    [{ image: 'a', disks: [{ image: 'b' }] }, 'must not be combined'],
    [{ disks: [{}, { slot: 2 }, {}] }, 'already used'],
  ])('rejects %j', (spec, message) => {
    expect(VmManifestSpecSchema.safeParse(spec).error?.issues).toMatchObject([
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
