import { describe, expect, it } from 'vitest';
import { exampleCephState, exampleOsd } from './example-state';
import {
  describePendingRecovery,
  findRestartRisk,
  findStopBlockers,
  listCriticalHosts,
  predictOutage,
  predictPartition,
} from './stop';

const DEGRADED = { clean: 0, degraded: 32 };
const healthy = exampleCephState();
const withoutN3 = exampleCephState({ down: ['n3'], data: DEGRADED });
const catchingUp = exampleCephState({ data: { clean: 24, degraded: 8, recovering: 8 } });
const FIVE = ['n1', 'n2', 'n3', 'n4', 'n5'];

it.each([
  ['mon.n1', 'n1', 'healthy', healthy, null],
  ['osd.0', 'n1', 'healthy', healthy, null],
  ['mon.n1', 'n1', 'without n3', withoutN3, 'quorum'],
  ['osd.0', 'n1', 'without n3', withoutN3, 'fewer than two copies'],
  ['mgr.n1', 'n1', 'without n3', withoutN3, null],
  ['mon.n3', 'n3', 'without n3', withoutN3, null],
  ['osd.2', 'n3', 'without n2 and n3', exampleCephState({ down: ['n2', 'n3'], data: DEGRADED }), null],
  ['osd.0', 'n1', 'catching up', catchingUp, 'fewer than two copies'],
])('rates the restart of %s on %s in a cluster that is %s', (...[daemon, host, , state, risk]) => {
  expect(findRestartRisk(state, { host, daemon })).toEqual(risk && expect.stringContaining(risk));
});

describe('findStopBlockers', () => {
  it('lets any one host of a healthy cluster stop', () => {
    expect(findStopBlockers(healthy, 'n1')).toEqual([]);
  });

  it('blocks the other storage hosts while one is down, but not that host or a host without Ceph', () => {
    const reasons = [expect.stringContaining('quorum'), expect.stringContaining('down on n3')];
    expect(findStopBlockers(withoutN3, 'n1')).toEqual(reasons);
    expect(findStopBlockers(exampleCephState({ down: ['n3'] }), 'n1')).toEqual(reasons);
    expect(findStopBlockers(withoutN3, 'n3')).toEqual([]);
    expect(findStopBlockers(withoutN3, 'n4')).toEqual([]);
  });

  it('blocks while data is copied or its state is unknown', () => {
    expect(findStopBlockers(catchingUp, 'n1')).toEqual([expect.stringContaining('still copying')]);
    expect(findStopBlockers(exampleCephState({ data: null }), 'n1')).toEqual([expect.stringContaining('unknown')]);
  });

  it('lets a host stop for the replacement of its own failed disk', () => {
    const state = exampleCephState({ osds: [...healthy.osds, exampleOsd(3, 'n1', { isUp: false })], data: DEGRADED });
    expect(findStopBlockers(state, 'n1')).toEqual([]);
    expect(findStopBlockers(state, 'n2')).toHaveLength(1);
  });
});

describe('describePendingRecovery', () => {
  it('waits until all data is known to be in place', () => {
    expect(describePendingRecovery(healthy)).toBeNull();
    expect(describePendingRecovery(catchingUp)).toContain('75%');
    for (const state of [null, exampleCephState({ data: null }), exampleCephState({ data: DEGRADED })])
      expect(describePendingRecovery(state)).not.toBeNull();
  });

  it('does not wait for copies that need a new disk', () => {
    expect(describePendingRecovery(withoutN3)).toBeNull();
  });
});

describe('predictOutage', () => {
  it('survives one host, but not two monitors or two copies', () => {
    expect(predictOutage(healthy, ['n1', 'n9'])).toBeNull();
    expect(predictOutage(healthy, ['n1', 'n2'])).toContain('no quorum');
    expect(predictOutage(exampleCephState({ hosts: FIVE }), ['n4', 'n5'])).toContain('fewer than two copies');
  });

  it('counts what is already missing', () => {
    expect(predictOutage(null, [])).toContain('does not respond');
    expect(predictOutage(withoutN3, ['n3'])).toBeNull();
    expect(predictOutage(withoutN3, ['n1'])).not.toBeNull();
    expect(predictOutage(catchingUp, ['n1'])).not.toBeNull();
  });

  it('ignores a lost host whose copies were restored on other hosts', () => {
    const osds = FIVE.map((host, id) => exampleOsd(id, host, host === 'n5' ? { isUp: false, isIn: false } : {}));
    expect(predictOutage(exampleCephState({ osds }), ['n1'])).toBeNull();
  });
});

describe('predictPartition', () => {
  const cut = (from: string, others: string[], failedHosts: string[] = []) =>
    predictPartition(healthy, { failedHosts, links: others.map((to) => ({ from, to })) });

  it('gives up a host that is cut off completely, unless another one is down', () => {
    const { isCutOff, findProblem } = cut('n1', ['n2', 'n3']);
    expect(FIVE.filter(isCutOff)).toEqual(['n1']);
    expect(FIVE.filter(findProblem)).toEqual([]);
    expect(cut('n1', ['n2'], ['n3']).findProblem('n4')).toContain('no quorum');
  });

  it('bypasses one link, but no second one and none while a storage host is down', () => {
    expect(FIVE.filter(cut('n1', ['n2']).findProblem)).toEqual([]);
    expect(FIVE.filter(cut('n4', ['n1', 'n2']).findProblem)).toEqual(['n4']);
    expect(FIVE.filter(cut('n4', ['n2'], ['n3']).findProblem)).toEqual(['n4']);
  });

  it('needs the third host while a link is bypassed', () => {
    const state = exampleCephState({ bypass: { kind: 'link', hosts: ['n1', 'n2'], sinceMs: 0 } });
    expect(predictOutage(state, ['n3'])).toContain('the link between n1 and n2');
    expect(findStopBlockers(state, 'n3')).toEqual([expect.stringContaining('needs n3')]);
    expect([predictOutage(state, ['n1']), findStopBlockers(state, 'n1')]).toEqual([null, []]);
  });
});

describe('listCriticalHosts', () => {
  it.each([
    ['healthy storage', {}, undefined, []],
    ['a host that is down', { down: ['n3'] }, undefined, ['n1', 'n2']],
    ['guests that a flapping link stalls', {}, { faultyHosts: ['n1'] }, ['n2', 'n3']],
    ['a stalled guest on a host without disks', {}, { faultyHosts: ['n4'] }, []],
    ['guests that stall for an unknown reason', {}, { faultyHosts: [] }, ['n1', 'n2', 'n3']],
  ])('evaluates %s', (_, state, stall, expected) => {
    expect(listCriticalHosts(exampleCephState(state), ['n1', 'n2', 'n3', 'n4'], stall)).toEqual(expected);
  });
});
