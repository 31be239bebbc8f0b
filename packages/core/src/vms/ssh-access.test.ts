import { describe, expect, it } from 'vitest';
import type { Forward } from './forward';
import { getSshAccess, listCandidatePorts } from './ssh-access';
import type { VmNic } from './vm';

const nic = (type: 'bridge' | 'overlay', forwards: Forward[] = []): VmNic => ({
  network: { name: 'lan', project: 'default', type, bridge: null, cidr: null, gateway: null },
  mac: '52:54:00:00:00:01',
  address: '10.0.0.7',
  forwards,
});

describe('listCandidatePorts', () => {
  it('lists each allowed unprivileged port once, and the preferred range first', () => {
    expect([...listCandidatePorts('80,21999-22003,40000', 0.5)]).toEqual([
      22_002, 22_003, 22_000, 22_001, 21_999, 40_000,
    ]);
  });

  it('lists nothing if the node allows no forwards', () => {
    expect([...listCandidatePorts('', 0)]).toEqual([]);
  });
});

describe('getSshAccess', () => {
  const toSsh = { protocol: 'tcp', hostPort: 22_001, guestPort: 22 } as const;
  it.each([
    ['a forward to port 22', [nic('bridge'), nic('overlay', [toSsh])], 'ada', 'ssh -p 22001 ada@192.0.2.5'],
    ['a forward and an unknown user', [nic('overlay', [toSsh])], null, 'ssh -p 22001 192.0.2.5'],
    ['an address on a bridge', [nic('bridge')], 'ada', 'ssh ada@10.0.0.7'],
    ['a UDP forward', [nic('overlay', [{ ...toSsh, protocol: 'udp' }])], 'ada', undefined],
    ['a user name that a shell would interpret', [nic('overlay', [toSsh])], '$(id)', 'ssh -p 22001 192.0.2.5'],
  ])('describes a VM with %s', (_, nics, user, command) => {
    expect(getSshAccess({ nics, user }, '192.0.2.5')?.command).toBe(command);
  });
});
