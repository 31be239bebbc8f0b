import { exampleHostReport } from '@quorate/core/api/example-host-report';
import type { OfferedRelease } from '@quorate/core/hosts/updates';
import { describe, expect, it } from 'vitest';
import { decideRestart, planHostUpgrade, type UpgradeCandidate, type UpgradeReplica } from './upgrade-plan';

const RELEASE: OfferedRelease = { version: '0.7.0', isInstalled: false, upgradesFrom: '0.6', etcdVersion: '3.6.17' };

const createHost = (name: string, offer: Partial<OfferedRelease> | null = {}, running = '0.6.0'): UpgradeCandidate => ({
  name,
  member: name.startsWith('r') ? { quorateVersion: running } : null,
  node: { quorateVersion: running },
  isOnline: true,
  updates: offer && { ...exampleHostReport(name).updates, release: { ...RELEASE, ...offer } },
});

/** A version is written as "RUNNING>INSTALLED", or once if both are the same. r0 leads. */
const createReplica = (
  name: string,
  { quorate = '0.6.0', etcd = '3.6.17', file = '/usr/lib/quorate-runtime/bin/etcd' } = {},
): UpgradeReplica => {
  const parse = (text: string) => {
    const [running = '', installed = running] = text.split('>');
    return { running, installed };
  };
  const programs = {
    quorate: { ...parse(quorate), isNew: quorate.includes('>') },
    etcd: { ...parse(etcd), file },
  };
  return { name, role: 'voter', phase: 'ready', lagEntries: 0, isLeader: name === 'r0', programs };
};
const INSTALLED = { quorate: '0.6.0>0.7.0' };

describe('planHostUpgrade', () => {
  const getBlockers = (hosts: UpgradeCandidate[], ...replicas: UpgradeReplica[]): string =>
    planHostUpgrade(hosts, { replicas, blockers: [] })
      .hosts.flatMap(({ blockers }) => blockers)
      .join('\n');

  it('requires that every replica has the release, or gets it from apt', () => {
    const hosts = [createHost('r1', null), createHost('r0')];
    expect(getBlockers(hosts, createReplica('r0'), createReplica('r1', INSTALLED))).toBe('');
    expect(getBlockers(hosts, createReplica('r0'), createReplica('r1'))).toMatch(/^r1 has Quorate 0.6.0 installed/);
  });

  it('does not report a replica as safe if it has not responded', () => {
    const view = { replicas: [createReplica('r0')], blockers: ['r1 is unreachable.'] };
    const { hosts } = planHostUpgrade([createHost('r1'), createHost('r0')], view);
    expect(hosts.map(({ blockers }) => blockers)).toEqual([view.blockers, []]);
  });

  it('skips the nodes that cannot get the release, and lets no node choose the version', () => {
    const nodes = [
      { ...createHost('n1'), isOnline: false },
      createHost('n2', { version: '9.0.0' }),
      createHost('n3', null, '0.7.0'),
    ];
    expect(
      planHostUpgrade([...nodes, createHost('r0')], { replicas: [createReplica('r0')], blockers: [] }),
    ).toMatchObject({
      version: '0.7.0',
      hosts: ['the host is offline', expect.stringContaining('as root'), null, null].map((skipReason) => ({
        skipReason,
        blockers: [],
      })),
    });
  });

  it('rejects a downgrade, and a release that does not support a node', () => {
    expect(getBlockers([createHost('r0', null)], createReplica('r0', { quorate: '0.10.0>0.7.0' }))).toContain(
      'install 0.10.0',
    );
    expect(getBlockers([createHost('n1', null, '0.5.9'), createHost('r0')], createReplica('r0'))).toContain(
      'requires 0.6',
    );
  });

  it.each([
    ['3.5.16', '3.5.36', /^$/],
    ['3.5.36', '3.6.17', /^$/],
    ['3.5.16', '3.6.17', /3.5.26 or a newer 3.5 release first/],
    ['3.5.36', '3.7.4', /etcd 3.6 first/],
    ['3.7.4', '3.6.17', /does not downgrade/],
  ])('checks the step from etcd %s to %s, from apt or already installed', (etcd, etcdVersion, expected) => {
    const offered = [createHost('r0', { etcdVersion })];
    expect(getBlockers(offered, createReplica('r0', { etcd }))).toMatch(expected);
    expect(getBlockers(offered, createReplica('r0', { etcd, file: '/opt/etcd' }))).toBe('');
    expect(getBlockers([createHost('r0', null)], createReplica('r0', { etcd: `${etcd}>${etcdVersion}` }))).toMatch(
      expected,
    );
  });

  it('requires the same minor version of etcd on all replicas', () => {
    const hosts = [createHost('r1', null), createHost('r0', null)];
    expect(getBlockers(hosts, createReplica('r0', { etcd: '3.6.17>3.7.4' }), createReplica('r1'))).toMatch(
      /^r1 .* same minor version/,
    );
  });

  it('can be repeated until every host runs the release', () => {
    const host = createHost('r0', { isInstalled: true }, '0.7.0');
    const replica = createReplica('r0', { quorate: '0.7.0' });
    expect(getBlockers([createHost('n1'), host], replica)).toBe('');
    expect(getBlockers([host], replica)).toContain('No release newer than Quorate 0.7.0');
  });
});

describe('decideRestart', () => {
  const decide = (replicas: UpgradeReplica[], selected?: string): string => {
    const decision = decideRestart({ replicas, blockers: [] }, { version: '0.7.0', selected });
    return decision.kind === 'restart' ? decision.replica.name : decision.kind;
  };
  const leader = createReplica('r0', INSTALLED);
  const upgraded = createReplica('r1', { quorate: '0.7.0' });

  it('restarts the leader last, unless that replica was selected before it became the leader', () => {
    expect(decide([leader, createReplica('r1', INSTALLED)])).toBe('r1');
    expect(decide([leader, createReplica('r1', INSTALLED)], 'r0')).toBe('r0');
    expect(decide([leader, upgraded], 'r1')).toBe('r0');
    expect(decide([upgraded], 'r1')).toBe('done');
  });

  it.each<[string, UpgradeReplica]>([
    ['is slow', { ...upgraded, phase: 'slow' }],
    ['is far behind', { ...upgraded, lagEntries: 10_001 }],
    ['has got another release', createReplica('r1', { quorate: '0.6.0>0.8.0' })],
    ['has got an unsafe etcd', createReplica('r1', { ...INSTALLED, etcd: '3.6.17>3.8.0' })],
  ])('waits while a replica %s', (_, other) => {
    expect(decide([leader, other], 'r0')).toBe('wait');
  });
});
