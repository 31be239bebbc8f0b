import { describe, expect, it } from 'vitest';
import { ClusterStatusSchema } from './cluster';

const quorum = {
  voters: 1,
  needed: 1,
  reachable: 1,
  hasQuorum: true,
  toleranceNominal: 0,
  toleranceNow: 0,
  summary: 'does not survive another failure',
};
/** What a daemon answers that was built before links were drawn and events were numbered. */
const older = {
  clusterId: '37ba7c1fb061fc6d',
  caFingerprint: `sha256:${'ab'.repeat(32)}`,
  generation: 1,
  servedBy: { memberId: '6e32', name: 'r1', role: 'voter' },
  leaderId: '6e32',
  raftTerm: '2',
  quorum,
  members: [],
  joins: [],
  healthChecks: [],
  replicaUrls: [],
  observedAt: '2026-01-02T03:04:05.000Z',
};

describe('the status of a cluster', () => {
  it('is read from an older daemon while replicas are upgraded one by one', () => {
    expect(ClusterStatusSchema.parse(older)).toMatchObject({ links: [], lastEventId: null });
  });

  it('keeps what a present daemon tells', () => {
    expect(ClusterStatusSchema.parse({ ...older, lastEventId: '12', links: [] })).toMatchObject({
      links: [],
      lastEventId: '12',
    });
  });

  it('is refused when something is missing that every daemon tells', () => {
    const { members: _members, ...rest } = older;
    expect(ClusterStatusSchema.safeParse(rest).success).toBe(false);
  });
});
