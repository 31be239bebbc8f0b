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
/** The response of an older daemon, which has neither `links` nor `lastEventId`. */
const legacyStatus = {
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
  it('accepts the response of an older daemon during a rolling upgrade', () => {
    expect(ClusterStatusSchema.parse(legacyStatus)).toMatchObject({ links: [], lastEventId: null });
  });

  it('keeps the fields that a current daemon sends', () => {
    expect(ClusterStatusSchema.parse({ ...legacyStatus, lastEventId: '12', links: [] })).toMatchObject({
      links: [],
      lastEventId: '12',
    });
  });

  it('rejects a response without a field that all versions send', () => {
    const { members: _members, ...rest } = legacyStatus;
    expect(ClusterStatusSchema.safeParse(rest).success).toBe(false);
  });
});
