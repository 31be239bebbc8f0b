import { exampleNetworkReport } from '@quorate/core/hosts/network/example-report';
import type { HostLink } from '@quorate/core/hosts/network/report';
import { describe, expect, it } from 'vitest';
import { summarizeData } from './state';
import { listAddresses, renderFilter } from './systemd';

const link = (fields: Partial<HostLink>): HostLink => ({
  ...(exampleNetworkReport('10.0.0.10/24').links[0] as HostLink),
  type: 'ethernet',
  state: 'up',
  master: null,
  addresses: [],
  ...fields,
});

describe('the addresses for Ceph', () => {
  it('have the speed of the slowest connected NIC below a bridge, a VLAN and a bond', () => {
    const links = [
      link({ name: 'eno1', master: 'bond0', speedMbps: 10_000 }),
      link({ name: 'eno2', master: 'bond0', speedMbps: 1_000 }),
      link({ name: 'eno3', master: 'bond0', speedMbps: 10, state: 'no-carrier' }),
      link({ name: 'bond0', type: 'bond', speedMbps: 11_000 }),
      link({ name: 'vlan5', type: 'vlan', master: 'br0', vlan: { parent: 'bond0', vlanId: 5 } }),
      link({ name: 'br0', type: 'bridge', speedMbps: 10_000, addresses: ['10.1.0.5/24', 'fd00::5/64'] }),
      link({ name: 'ens3', speedMbps: null, addresses: ['10.2.0.5/16'] }),
    ];
    expect(listAddresses(links)).toEqual([
      { address: '10.1.0.5', prefixLength: 24, speedMbps: 1_000 },
      { address: '10.2.0.5', prefixLength: 16, speedMbps: null },
    ]);
  });
});

it('filters the ports of Ceph at the former addresses of the host too', () => {
  const rules = renderFilter({ address: '10.0.0.2', formerAddresses: ['10.0.0.1'], peers: ['10.0.0.3'] });
  expect(rules).toContain(
    'ip daddr { 10.0.0.2, 10.0.0.1 } tcp dport { 3300, 6800-7568 } ip saddr != { 10.0.0.2, 10.0.0.3 }',
  );
});

describe('the states of placement groups', () => {
  it.each([
    ['active+clean+scrubbing', ['clean']],
    ['active+clean+remapped', []],
    ['stale+active+clean', ['unknown']],
    ['active+remapped+backfill_wait', ['recovering']],
    ['active+undersized+degraded', ['degraded']],
    ['undersized+degraded+peered', ['degraded', 'inactive']],
    ['activating', ['inactive']],
  ])('%s counts as %j', (state, expected) => {
    const figures = { num_objects: 0, degraded_objects: 0, misplaced_objects: 0, recovering_objects_per_sec: 0 };
    const data = summarizeData({ ...figures, num_pgs: 1, pgs_by_state: [{ state_name: state, count: 1 }] }, 3);
    const counted = Object.entries(data ?? {}).flatMap(([name, count]) => (count > 0 ? [name] : []));
    expect(counted).toEqual(['placementGroups', ...expected]);
  });
});
