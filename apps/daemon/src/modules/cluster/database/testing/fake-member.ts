import type { Member } from '@quorate/core/cluster/member';

/** Returns a healthy voter for tests, with the specified fields overridden. */
export const fakeMember = (name: string, overrides: Partial<Member> = {}): Member => ({
  id: Buffer.from(name).toString('hex'),
  name,
  peerUrls: [`https://${name}.example:2380`],
  replicaUrl: `https://${name}.example:8443`,
  publicUrl: null,
  role: 'voter',
  isLeader: false,
  isSelf: false,
  phase: 'ready',
  etcdVersion: '3.5.30',
  quorateVersion: '0.1.0',
  leadership: 'any',
  maintenance: null,
  raftAppliedIndex: '10',
  lagEntries: 0,
  dbSizeBytes: 100,
  lastContactAt: null,
  rttMs: null,
  join: null,
  ...overrides,
});
