import { expect, it } from 'vitest';
import type { Member } from '../cluster/member';
import type { ProbingNode } from '../nodes/network-faults';
import { extendSilence, FENCING_KIND, type FencingView, findFencingBlocker, type Silence } from './fencing';

const MINUTE = 60_000;
const NOW_MS = 1_000 * MINUTE;
const NAMES = ['n0', 'n1', 'n2'];

const toMembers = (changes: Record<string, Partial<Member>> = {}): FencingView['members'] =>
  NAMES.map((name) => {
    const phase = name === 'n2' ? 'unreachable' : 'ready';
    return { name, role: 'voter', phase, maintenance: null, ...changes[name] };
  });
const toNodes = (changes: Record<string, Partial<ProbingNode>> = {}): ProbingNode[] =>
  NAMES.map((name) => ({ name, isAlive: name !== 'n2', isReplica: true, ...changes[name] }));
const toOperation = (name: string, minutesAgo: number | null, fields: Partial<FencingView['operations'][0]> = {}) => ({
  kind: FENCING_KIND,
  group: 'replacement' as const,
  subject: { type: 'host', name },
  endedAtMs: minutesAgo === null ? null : NOW_MS - minutesAgo * MINUTE,
  ...fields,
});

const HUNG: FencingView = {
  ...{ name: 'n2', nowMs: NOW_MS, isAutomatic: true, isDrained: false, isShuttingDown: false, isOnHold: false },
  ...{ hasClaims: false, members: toMembers(), nodes: toNodes(), operations: [] },
  ceph: { hosts: NAMES, runningHosts: ['n0', 'n1'] },
};
const PINGS = { probedHosts: { management: ['n2'], storage: [] } };
const NO_REPLIES: Partial<ProbingNode> = {
  ...PINGS,
  linkFaults: [{ host: 'n2', network: 'management', fault: 'down' }],
};
const MAINTENANCE = { until: '', reason: '', by: 'ada' };

it.for<[string, Partial<FencingView>]>([
  ['is silent toward the control plane and Ceph', {}],
  ['has Ceph daemons, and only replies to pings', { nodes: toNodes({ n0: PINGS }) }],
  ['has no Ceph daemons, and replies to no ping', { ceph: null, nodes: toNodes({ n0: NO_REPLIES }) }],
  ['only an untrusted node hears', { ceph: null, nodes: toNodes({ n0: { ...PINGS, isReplica: false } }) }],
  ['was last cycled more than an hour ago', { operations: [toOperation('n2', 61), toOperation('n1', 10)] }],
  ['hangs while a VM is protected', { operations: [toOperation('n1', null, { kind: 'vm.protect', subject: null })] }],
])('power-cycles a host that %s', ([, changes]) => {
  expect(findFencingBlocker({ ...HUNG, ...changes })).toBeNull();
});

it.for<[string, Partial<FencingView>, string]>([
  ['is not enabled', { isAutomatic: false }, 'disabled'],
  ['sends heartbeats', { nodes: toNodes({ n2: { isAlive: true } }) }, 'responds'],
  ['has a slow replica', { members: toMembers({ n2: { phase: 'slow' } }) }, 'responds'],
  ['runs a Ceph daemon', { ceph: { hosts: NAMES, runningHosts: NAMES } }, 'responds'],
  [
    'has no Ceph daemons, and replies to pings',
    { ceph: null, nodes: toNodes({ n0: NO_REPLIES, n1: PINGS }) },
    'responds',
  ],
  ['has claims in Ceph', { hasClaims: true }, 'storage'],
  ['is silent together with Ceph', { ceph: { hosts: NAMES, runningHosts: null } }, 'storage'],
  ['may be needed for the quorum', { members: toMembers({ n1: { phase: 'slow' } }) }, 'quorum'],
  ['is one of two voters', { members: toMembers({ n1: { role: 'standby' } }) }, 'quorum'],
  ['is silent during a hold', { isOnHold: true }, 'hold'],
  ['is drained', { isDrained: true }, 'maintenance'],
  ['has a replica in maintenance', { members: toMembers({ n2: { maintenance: MAINTENANCE } }) }, 'maintenance'],
  ['has announced its shutdown', { isShuttingDown: true }, 'shutting down'],
  ['is silent during an update', { operations: [toOperation('n1', null, { kind: 'u', group: 'hosts' })] }, 'operation'],
  ['is silent in a shutdown', { operations: [toOperation('', null, { kind: 's', group: 'shutdown' })] }, 'operation'],
  ['is being replaced', { operations: [toOperation('n2', null, { kind: 'host.replace' })] }, 'operation'],
  ['was just powered on', { operations: [toOperation('n2', 1, { kind: 'host.power' })] }, 'operation'],
  ['is silent while another host is cycled', { operations: [toOperation('n1', null)] }, 'operation'],
  ['was cycled within the hour', { operations: [toOperation('n2', 59)] }, 'limit'],
  ['would be the fourth in an hour', { operations: ['a', 'b', 'c'].map((name) => toOperation(name, 30)) }, 'limit'],
])('does not power-cycle a host that %s', ([, changes, reason]) => {
  expect(findFencingBlocker({ ...HUNG, ...changes })).toContain(reason);
});

const isDueAfter = (minutes: readonly number[], getContact = (_minute: number) => 'first') =>
  minutes.reduce<Silence | undefined>(
    (silence, minute) => extendSilence(silence, { atMs: minute * MINUTE, contact: getContact(minute) }),
    undefined,
  )?.isDue;

it('waits for five minutes of unbroken silence', () => {
  expect(isDueAfter([1, 2, 4, 5.9])).toBe(false);
  expect(isDueAfter([1, 2, 4, 6])).toBe(true);
  expect(isDueAfter([1, 2, 5, 6])).toBe(false);
  expect(isDueAfter([1, 2, 4, 6], (minute) => (minute < 2 ? 'first' : 'second'))).toBe(false);
});
