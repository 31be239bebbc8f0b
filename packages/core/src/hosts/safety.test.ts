import { describe, expect, it } from 'vitest';
import type { OtherArray } from './disks';
import { evaluateHostSafety, findHostWarnings, type HostSafetyView } from './safety';

const voter = (name: string, index: number) =>
  ({ name, role: 'voter', phase: 'ready', peerUrls: [`https://10.0.0.${index + 1}:2380`] }) as const satisfies object;
const listVoters = (...names: string[]) =>
  names.map(voter).map((member) => ({ ...member, peerUrls: [...member.peerUrls] }));
const evaluate = (changes: Partial<HostSafetyView>) =>
  evaluateHostSafety({
    ...{ name: 'n1', isOnline: true, members: listVoters('n1', 'n2', 'n3'), healthChecks: [], quorum: { reasons: [] } },
    ...{ nodes: [{ name: 'n1', isAlive: true }], drain: [], vms: [] },
    ...changes,
  });
const web = { name: 'web', from: 'n1', to: null, isRunning: true, isBusy: false } as const;

describe('evaluateHostSafety', () => {
  it('blocks a voter whose shutdown would lose the quorum, if the cluster is large enough to keep it', () => {
    expect(evaluate({})).toEqual({ blockers: [], losesQuorum: false });
    expect(evaluate({ quorum: { reasons: ['n2 is unreachable.'] } }).blockers).toEqual(['n2 is unreachable.']);
  });

  it.each([[['n1']], [['n1', 'n2']]])('asks for consent instead if the voters are %j', (names) => {
    const safety = evaluate({ members: listVoters(...names), quorum: { reasons: ['Quorum would be lost.'] } });
    expect(safety).toEqual({ blockers: [], losesQuorum: true });
  });

  it('blocks the NFS server of another node while a VM in a shared pool keeps running', () => {
    const nodes = [{ name: 'n2', isAlive: true, nfsServers: ['10.0.0.1:2049'] }];
    const vms = [{ name: 'web', usesSharedPool: true, isRestoring: false }];
    expect(evaluate({ nodes, vms }).blockers).toEqual([expect.stringContaining('n1 is the NFS server of n2')]);
    expect(evaluate({ nodes, vms, name: 'n3' }).blockers).toEqual([]);
    expect(evaluate({ nodes, vms, drain: [{ ...web, method: 'stop', reason: null }] }).blockers).toEqual([]);
  });

  it('blocks every host during an instant restore', () => {
    const { blockers } = evaluate({ vms: [{ name: 'db', usesSharedPool: false, isRestoring: true }] });
    expect(blockers).toEqual(['An instant restore is still copying the disks of db.']);
  });

  it('blocks a host whose VM cannot leave, unless the host is offline already', () => {
    const drain = [{ ...web, method: 'stay', reason: 'the VM is unmanaged' } as const];
    expect(evaluate({ drain }).blockers).toEqual(['VM web cannot leave the host: the VM is unmanaged.']);
    const nodes = [{ name: 'n1', isAlive: false }];
    expect(evaluate({ drain, nodes }).blockers).toHaveLength(1);
    expect(evaluate({ drain, nodes, isOnline: false }).blockers).toEqual([]);
  });
});

it('warns about the system mirror and about each other array in use that has lost a disk', () => {
  const pool: OtherArray = { name: 'rpool', kind: 'zfs', state: 'degraded', members: [], isInUse: true };
  const warnings = findHostWarnings({
    ...{ problem: null, disks: [], mounts: [] },
    systemMirror: { state: 'rebuilding', members: [], isReplaceable: true },
    otherArrays: [pool, { ...pool, state: 'healthy' }, { ...pool, isInUse: false }],
  });
  expect(warnings).toEqual([
    expect.stringContaining('The system mirror is rebuilding.'),
    expect.stringContaining('RAID array rpool is degraded.'),
  ]);
});
