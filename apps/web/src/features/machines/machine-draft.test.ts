import { CreateVmInputSchema } from '@quorate/core/api/vms';
import { describe, expect, it } from 'vitest';
import { firstDraft, GIB, overcommitWords, parseForwards, sizesFor, toCreateInput } from './machine-draft';

const tiny = { name: 'tiny', format: 'raw' } as const;
const linux = { name: 'tiny-linux', format: 'qcow2' } as const;
const debian = { name: 'debian', format: 'qcow2' } as const;
const cd = { name: 'installer', format: 'iso' } as const;

describe('the form of a new machine', () => {
  it('can be sent as it comes: a free name, the small Linux, somebody to sign in as', () => {
    const input = CreateVmInputSchema.strict().parse(toCreateInput(firstDraft([debian, tiny, linux], ['vm-1']), linux));
    expect(input).toMatchObject({
      name: 'vm-2',
      image: 'tiny-linux',
      start: true,
      cloudInit: { user: 'admin', password: expect.stringMatching(/^[a-z]{15}$/) },
    });
  });

  it('falls back on the guest that is built in, which has no users', () => {
    const draft = firstDraft([cd, tiny], []);
    expect(draft.image).toBe('tiny');
    expect(toCreateInput(draft, tiny)).not.toHaveProperty('cloudInit');
  });

  it('puts a CD into the drive, beside an empty disk', () => {
    const input = toCreateInput({ ...firstDraft([tiny], []), ...sizesFor(cd) }, cd);
    expect(input).toMatchObject({ iso: 'installer', diskBytes: 16 * GIB });
    expect(input).not.toHaveProperty('image');
  });

  it('reads forwarded ports, and nothing that only looks like them', () => {
    expect(parseForwards(' 2222:22, 5353:53/udp ')).toEqual([
      { protocol: 'tcp', hostPort: 2222, guestPort: 22 },
      { protocol: 'udp', hostPort: 5353, guestPort: 53 },
    ]);
    for (const text of ['22', '0:22', '70000:22', '1:2/sctp']) expect(parseForwards(text)).toBeNull();
  });
});

describe('sizes beyond what there is', () => {
  const room = { nodes: [{ cpus: 2 }, { cpus: 4 }], pools: [{ nodes: [{ freeBytes: 2 ** 30 }, { freeBytes: null }] }] };

  it('are told, each with what comes of it', () => {
    expect(overcommitWords({ cpus: '5', diskGib: '2' }, room)).toEqual([
      expect.stringContaining('4 CPUs'),
      expect.stringContaining('GiB free'),
    ]);
  });

  it('are not told of what fits, or while nothing is known of the hosts', () => {
    expect(overcommitWords({ cpus: '4', diskGib: '' }, room)).toEqual([]);
    expect(overcommitWords({ cpus: '64', diskGib: '5000' }, { nodes: [], pools: [] })).toEqual([]);
  });
});
