import { expect, it } from 'vitest';
import type { PlanContext, Target } from '../kind-handler';
import { resolveNics, validateNics } from './vm-nics';

it('lets only its project keep a floating address that has become a DNS server', () => {
  const spec = { nics: [{ network: 'lan', allowedAddresses: ['192.0.2.53'] }] };
  const lan = {
    project: 'default',
    spec: { type: 'bridge', bridge: 'br0', cidr: '192.0.2.0/24', dns: ['192.0.2.53'] },
  };
  const existing = { Network: new Map([['lan', lan]]), VM: new Map([['dns.shop', { project: 'shop', spec }]]) };
  const context = { existing: (kind: keyof typeof existing) => existing[kind], desired: () => new Map() };
  const resolve = (project: string) =>
    resolveNics({ project, spec } as Target<'VM'>, context as unknown as PlanContext);
  expect(resolve('shop')).toMatchObject(spec.nics);
  expect(() => resolve('default')).toThrow('not a valid VM address');
});

it('checks NICs against the settings that the same manifest gives their network', () => {
  const toNetworks = (settings: object) =>
    new Map([
      ['lan', { project: 'default', spec: { type: 'bridge', bridge: 'br0', cidr: '192.0.2.0/24', ...settings } }],
    ]);
  const context = {
    existing: () => toNetworks({}),
    desired: () => toNetworks({ gateway: '192.0.2.1', dns: ['192.0.2.53'] }),
  } as unknown as PlanContext;
  const target = { project: 'default', spec: { nics: [{ network: 'lan', address: '192.0.2.53' }] } } as Target<'VM'>;
  expect(() => resolveNics(target, context)).toThrow('not a valid VM address');
  expect(() => validateNics([{ network: 'lan', defaultRoute: true }], context)).not.toThrow();
});
