import { vmKind } from '@quorate/core/api/vms';
import { mergeCatalogs } from '@quorate/core/catalog/catalogs';
import { describe, expect, it } from 'vitest';
import { listImageChoices } from './image-choices';
import {
  createInitialDraft,
  getImageDefaults,
  getOvercommitWarnings,
  parseForwards,
  toCreateVmInput,
} from './vm-draft';

const tiny = { name: 'tiny', format: 'raw' } as const;
const linux = { name: 'tiny-linux', format: 'qcow2' } as const;
const debian = { name: 'debian', format: 'qcow2' } as const;
const iso = { name: 'installer', format: 'iso' } as const;

describe('the Create VM form', () => {
  it('has valid defaults: an unused name, the tiny-linux image and a cloud-init user', () => {
    const input = vmKind.createSchema.parse(
      toCreateVmInput(createInitialDraft([debian, tiny, linux], ['vm-1']), linux),
    );
    expect(input.metadata).toEqual({ name: 'vm-2' });
    expect(input.spec.powerState).not.toBe('stopped');
    expect(input.spec).toMatchObject({
      image: 'tiny-linux',
      cloudInit: { user: 'quorate', password: expect.stringMatching(/^[a-z]{15}X7$/) },
    });
  });

  it('falls back to the built-in tiny image, which does not use cloud-init', () => {
    const draft = createInitialDraft([iso, tiny], []);
    expect(draft.image).toBe('tiny');
    expect(toCreateVmInput(draft, tiny).spec).not.toHaveProperty('cloudInit');
  });

  it('prefers a catalog image to the tiny image, and takes its sizes and its user', () => {
    const choices = listImageChoices([], mergeCatalogs([], []));
    const draft = { ...createInitialDraft([tiny, ...choices], []), sshKeys: 'key\n' };
    expect(toCreateVmInput(draft, choices[0]).spec).toMatchObject({
      image: 'debian/13',
      memory: '1GiB',
      diskSize: '10GiB',
      cloudInit: { user: 'debian', sshKeys: ['key'] },
    });
  });

  it('attaches an ISO as the CD-ROM and creates an empty disk', () => {
    const { spec } = toCreateVmInput({ ...createInitialDraft([tiny], []), ...getImageDefaults(iso) }, iso);
    expect(spec).toMatchObject({ iso: 'installer', diskSize: '16GiB' });
    expect(spec).not.toHaveProperty('image');
  });

  it('parses port forwarding rules and rejects invalid ones', () => {
    expect(parseForwards(' 2222:22, 5353:53/udp ')).toEqual([
      { protocol: 'tcp', hostPort: 2222, guestPort: 22 },
      { protocol: 'udp', hostPort: 5353, guestPort: 53 },
    ]);
    for (const text of ['22', '0:22', '70000:22', '1:2/sctp']) expect(parseForwards(text)).toBeNull();
  });
});

describe('getOvercommitWarnings', () => {
  const capacity = {
    nodes: [{ status: { cpus: 2 } }, { status: { cpus: 4 } }],
    pools: [{ status: { nodes: [{ freeBytes: 2 ** 30 }, { freeBytes: null }] } }],
  };

  it('warns when the vCPU count or the disk size exceeds the available capacity', () => {
    expect(getOvercommitWarnings({ cpus: '5', diskGib: '2' }, capacity)).toEqual([
      expect.stringContaining('4 CPUs'),
      expect.stringContaining('GiB free'),
    ]);
  });

  it('does not warn when the VM fits or the capacity is unknown', () => {
    expect(getOvercommitWarnings({ cpus: '4', diskGib: '' }, capacity)).toEqual([]);
    expect(getOvercommitWarnings({ cpus: '64', diskGib: '5000' }, { nodes: [], pools: [] })).toEqual([]);
  });
});
