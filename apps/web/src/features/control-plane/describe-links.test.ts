import { describe, expect, it } from 'vitest';
import { createTestCluster, createTestMember } from '../../lib/testing/cluster';
import { describeLinks } from './describe-links';

const link = (
  fromId: string,
  toId: string,
  state: 'up' | 'one-way' | 'cut' | 'unknown',
  rttMs: number | null = null,
) => ({ fromId, toId, state, rttMs });
const members = ['r1', 'r2', 'r10'].map((name) =>
  createTestMember(name, { id: name, isLeader: name === 'r1', isSelf: name === 'r2' }),
);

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
  });
});
