import { describe, expect, it } from 'vitest';
import { type ExplainVm, explainConnection } from './explain-connection';
import { DEFAULT_NETWORK } from './network';
import { compileFilter } from './network-rules';
import { parseSecurityRule } from './security-rules';

const NODE = '192.0.2.1';

it.each([
  { to: NODE, allowedSources: ['192.0.2.0/24'], allow: [], isAllowed: false },
  { to: NODE, allowedSources: [], allow: [], isAllowed: true },
  { to: NODE, allowedSources: ['192.0.2.0/24'], allow: [`${NODE}:30080`], isAllowed: true },
  { to: '192.0.2.9', allowedSources: ['192.0.2.0/24'], allow: [], isAllowed: true },
])('explains a connection from a guest to a published port: %j', ({ to, allowedSources, allow, isAllowed }) => {
  const network = DEFAULT_NETWORK.name;
  const nics = [{ network: DEFAULT_NETWORK, mac: '52:54:00:00:00:01', address: '10.92.0.10', forwards: [] }];
  const published = { port: 30_080, allowedSources };
  const cluster = {
    vms: [{ name: 'web', project: 'default', labels: {}, warning: null, nics }],
    groups: [],
    balancers: [{ name: 'shop', network, address: '10.92.0.100', port: 80, backends: [], published }],
    filter: compileFilter([{ service: 'cluster', hosts: [NODE], ports: [2_379] }], [{ network, allow, deny: [] }]),
  };
  expect(explainConnection({ from: 'web', to, protocol: 'tcp', port: 30_080 }, cluster).isAllowed).toBe(isAllowed);
});

it.each([
  { clientAddress: undefined, from: '203.0.113.9', isAllowed: true },
  { clientAddress: 'preserve', from: '203.0.113.9', isAllowed: false },
  { clientAddress: 'preserve', from: '127.0.0.1', isAllowed: true },
  { clientAddress: 'preserve', from: NODE, isAllowed: true },
] as const)('applies a rule for proxies only if a port forward replaces the address: %j', (example) => {
  const forwards = [{ protocol: 'tcp' as const, hostPort: 2_222, guestPort: 22, clientAddress: example.clientAddress }];
  const nics = [{ network: DEFAULT_NETWORK, mac: '52:54:00:00:00:01', address: '10.92.0.10', forwards }];
  const spec = { selector: '', inbound: [parseSecurityRule('tcp:22 from proxy', 'inbound')], outbound: null };
  const cluster = {
    vms: [{ name: 'web', project: 'default', labels: {}, warning: null, nics }],
    groups: [{ id: 'ssh', name: 'ssh', project: 'default', spec }],
    balancers: [],
    filter: compileFilter([{ service: 'cluster', hosts: [NODE], ports: [2_379] }], []),
  };
  const query = { from: example.from, to: 'web', protocol: 'tcp', port: 22 } as const;
  expect(explainConnection(query, cluster).isAllowed).toBe(example.isAllowed);
});

describe('with an isolated copy', () => {
  const toVm = (name: string, last: number) => {
    const nics = [
      { network: DEFAULT_NETWORK, mac: `52:54:00:00:00:${last}`, address: `10.92.0.${last}`, forwards: [] },
    ];
    return { name, project: 'default', labels: {}, warning: null, nics };
  };
  const explain = (from: string, to: string, copy: Partial<ExplainVm> = {}) => {
    const vms = [toVm('db', 10), { ...toVm('copy', 11), isolated: true, ...copy }];
    const balancer = { name: 'shop', network: 'default', address: '10.92.0.100', port: 53, published: null };
    const balancers = [{ ...balancer, backends: [{ vm: 'db', address: '10.92.0.10', port: 53 }] }];
    const cluster = { vms, groups: [], balancers, filter: compileFilter([], []) };
    return explainConnection({ from, to, protocol: 'tcp', port: 53 }, cluster);
  };

  it.each([
    ['copy', 'db'],
    ['copy', 'shop'],
    ['copy', '203.0.113.9'],
    ['copy', '10.92.0.2'],
    ['db', 'copy'],
    ['db', '10.92.0.11'],
  ])('denies a connection from %s to %s', (from, to) => {
    const message = expect.stringMatching(/VM copy is isolated.*end its isolation/);
    expect(explain(from, to)).toMatchObject({ isAllowed: false, steps: [{ message }], warnings: [] });
    expect(explain(from, to, { isolated: false }).isAllowed).toBe(true);
  });

  it('allows tunnels', () => expect(explain('@proxy', 'copy').isAllowed).toBe(true));

  it('warns if the host does not enforce the isolation', () =>
    expect(explain('copy', 'db', { isolationWarning: 'Too old.' }).warnings).toEqual(['VM copy: Too old.']));
});
