import { describe, expect, it } from 'vitest';
import { clusterOf, memberOf } from '../../lib/testing/cluster';
import { describeLinks, drawStatus } from './draw-status';

const link = (
  fromId: string,
  toId: string,
  state: 'up' | 'one-way' | 'cut' | 'unknown',
  rttMs: number | null = null,
) => ({ fromId, toId, state, rttMs });
const members = ['r1', 'r2', 'r10'].map((name) =>
  memberOf(name, { id: name, isLeader: name === 'r1', isSelf: name === 'r2' }),
);

describe('drawStatus', () => {
  it('draws replicas in the order in which people count, whoever leads', () => {
    const { nodes } = drawStatus(clusterOf([...members].reverse()));
    expect(nodes.map(({ id, look, caption }) => [id, look, caption])).toEqual([
      ['r1', 'leader', 'Leader'],
      ['r2', 'voter', 'Voter, serving'],
      ['r10', 'voter', 'Voter'],
    ]);
  });

  it('writes the round trip on links that are up, and leaves the others to their state', () => {
    const links = [link('r1', 'r2', 'up', 0.42), link('r1', 'r10', 'cut'), link('r2', 'r10', 'up')];
    expect(drawStatus(clusterOf(members, { links })).links.map(({ state, label }) => [state, label])).toEqual([
      ['up', '0.4 ms'],
      ['cut', null],
      ['up', null],
    ]);
  });

  it('shows how far a learner is, and that it stalls', () => {
    const join = { percent: 41.7 } as NonNullable<(typeof members)[number]['join']>;
    const learner = memberOf('r3', { role: 'learner', phase: 'catching-up', join });
    expect(drawStatus(clusterOf([learner])).nodes[0]).toMatchObject({
      look: 'learner',
      percent: 41.7,
      caption: 'Learner, 41%',
    });
    expect(drawStatus(clusterOf([{ ...learner, phase: 'stalled' }])).nodes[0]).toMatchObject({
      look: 'stalled',
      caption: 'Stalled',
    });
    expect(drawStatus(clusterOf([{ ...learner, phase: 'unreachable' }])).nodes[0]).toMatchObject({
      look: 'down',
      caption: 'Unreachable',
    });
  });
});

describe('describeLinks', () => {
  const say = (...states: ('up' | 'cut' | 'one-way' | 'unknown')[]) =>
    describeLinks(clusterOf(members, { links: states.map((state, index) => link('r1', `r${index}`, state)) }));
  it('tells what is wrong first', () => {
    expect(say('up', 'up')).toEqual({ tone: 'ok', words: '2 of 2 up' });
    expect(say('up', 'cut', 'one-way')).toEqual({ tone: 'critical', words: '1 down, 1 one-way' });
    expect(say('up', 'one-way')).toEqual({ tone: 'warning', words: '1 one-way' });
    expect(say('up', 'unknown')).toEqual({ tone: 'neutral', words: '1 of 2 up, 1 unknown' });
    expect(say()).toEqual({ tone: 'neutral', words: 'none' });
  });

  it('says nothing of links to a learner that is not there: no cut among voters', () => {
    const learner = memberOf('r3', { id: 'r3', role: 'learner', phase: 'stalled' });
    const status = clusterOf([...members, learner], { links: [link('r1', 'r2', 'up'), link('r1', 'r3', 'cut')] });
    expect(describeLinks(status)).toEqual({ tone: 'ok', words: '1 of 1 up' });
    expect(drawStatus(status).links.map(({ state }) => state)).toEqual(['up', 'off']);
  });
});
