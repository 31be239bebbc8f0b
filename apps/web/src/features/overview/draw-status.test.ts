import { describe, expect, it } from 'vitest';
import { createTestCluster, createTestMember } from '../../lib/testing/cluster';
import { describeLinks, drawStatus } from './draw-status';

const link = (
  fromId: string,
  toId: string,
  state: 'up' | 'one-way' | 'cut' | 'unknown',
  rttMs: number | null = null,
) => ({ fromId, toId, state, rttMs });
const members = ['r1', 'r2', 'r10'].map((name) =>
  createTestMember(name, { id: name, isLeader: name === 'r1', isSelf: name === 'r2' }),
);

describe('drawStatus', () => {
  it('sorts replicas in natural order, regardless of the leader', () => {
    const { nodes } = drawStatus(createTestCluster([...members].reverse()));
    expect(nodes.map(({ id, variant, caption }) => [id, variant, caption])).toEqual([
      ['r1', 'leader', 'Leader'],
      ['r2', 'voter', 'Voter, serving'],
      ['r10', 'voter', 'Voter'],
    ]);
  });

  it('labels only links that are up with their round-trip time', () => {
    const links = [link('r1', 'r2', 'up', 0.42), link('r1', 'r10', 'cut'), link('r2', 'r10', 'up')];
    expect(drawStatus(createTestCluster(members, { links })).links.map(({ state, label }) => [state, label])).toEqual([
      ['up', '0.4 ms'],
      ['cut', null],
      ['up', null],
    ]);
  });

  it("shows a learner's progress and stalled state", () => {
    const join = { percent: 41.7 } as NonNullable<(typeof members)[number]['join']>;
    const learner = createTestMember('r3', { role: 'learner', phase: 'catching-up', join });
    expect(drawStatus(createTestCluster([learner])).nodes[0]).toMatchObject({
      variant: 'learner',
      percent: 41.7,
      caption: 'Learner, 41%',
    });
    expect(drawStatus(createTestCluster([{ ...learner, phase: 'stalled' }])).nodes[0]).toMatchObject({
      variant: 'stalled',
      caption: 'Stalled',
    });
    expect(drawStatus(createTestCluster([{ ...learner, phase: 'unreachable' }])).nodes[0]).toMatchObject({
      variant: 'down',
      caption: 'Unreachable',
    });
  });
});

describe('describeLinks', () => {
  const summarize = (...states: ('up' | 'cut' | 'one-way' | 'unknown')[]) =>
    describeLinks(createTestCluster(members, { links: states.map((state, index) => link('r1', `r${index}`, state)) }));
  it('reports broken links in preference to working ones', () => {
    expect(summarize('up', 'up')).toEqual({ tone: 'ok', label: '2 of 2 up' });
    expect(summarize('up', 'cut', 'one-way')).toEqual({ tone: 'critical', label: '1 down, 1 one-way' });
    expect(summarize('up', 'one-way')).toEqual({ tone: 'warning', label: '1 one-way' });
    expect(summarize('up', 'unknown')).toEqual({ tone: 'neutral', label: '1 of 2 up, 1 unknown' });
    expect(summarize()).toEqual({ tone: 'neutral', label: 'none' });
  });

  it('ignores links to a learner that is not running', () => {
    const learner = createTestMember('r3', { id: 'r3', role: 'learner', phase: 'stalled' });
    const status = createTestCluster([...members, learner], {
      links: [link('r1', 'r2', 'up'), link('r1', 'r3', 'cut')],
    });
    expect(describeLinks(status)).toEqual({ tone: 'ok', label: '1 of 1 up' });
    expect(drawStatus(status).links.map(({ state }) => state)).toEqual(['up', 'off']);
  });
});
