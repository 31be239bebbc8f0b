import { type BackendVm, LoadBalancerSpecSchema, resolveBalancer } from '@quorate/core/networks/load-balancer';
import { DEFAULT_NETWORK } from '@quorate/core/networks/network';
import { describe, expect, it } from 'vitest';
import { describeLoadBalancer } from './describe';

const spec = LoadBalancerSpecSchema.parse({ port: 80, selector: 'app=web' });
const balancer = {
  name: 'shop',
  metadata: { project: 'default' },
  value: { id: 'id', spec, address: '10.92.0.9', owner: 'n1' },
} as Parameters<typeof describeLoadBalancer>[0];
const toVm = (name: string, address: string, isolated: boolean): BackendVm => ({
  name,
  metadata: { project: 'default', labels: { app: 'web' } },
  value: { node: 'n1', spec: { isolated, nics: [{ network: DEFAULT_NETWORK, mac: '', address, forwards: [] }] } },
});
const original = toVm('web', '10.92.0.3', false);
const copy = toVm('copy', '10.92.0.4', true);
const report = { backends: [{ address: '10.92.0.3', port: 80, health: 'up' as const, detail: '' }], nodeErrors: [] };

it('reports a load balancer whose address an adopted VM has as unavailable', () => {
  const vms = [original, toVm('adopted', '10.92.0.9', false)];
  expect(describeLoadBalancer(balancer, report, { vms, nodes: [], virtualIps: [] })).toMatchObject({
    state: 'unavailable',
    message: expect.stringContaining('VM adopted has the address 10.92.0.9'),
  });
});

describe('an isolated VM that a load balancer selects', () => {
  it('is not sent to the nodes as a backend', () => {
    const { backends } = resolveBalancer(balancer, { vms: [copy, original], getNodeIndex: () => 1, virtualIps: [] });
    expect(backends.map(({ vm }) => vm)).toEqual(['web']);
  });

  it('is listed in the status, but does not count toward the state', () => {
    const getStatus = (vms: BackendVm[]) => describeLoadBalancer(balancer, report, { vms, nodes: [], virtualIps: [] });
    expect(getStatus([copy, original])).toMatchObject({
      state: 'healthy',
      backends: [
        { vm: 'web', health: 'up' },
        { vm: 'copy', health: 'isolated' },
      ],
    });
    expect(getStatus([copy])).toMatchObject({ state: 'unavailable', message: expect.stringContaining('isolated') });
  });
});
