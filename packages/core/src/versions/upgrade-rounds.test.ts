import { describe, expect, it } from 'vitest';
import { type HostVersions, planRounds } from './upgrade-rounds';

const hostVersions = (
  name: string,
  running: string,
  found: readonly string[],
  quorate: Partial<HostVersions['quorate']> = {},
): HostVersions => ({
  name,
  quorate: { running: '0.1.1', onDisk: '0.1.1', isNew: false, ...quorate },
  etcd: { running, found },
});
const onAllHosts = (running: string, ...found: string[]): HostVersions[] =>
  ['n1', 'n2', 'n3'].map((name) => hostVersions(name, running, found));
const plannedRounds = (hosts: readonly HostVersions[], isDowngrade = false) =>
  planRounds(hosts, { isDowngrade }).rounds.map(({ program, version }) => `${program} ${version}`);
const missing = (hosts: readonly HostVersions[], isDowngrade = false) =>
  planRounds(hosts, { isDowngrade }).missing.join('\n');

describe('planRounds for etcd', () => {
  it('plans nothing if every replica runs the installed version', () => {
    expect(planRounds(onAllHosts('3.6.17', '3.6.17'), { isDowngrade: false })).toEqual({ rounds: [], missing: [] });
  });

  it('plans one round for a patch release or the next minor version', () => {
    expect(plannedRounds(onAllHosts('3.5.30', '3.5.36'))).toEqual(['etcd 3.5.36']);
    expect(plannedRounds(onAllHosts('3.5.36', '3.6.17'))).toEqual(['etcd 3.6.17']);
  });

  it('upgrades an old 3.5 release to a fixed 3.5 release first, then through each minor version', () => {
    expect(plannedRounds(onAllHosts('3.5.16', '3.7.4', '3.5.36', '3.6.17'))).toEqual([
      'etcd 3.5.36',
      'etcd 3.6.17',
      'etcd 3.7.4',
    ]);
    expect(plannedRounds(onAllHosts('3.5.36', '3.7.4', '3.6.2', '3.6.17'))).toEqual(['etcd 3.6.17', 'etcd 3.7.4']);
  });

  it('reports a missing intermediate version', () => {
    expect(plannedRounds(onAllHosts('3.5.16', '3.6.17'))).toEqual([]);
    expect(missing(onAllHosts('3.5.16', '3.6.17'))).toContain('3.5.26 or a newer 3.5 release');
    expect(plannedRounds(onAllHosts('3.5.36', '3.7.4'))).toEqual([]);
    expect(missing(onAllHosts('3.5.36', '3.7.4'))).toContain('etcd 3.6 (any release)');
    expect(missing(onAllHosts('3.5.16', '3.5.20', '3.6.17'))).toContain('3.5.26 or a newer 3.5 release');
  });

  it('plans nothing until every host has the version, and names the host that lacks it', () => {
    const hosts = [hostVersions('n1', '3.5.36', ['3.6.17']), hostVersions('n2', '3.5.36', ['3.5.36'])];
    expect(plannedRounds(hosts)).toEqual([]);
    expect(missing(hosts)).toContain('n1 has 3.6.17, n2 has none');
  });

  it('continues if one replica is already upgraded', () => {
    expect(
      plannedRounds([
        hostVersions('n1', '3.6.17', ['3.6.17']),
        hostVersions('n2', '3.5.36', ['3.6.17']),
        hostVersions('n3', '3.5.36', ['3.6.17']),
      ]),
    ).toEqual(['etcd 3.6.17']);
  });

  it('downgrades only on request, one minor version at a time', () => {
    expect(plannedRounds(onAllHosts('3.6.17', '3.5.36'))).toEqual([]);
    expect(planRounds(onAllHosts('3.6.17', '3.6.17', '3.5.36'), { isDowngrade: true }).rounds).toEqual([
      { program: 'etcd', version: '3.5.36', isDowngrade: true },
    ]);
    expect(missing(onAllHosts('3.7.4', '3.5.36'), true)).toContain('to 3.6 first');
    expect(missing(onAllHosts('3.7.4', '3.7.4'), true)).toContain('No etcd version older than 3.7.4');
  });
});

describe('planRounds for Quorate', () => {
  const changed = { onDisk: '0.2.0', isNew: true };

  it('upgrades Quorate before etcd', () => {
    const hosts = ['n1', 'n2'].map((name) => hostVersions(name, '3.5.36', ['3.6.17'], changed));
    expect(plannedRounds(hosts)).toEqual(['quorate 0.2.0', 'etcd 3.6.17']);
  });

  it('requires the same version on every host', () => {
    const hosts = [hostVersions('n1', '3.6.17', ['3.6.17'], changed), hostVersions('n2', '3.6.17', ['3.6.17'])];
    expect(plannedRounds(hosts)).toEqual([]);
    expect(missing(hosts)).toContain('Install 0.2.0 on every host');
  });
});

describe('a downgrade to a release without a gated feature', () => {
  const gates = [{ name: 'VM renaming', since: '0.6.0', procedures: [] }];
  const planDowngrade = (...versions: string[]) => {
    const hosts = versions.map((running, index) =>
      hostVersions(`n${index}`, '3.6.17', ['3.6.17'], { running, onDisk: '0.5.0', isNew: running !== '0.5.0' }),
    );
    return planRounds(hosts, { isDowngrade: true, gates });
  };

  it('is possible until the last replica is upgraded, and rejected afterward', () => {
    expect(planDowngrade('0.6.0', '0.5.0').rounds).toMatchObject([{ program: 'quorate', version: '0.5.0' }]);
    expect(planDowngrade('0.6.0', '0.6.0').rounds).toEqual([]);
    expect(planDowngrade('0.6.0', '0.6.0').missing[0]).toContain('does not support VM renaming');
  });
});
