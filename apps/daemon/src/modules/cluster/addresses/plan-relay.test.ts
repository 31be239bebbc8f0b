import { expect, it } from 'vitest';
import { needsRelay, planRelay } from './plan-relay';

const member = (id: string, host: string) => ({ id, peerUrls: [`https://${host}:2380`] });
const told = (hosts: Readonly<Record<string, string>>) => ({
  find: (id: string) =>
    hosts[id] === undefined
      ? undefined
      : { id, name: id, peerUrl: `https://${hosts[id]}:2380`, replicaUrl: '', publicUrl: null },
});
const to = (host: string) => ({ host, port: 2380 });

it('leads etcd from where a member was to where it is, and leaves the others to etcd', () => {
  const plan = planRelay([member('b', '10.0.0.2'), member('c', '10.0.0.3')], told({ b: '10.0.1.2' }));
  expect(Object.fromEntries(plan.routes)).toEqual({
    '10.0.0.2:2380': to('10.0.1.2'),
    '10.0.0.3:2380': to('10.0.0.3'),
    '10.0.1.2:2380': to('10.0.1.2'),
  });
  expect(plan.direct).toEqual(['10.0.1.2', '10.0.0.3']);
  expect([needsRelay(plan, null), needsRelay(plan, plan), needsRelay(plan, { direct: ['10.0.0.2'] })]).toEqual([
    true,
    false,
    true,
  ]);
});

it('tells two apart that have swapped their addresses', () => {
  const { routes, direct } = planRelay(
    [member('b', '10.0.0.2'), member('c', '10.0.0.3')],
    told({ b: '10.0.0.3', c: '10.0.0.2' }),
  );
  expect([routes.get('10.0.0.2:2380'), routes.get('10.0.0.3:2380'), direct]).toEqual([
    to('10.0.0.3'),
    to('10.0.0.2'),
    [],
  ]);
});

it('is not needed while everybody is where the list says', () => {
  expect(needsRelay(planRelay([member('b', '[fd77::2]')], told({ b: '[fd77::2]' })), null)).toBe(false);
});
