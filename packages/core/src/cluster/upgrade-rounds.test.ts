import { describe, expect, it } from 'vitest';
import { type Offer, planRounds } from './upgrade-rounds';

const offer = (
  name: string,
  running: string,
  found: readonly string[],
  quorate: Partial<Offer['quorate']> = {},
): Offer => ({
  name,
  quorate: { running: '0.1.1', onDisk: '0.1.1', isNew: false, ...quorate },
  etcd: { running, found },
});
const everywhere = (running: string, ...found: string[]): Offer[] =>
  ['n1', 'n2', 'n3'].map((name) => offer(name, running, found));
const way = (offers: readonly Offer[], isDowngrade = false) =>
  planRounds(offers, { isDowngrade }).rounds.map(({ program, version }) => `${program} ${version}`);
const missing = (offers: readonly Offer[], isDowngrade = false) =>
  planRounds(offers, { isDowngrade }).missing.join('\n');

describe('the way from one etcd to another', () => {
  it('is none where everybody runs what is there', () => {
    expect(planRounds(everywhere('3.6.17', '3.6.17'), { isDowngrade: false })).toEqual({ rounds: [], missing: [] });
  });

  it('is one round within a minor version, and to the next', () => {
    expect(way(everywhere('3.5.30', '3.5.36'))).toEqual(['etcd 3.5.36']);
    expect(way(everywhere('3.5.36', '3.6.17'))).toEqual(['etcd 3.6.17']);
  });

  it('leads from a defective 3.5 over a sound one, and through every minor version', () => {
    expect(way(everywhere('3.5.16', '3.7.4', '3.5.36', '3.6.17'))).toEqual([
      'etcd 3.5.36',
      'etcd 3.6.17',
      'etcd 3.7.4',
    ]);
    expect(way(everywhere('3.5.36', '3.7.4', '3.6.2', '3.6.17'))).toEqual(['etcd 3.6.17', 'etcd 3.7.4']);
  });

  it('says what is missing on the way', () => {
    expect(way(everywhere('3.5.16', '3.6.17'))).toEqual([]);
    expect(missing(everywhere('3.5.16', '3.6.17'))).toContain('3.5.26 or a newer 3.5 release');
    expect(way(everywhere('3.5.36', '3.7.4'))).toEqual([]);
    expect(missing(everywhere('3.5.36', '3.7.4'))).toContain('etcd 3.6 (any release)');
    expect(missing(everywhere('3.5.16', '3.5.20', '3.6.17'))).toContain('3.5.26 or a newer 3.5 release');
  });

  it('waits until every host has it, and says which has not', () => {
    const offers = [offer('n1', '3.5.36', ['3.6.17']), offer('n2', '3.5.36', ['3.5.36'])];
    expect(way(offers)).toEqual([]);
    expect(missing(offers)).toContain('n1 has 3.6.17, n2 has none');
  });

  it('goes on where one replica is there already', () => {
    expect(
      way([offer('n1', '3.6.17', ['3.6.17']), offer('n2', '3.5.36', ['3.6.17']), offer('n3', '3.5.36', ['3.6.17'])]),
    ).toEqual(['etcd 3.6.17']);
  });

  it('never goes down by itself; asked to, one minor version at a time', () => {
    expect(way(everywhere('3.6.17', '3.5.36'))).toEqual([]);
    expect(planRounds(everywhere('3.6.17', '3.6.17', '3.5.36'), { isDowngrade: true }).rounds).toEqual([
      { program: 'etcd', version: '3.5.36', isDowngrade: true },
    ]);
    expect(missing(everywhere('3.7.4', '3.5.36'), true)).toContain('to 3.6 first');
    expect(missing(everywhere('3.7.4', '3.7.4'), true)).toContain('No etcd version older than 3.7.4');
  });
});

describe('the round of Quorate', () => {
  const changed = { onDisk: '0.2.0', isNew: true };

  it('comes before those of etcd', () => {
    const offers = ['n1', 'n2'].map((name) => offer(name, '3.5.36', ['3.6.17'], changed));
    expect(way(offers)).toEqual(['quorate 0.2.0', 'etcd 3.6.17']);
  });

  it('wants the same version on every host', () => {
    const offers = [offer('n1', '3.6.17', ['3.6.17'], changed), offer('n2', '3.6.17', ['3.6.17'])];
    expect(way(offers)).toEqual([]);
    expect(missing(offers)).toContain('Install 0.2.0 on every host');
  });
});

describe('a downgrade to a release without the fencing offset', () => {
  const backTo032 = (...running: string[]) =>
    running.map((version, at) =>
      offer(`n${at}`, '3.6.17', ['3.6.17'], { running: version, onDisk: '0.3.2', isNew: version !== '0.3.2' }),
    );

  it('is possible until the last replica is upgraded, and refused afterwards', () => {
    expect(way(backTo032('0.4.0', '0.3.2'), true)).toEqual(['quorate 0.3.2']);
    expect(way(backTo032('0.4.0', '0.4.0'), true)).toEqual([]);
    expect(missing(backTo032('0.4.0', '0.4.0'), true)).toContain('lower fencing tokens');
  });
});
