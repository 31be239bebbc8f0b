import { describe, expect, it } from 'vitest';
import { describeMember } from './describe-member';

const peerUrls = ['https://10.0.0.2:2380'];
const member = { id: 0xb2n, name: 'b', peerUrls, clientUrls: [], isLearner: false };
const urls = { replicaUrl: 'https://10.0.0.2:8443', publicUrl: 'https://10.0.0.2:8080' };
const sources = {
  self: { memberId: 'a2', replicaUrl: 'https://10.0.0.1:8443', publicUrl: 'https://10.0.0.1:8080' },
  replicaRecords: [],
  joins: [],
  previous: [{ id: 'b1', name: 'b', peerUrls, role: 'voter' as const, ...urls }],
};

describe('describeMember', () => {
  it('keeps the public URL of a replica that has not registered since a restore changed its ID', () => {
    expect(describeMember(member, sources)).toMatchObject({ id: 'b2', publicUrl: urls.publicUrl });
  });

  it('does not give that URL to a member with another name', () => {
    expect(describeMember({ ...member, name: 'c' }, sources).publicUrl).toBeNull();
  });

  it('forgets that URL when the replica registers without one', () => {
    const replicaRecords = [{ memberId: 'b2', ...urls, publicUrl: null }];
    expect(describeMember(member, { ...sources, replicaRecords }).publicUrl).toBeNull();
  });
});
