import { expect, it } from 'vitest';
import { needsRelay, planRelay } from './plan-relay';

const member = (id: string, host: string) => ({ id, peerUrls: [`https://${host}:2380`] });
const fakeAddressBook = (hosts: Readonly<Record<string, string>>) => ({
  find: (id: string) =>
    hosts[id] === undefined
      ? undefined
      : { id, name: id, peerUrl: `https://${hosts[id]}:2380`, replicaUrl: '', publicUrl: null },
});
const endpoint = (host: string) => ({ host, port: 2380 });

it("routes a member's old address to its new address, and lets etcd reach other hosts directly", () => {
  const plan = planRelay([member('b', '10.0.0.2'), member('c', '10.0.0.3')], fakeAddressBook({ b: '10.0.1.2' }));
  expect(Object.fromEntries(plan.routes)).toEqual({
    '10.0.0.2:2380': endpoint('10.0.1.2'),
    '10.0.0.3:2380': endpoint('10.0.0.3'),
    '10.0.1.2:2380': endpoint('10.0.1.2'),
  });
  expect(plan.direct).toEqual(['10.0.1.2', '10.0.0.3']);
  expect([needsRelay(plan, null), needsRelay(plan, plan), needsRelay(plan, { direct: ['10.0.0.2'] })]).toEqual([
    true,
    false,
    true,
  ]);
});

it('routes correctly when two members have swapped addresses', () => {
  const { routes, direct } = planRelay(
    [member('b', '10.0.0.2'), member('c', '10.0.0.3')],
    fakeAddressBook({ b: '10.0.0.3', c: '10.0.0.2' }),
  );
  expect([routes.get('10.0.0.2:2380'), routes.get('10.0.0.3:2380'), direct]).toEqual([
    endpoint('10.0.0.3'),
    endpoint('10.0.0.2'),
    [],
  ]);
});

it('needs no relay while the member list is up to date', () => {
  expect(needsRelay(planRelay([member('b', '[fd77::2]')], fakeAddressBook({ b: '[fd77::2]' })), null)).toBe(false);
});
