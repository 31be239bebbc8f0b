import { LoadBalancerSpecSchema } from '@quorate/core/networks/load-balancer';
import { parseSecurityRule } from '@quorate/core/networks/security-rules';
import { expect, it } from 'vitest';
import {
  listBalancerOpenings,
  listGroupOpenings,
  listKeptOpenings,
  listNetworkOpenings,
  listVmOpenings,
} from './restored-access';

const group = (rules: readonly string[] | null, selector = 'app=db') => ({
  selector,
  inbound: rules?.map((rule) => parseSecurityRule(rule, 'inbound')) ?? null,
  outbound: null,
});
const HTTP = 'tcp:80 from any';
const HTTPS = 'tcp:443 from any';

it.each([
  ['keeps a restored rule', group([HTTP]), group([HTTP, HTTPS]), [`the rule "${HTTP}"`]],
  ['replaces a restored rule', group([HTTP]), group([HTTPS]), []],
  ['keeps a restored selector', group([], 'app=x'), group([HTTPS], 'app=x'), ['a selector other than "app=db"']],
  ['keeps a direction unrestricted', group(null), group(null, 'app=x'), ['unrestricted inbound traffic']],
  ['creates a held group for other VMs', null, group([], 'app=x'), ['a selector other than "app=db"']],
  ['creates a held group again', null, group([HTTPS]), []],
])('checks an edit of a group that %s', (_, before, after, expected) => {
  expect(listKeptOpenings(listGroupOpenings, { inForce: group([]), before, after })).toEqual(expected);
});

it('requires an edit of a network to add a lost deny rule again', () => {
  const deny = (...rules: string[]) => ({ allow: [], deny: rules });
  const edit = (...rules: string[]) =>
    listKeptOpenings(listNetworkOpenings, { inForce: deny('10.0.0.5'), before: deny(), after: deny(...rules) });
  expect(edit('10.0.0.6')).toEqual(['the removal of the rule "deny 10.0.0.5"']);
  expect(edit('10.0.0.5', '10.0.0.6')).toEqual([]);
});

it('finds a restored source of a load balancer among other sources, and one that only the backup has', () => {
  const balancer = (...allowedSources: string[]) =>
    LoadBalancerSpecSchema.parse({ port: 80, selector: 'app=web', published: { port: 8080, allowedSources } });
  const edit = { before: balancer('10.0.0.0/8'), after: balancer('10.0.0.0/8', '192.0.2.0/24') };
  expect(listKeptOpenings(listBalancerOpenings, { ...edit, inForce: balancer('10.1.0.0/16') })).toEqual([
    'the allowed source 10.0.0.0/8',
  ]);
  expect(listKeptOpenings(listBalancerOpenings, { ...edit, inForce: balancer() })).toEqual([]);
  expect(listKeptOpenings(listBalancerOpenings, { ...edit, inForce: null })).toEqual(['the whole load balancer']);
});

it('finds the restored labels and the lost isolation of a VM', () => {
  const inForce = { labels: { app: 'db', closed: 'yes' }, isolated: true };
  const before = { labels: { app: 'web' }, isolated: false };
  const after = { labels: { app: 'web', owner: 'ada' }, isolated: false };
  expect(listKeptOpenings(listVmOpenings, { inForce, before, after })).toEqual([
    'the label app=web',
    'the removal of the label closed',
    'the end of the isolation',
  ]);
});
