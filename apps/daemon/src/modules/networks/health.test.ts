import { networkKind } from '@quorate/core/api/networks';
import { evaluatePublished } from '@quorate/core/health/evaluate';
import { DEFAULT_NETWORK } from '@quorate/core/networks/network';
import { type NetworkReport, NetworkReportSchema } from '@quorate/core/networks/network-report';
import { PROXY_BLOCK_COUNT } from '@quorate/core/networks/overlay-addresses';
import { expect, it } from 'vitest';
import { planVnis } from './assignments';
import { createLastingProblemFilter, findNetworkProblems, renderNetworkMetrics } from './health';
import { listHostRoutes, planNetwork } from './plan-network';
import type { ReportingNode } from './topology';

const node = (name: string, overrides: Partial<NetworkReport> = {}): ReportingNode => {
  const identity = {
    publicKey: Buffer.alloc(32, name).toString('base64'),
    endpoint: { host: '192.0.2.2', port: 61_820 },
  };
  const report = NetworkReportSchema.parse({ mode: 'kernel', identity, ...overrides });
  return { name, isAlive: true, overlay: { index: 1, identity, generation: 1 }, report };
};
const EMPTY = { networks: [], vms: [], vnis: new Map() };
const listChecks = (...nodes: ReportingNode[]) =>
  evaluatePublished(findNetworkProblems(nodes, { ...EMPTY, networks: [DEFAULT_NETWORK] }));
const UNREACHABLE: Partial<NetworkReport> = { probes: [{ node: 'b', result: 'unreachable' }] };

it.each<[string, Partial<NetworkReport>, string]>([
  ['NETWORK_PEER_UNREACHABLE', UNREACHABLE, 'from a to b (UDP 192.0.2.2:61820)'],
  ['NETWORK_PEER_UNREACHABLE', { probes: [{ node: 'b', result: 'small-mtu' }] }, 'large packets from a to b'],
  ['NETWORK_OUTBOUND_BLOCKED', { outboundBlocker: 'Docker' }, 'a: Docker'],
  ['NETWORK_SERVICE_FAILED', { mode: 'user', serviceError: 'no response' }, 'a: no response'],
  ['NETWORK_SERVICE_FAILED', { identity: node('b').overlay?.identity ?? null }, 'the same key'],
  ['NETWORK_FALLBACK', { mode: 'user', missing: ['nft'], vmsNeedingRestart: ['web'] }, 'missing: nft'],
  ['NETWORK_RANGE_CONFLICT', { hostRoutes: ['10.0.0.0/8', '10.92.7.0/24'] }, '10.92.7.0/24 on a'],
  ['VM_NETWORK_RESTART_NEEDED', { vmsNeedingRestart: ['web'] }, 'web on a'],
])('raises only %s for %j', (code, report, evidence) => {
  expect(listChecks(node('a', report), node('b'))).toMatchObject([
    { code, evidence: expect.stringContaining(evidence) },
  ]);
});

it('names the network and the project that a node fails to apply, and a failure to send the peers', () => {
  const failedNetworks = [{ network: 'back.shop', project: 'shop', reason: 'nft failed' }];
  expect(listChecks({ ...node('a'), failedNetworks })).toMatchObject([
    { code: 'NETWORK_SERVICE_FAILED', evidence: expect.stringContaining('network back.shop of project shop') },
  ]);
  expect(listChecks({ ...node('a'), sendError: 'timeout' })).toMatchObject([
    { code: 'NETWORK_SERVICE_FAILED', evidence: expect.stringContaining('to the host: timeout') },
  ]);
});

it('names a VM whose networks share their proxy addresses', () => {
  const networks = Array.from({ length: PROXY_BLOCK_COUNT }, (_, index) => ({
    ...DEFAULT_NETWORK,
    name: `net${index + 1}`,
  }));
  const vnis = planVnis(new Map(), networks, 1);
  const check = (...names: string[]) => {
    const nics = names.map((name) => ({ network: { ...DEFAULT_NETWORK, name }, mac: '', address: null, forwards: [] }));
    const vms = [{ node: 'a', spec: { name: 'web', nics } }];
    return evaluatePublished(findNetworkProblems([], { ...EMPTY, vms, vnis }));
  };
  expect(check('default', 'net1', 'net16')).toMatchObject([
    { code: 'NETWORK_RANGE_CONFLICT', evidence: expect.stringContaining('web in default and net16') },
  ]);
  expect(check('default', 'default', 'net1', 'net15', 'unassigned')).toEqual([]);
});

it('raises nothing for an accepted fallback, or for the probe of a node that is down', () => {
  const lab = node('a', { ...UNREACHABLE, mode: 'wireguard-go', isFallbackAllowed: true });
  expect(listChecks(lab, { ...node('b'), isAlive: false, report: undefined })).toEqual([]);
});

it('reports a problem only after it has lasted without interruption', () => {
  const keepLasting = createLastingProblemFilter();
  const count = (failures: string[], seconds: number) =>
    keepLasting(findNetworkProblems([node('a', { failures })], EMPTY), seconds * 1_000).NETWORK_SERVICE_FAILED?.length;
  expect([count(['x'], 0), count(['y'], 30), count([], 40), count(['x'], 50)]).toEqual([0, 1, 0, 0]);
});

it('exports the number of failed probes', async () => {
  expect(await renderNetworkMetrics([node('a', UNREACHABLE)])).toContain(
    'quorate_network_peers{node="a",result="unreachable"} 1',
  );
});

it("neither chooses nor accepts a subnet that hides a host's route", () => {
  const routes = listHostRoutes([node('a', { hostRoutes: ['0.0.0.0/1', '10.93.0.0/23'] })]);
  const plan = (cidr?: string) =>
    planNetwork({ ...networkKind.spec.parse({ cidr }), project: 'default', name: 'lab' }, [], routes);
  expect(plan().cidr).toBe('10.93.2.0/24');
  expect(() => plan('10.93.1.0/24')).toThrow('would hide the route to 10.93.0.0/23 of host a');
});

it('avoids the routes of one untrusted node while it can, but rejects no subnet for them', () => {
  const plan = (route: string, cidr?: string) => {
    const routes = listHostRoutes([{ ...node('a'), isReplica: true }, node('b', { hostRoutes: [route, route] })]);
    return planNetwork({ ...networkKind.spec.parse({ cidr }), project: 'default', name: 'lab' }, [], routes).cidr;
  };
  expect(plan('10.93.0.0/23')).toBe('10.93.2.0/24');
  expect(plan('10.0.0.0/9')).toBe('10.93.0.0/24');
  expect(plan('10.0.0.0/9', '10.1.0.0/24')).toBe('10.1.0.0/24');
});
