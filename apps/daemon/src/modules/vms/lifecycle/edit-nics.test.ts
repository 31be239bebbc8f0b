import { DEFAULT_NETWORK } from '@quorate/core/networks/network';
import type { VmNic } from '@quorate/core/vms/vm';
import { expect, it } from 'vitest';
import type { VmRecord } from '../../resources/definitions/vm';
import { getDefaultRouteWarnings } from './edit-nics';

const OVERLAY: VmNic = { network: DEFAULT_NETWORK, mac: '52:54:00:00:00:01', address: '10.92.0.3', forwards: [] };
const LAN: VmNic = {
  network: { ...DEFAULT_NETWORK, name: 'lan', type: 'bridge', bridge: 'br0' },
  mac: '52:54:00:00:00:02',
  address: null,
  forwards: [],
};
const warn = (before: VmNic[], after: VmNic[], desired = 'running') =>
  getDefaultRouteWarnings({ spec: { name: 'web', nics: before }, desired } as VmRecord, after)[0]?.message;

it('warns if a NIC cannot reply to other subnets', () => {
  const primary = { ...OVERLAY, defaultRoute: true };
  expect(warn([OVERLAY], [primary, LAN])).toContain('"quorate vm nic set web 1 --default-route on"');
  expect(warn([OVERLAY], [primary, { ...LAN, defaultRoute: false }])).toBeUndefined();
  const forwards = [{ protocol: 'tcp', hostPort: 2_222, guestPort: 22, clientAddress: 'preserve' } as const];
  const edited = [
    { ...OVERLAY, forwards },
    { ...LAN, defaultRoute: true },
  ];
  expect(warn([OVERLAY, LAN], edited)).toContain('"quorate vm nic set web 0 --default-route on"');
});

it('warns if the default route of a running guest moves', () => {
  expect(warn([OVERLAY, LAN], [OVERLAY])).toContain('"quorate vm reboot web"');
  expect(warn([OVERLAY, LAN], [OVERLAY], 'stopped')).toBeUndefined();
});
