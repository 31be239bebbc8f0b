import { describe, expect, it } from 'vitest';
import { createTestCluster, createTestMember } from '../../lib/testing/cluster';
import { listPresets } from './presets';
import { EMPTY_SCENARIO, formatScenario, parseScenario, simulateScenario, toggleDown, toggleLink } from './scenario';

const hosts = ['10.0.1.1', '10.0.1.2', '10.0.2.1'];
const members = hosts.map((host, index) =>
  createTestMember(`r${index + 1}`, { id: `a${index + 1}`, isLeader: index === 0, peerUrls: [`https://${host}:2380`] }),
);
const status = createTestCluster(members);
const parse = (text: string) => parseScenario(new URLSearchParams(text));

describe('simulator scenarios', () => {
  it('survives a round trip through the URL', () => {
    const scenario = { down: ['a1'], cut: [['a2', 'a3'] as const], added: 2 };
    expect(formatScenario(scenario)).toBe('down=a1&cut=a2-a3&add=2');
    expect(parse(formatScenario(scenario))).toEqual(scenario);
    expect(formatScenario(EMPTY_SCENARIO)).toBe('');
  });

  it.each(['cut=a1', 'cut=a1-a1', 'cut=a1-a2-a3', 'add=-1', 'add=x', 'add=1.5', 'down=,'])(
    'ignores the invalid parameter %s',
    (text) => expect(parse(text)).toEqual(EMPTY_SCENARIO),
  );

  it("toggles replicas and links, regardless of the order of a link's endpoints", () => {
    expect(toggleDown(toggleDown(EMPTY_SCENARIO, 'a1'), 'a1')).toEqual(EMPTY_SCENARIO);
    expect(toggleLink(toggleLink(EMPTY_SCENARIO, ['a1', 'a2']), ['a2', 'a1'])).toEqual(EMPTY_SCENARIO);
  });
});

describe('simulateScenario', () => {
  it('adds voters, and two more voters tolerate one more failure', () => {
    const { current, projected, members: simulatedMembers } = simulateScenario(status, { ...EMPTY_SCENARIO, added: 2 });
    expect([current.report.toleranceNow, projected.report.toleranceNow]).toEqual([1, 2]);
    expect(simulatedMembers.map(({ name }) => name)).toEqual(['r1', 'r2', 'r3', 'new-1', 'new-2']);
  });

  it('includes the links that are really down', () => {
    const degraded = createTestCluster(members, { links: [{ fromId: 'a1', toId: 'a2', state: 'cut', rttMs: null }] });
    expect(simulateScenario(degraded, EMPTY_SCENARIO)).toMatchObject({
      cutNow: [['a1', 'a2']],
      current: { report: { toleranceNow: 0 } },
    });
    expect(simulateScenario(degraded, { ...EMPTY_SCENARIO, down: ['a3'] }).projected.report.hasQuorum).toBe(false);
  });
});

describe('listPresets', () => {
  it('offers a leader failure, both kinds of partition and a subnet failure', () => {
    expect(
      listPresets(status).map(({ label, scenario }) => [label, formatScenario({ ...scenario, added: 0 })]),
    ).toEqual([
      ['Fail the leader', 'down=a1'],
      ['Partition (2 vs. 1), leader in minority', 'cut=a1-a2,a1-a3'],
      ['Partition (2 vs. 1), leader in majority', 'cut=a3-a1,a3-a2'],
      ['Fail subnet 10.0.1.x', 'down=a1,a2'],
    ]);
  });
  it('offers nothing for one replica, and no subnet failure if all replicas share a subnet', () => {
    expect(listPresets(createTestCluster(members.slice(0, 1)))).toEqual([]);
    const sameSubnet = createTestCluster(members.map((member) => ({ ...member, peerUrls: ['https://10.0.1.9:2380'] })));
    expect(listPresets(sameSubnet).map(({ label }) => label)).not.toContain('Fail subnet 10.0.1.x');
  });
});
