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
const minimalStatus = {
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

describe('ClusterStatusSchema', () => {
  it('fills in the defaults of optional fields', () => {
    expect(ClusterStatusSchema.parse(minimalStatus)).toMatchObject({ links: [], lastEventId: null });
  });

  it('keeps the fields that a daemon sends', () => {
    expect(ClusterStatusSchema.parse({ ...minimalStatus, lastEventId: '12', links: [] })).toMatchObject({
      links: [],
      lastEventId: '12',
    });
  });

  it('rejects a response without a required field', () => {
    const { members: _members, ...rest } = minimalStatus;
    expect(ClusterStatusSchema.safeParse(rest).success).toBe(false);
  });
});
