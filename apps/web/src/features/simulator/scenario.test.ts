import { describe, expect, it } from 'vitest';
import { clusterOf, memberOf } from '../../lib/testing/cluster';
import { presetsOf } from './presets';
import { formatScenario, NOTHING, parseScenario, simulateScenario, toggleDown, toggleLink } from './scenario';

const hosts = ['10.0.1.1', '10.0.1.2', '10.0.2.1'];
const members = hosts.map((host, index) =>
  memberOf(`r${index + 1}`, { id: `a${index + 1}`, isLeader: index === 0, peerUrls: [`https://${host}:2380`] }),
);
const status = clusterOf(members);
const read = (text: string) => parseScenario(new URLSearchParams(text));

describe('a scenario', () => {
  it('is the same after a trip through the address', () => {
    const scenario = { down: ['a1'], cut: [['a2', 'a3'] as const], added: 2 };
    expect(formatScenario(scenario)).toBe('down=a1&cut=a2-a3&add=2');
    expect(read(formatScenario(scenario))).toEqual(scenario);
    expect(formatScenario(NOTHING)).toBe('');
  });

  it.each(['cut=a1', 'cut=a1-a1', 'cut=a1-a2-a3', 'add=-1', 'add=x', 'add=1.5', 'down=,'])(
    'ignores nonsense: %s',
    (text) => expect(read(text)).toEqual(NOTHING),
  );

  it('turns replicas and links down and up again, whichever end a link is named by', () => {
    expect(toggleDown(toggleDown(NOTHING, 'a1'), 'a1')).toEqual(NOTHING);
    expect(toggleLink(toggleLink(NOTHING, ['a1', 'a2']), ['a2', 'a1'])).toEqual(NOTHING);
  });
});

describe('simulateScenario', () => {
  it('adds replicas that vote: two more survive one failure more', () => {
    const { now, then, members: shown } = simulateScenario(status, { ...NOTHING, added: 2 });
    expect([now.report.toleranceNow, then.report.toleranceNow]).toEqual([1, 2]);
    expect(shown.map(({ name }) => name)).toEqual(['r1', 'r2', 'r3', 'new-1', 'new-2']);
  });

  it('starts from what is down and cut now', () => {
    const hurt = clusterOf(members, { links: [{ fromId: 'a1', toId: 'a2', state: 'cut', rttMs: null }] });
    expect(simulateScenario(hurt, NOTHING)).toMatchObject({
      cutNow: [['a1', 'a2']],
      now: { report: { toleranceNow: 0 } },
    });
    expect(simulateScenario(hurt, { ...NOTHING, down: ['a3'] }).then.report.hasQuorum).toBe(false);
  });
});

describe('presetsOf', () => {
  it('lose the leader, split the cluster both ways, and lose a rack', () => {
    expect(presetsOf(status).map(({ label, scenario }) => [label, formatScenario({ ...scenario, added: 0 })])).toEqual([
      ['Fail the leader', 'down=a1'],
      ['Partition (2 vs. 1), leader in minority', 'cut=a1-a2,a1-a3'],
      ['Partition (2 vs. 1), leader in majority', 'cut=a3-a1,a3-a2'],
      ['Fail subnet 10.0.1.x', 'down=a1,a2'],
    ]);
  });
  it('are none for one replica, and know no rack where all stand in one', () => {
    expect(presetsOf(clusterOf(members.slice(0, 1)))).toEqual([]);
    const together = clusterOf(members.map((member) => ({ ...member, peerUrls: ['https://10.0.1.9:2380'] })));
    expect(presetsOf(together).map(({ label }) => label)).not.toContain('Fail subnet 10.0.1.x');
  });
});
