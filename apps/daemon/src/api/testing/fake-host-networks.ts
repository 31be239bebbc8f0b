/** A fake service for the networks of three hosts. It plans like the real one, and changes nothing. */
import { exampleHostReport } from '@quorate/core/api/example-host-report';
import type { HostNetworkConfig } from '@quorate/core/hosts/network/config';
import { planLanBridge } from '@quorate/core/hosts/network/edit';
import { planNetworkChange } from '@quorate/core/hosts/network/plan';
import type { ApiServices } from '../../platform/rpc/services';
import type { AddTask } from './fake-operations';

const NAMES = ['quorate-0', 'quorate-1', 'quorate-2'];
const TRIAL = { needsConfirmation: true, expiresAt: '2026-01-02T03:05:35.000Z' };

const toPeer = (name: string) => {
  const { links } = exampleHostReport(name).network;
  return { name, links, address: links[0]?.addresses[0]?.split('/')[0] ?? null, replicaPort: 8443 };
};

const plan = (name: string, config: HostNetworkConfig) =>
  planNetworkChange(config, {
    self: toPeer(name),
    report: exampleHostReport(name).network,
    peers: NAMES.filter((other) => other !== name).map(toPeer),
    virtualIps: [],
  });

export const fakeHostNetworks = (addTask: AddTask): ApiServices['hostNetworks'] => ({
  plan: async ({ name, config }) => plan(name, config),
  change: async ({ name }) => addTask({ kind: 'host.network', title: `Network change of ${name}` }),
  confirm: async ({ id }) => ({ ...TRIAL, id, phase: 'confirmed' }),
  revert: async ({ id }) => ({ ...TRIAL, id, phase: 'reverted', revertCause: 'requested' }),
  planLan: async ({ bridge }) => ({
    plans: NAMES.map((name) =>
      plan(name, planLanBridge(exampleHostReport(name).network, bridge, 'eno1') ?? { interfaces: [] }),
    ),
    connected: [],
    blocked: [],
    createsNetwork: true,
  }),
  connectLan: async () => addTask({ kind: 'host.network', title: 'Connection of VMs to the LAN' }),
});
