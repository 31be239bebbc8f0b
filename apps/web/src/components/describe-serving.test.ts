import { describe, expect, it } from 'vitest';
import { createTestMember } from '../lib/testing/cluster';
import { detectHomeReplicaChange } from './describe-serving';

const home = 'https://r3.example:8080';
const r3 = createTestMember('r3', { id: '3c', publicUrl: `${home}/` });
const detect = (...members: Parameters<typeof detectHomeReplicaChange>[0]) =>
  detectHomeReplicaChange(members, { id: '3c', home });

describe('detectHomeReplicaChange', () => {
  it('returns null while the replica is a member at the same URL, whether or not it is reachable', () => {
    expect([detect(r3), detect({ ...r3, phase: 'unreachable' })]).toEqual([null, null]);
  });
  it('reports a removal, even if a new member has the same name', () => {
    expect([detect(createTestMember('r1')), detect({ ...r3, id: '3d' })]).toEqual([
      { kind: 'removed' },
      { kind: 'removed' },
    ]);
  });
  it('reports a new URL once the replica is reachable', () => {
    const moved = { ...r3, publicUrl: 'https://10.0.0.9:8080' };
    expect([detect({ ...moved, phase: 'unreachable' }), detect(moved)]).toEqual([
      null,
      { kind: 'moved', publicUrl: 'https://10.0.0.9:8080' },
    ]);
  });
});
