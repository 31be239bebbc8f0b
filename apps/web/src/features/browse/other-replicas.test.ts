import { describe, expect, it } from 'vitest';
import { findReachableReplica, listReplicasWithOtherCopies } from './other-replicas';

const member = (name: string, overrides: { publicUrl?: string | null; phase?: 'ready' | 'unreachable' } = {}) => ({
  name,
  publicUrl: `https://${name}:8080`,
  phase: 'ready' as const,
  ...overrides,
});

describe('findReachableReplica', () => {
  it('returns the first reachable replica that has a copy', () => {
    const members = [member('r1'), member('r2', { phase: 'unreachable' }), member('r3')];
    expect(findReachableReplica(['r2', 'r3'], members)).toEqual({ replica: 'r3', publicUrl: 'https://r3:8080' });
  });

  it('returns null if those replicas are unreachable or have no known URL', () => {
    expect(findReachableReplica(['r2'], [member('r1'), member('r2', { phase: 'unreachable' })])).toBeNull();
    expect(findReachableReplica(['r2'], [member('r2', { publicUrl: null })])).toBeNull();
    expect(findReachableReplica(['r9'], [member('r1')])).toBeNull();
  });

  it('returns null if the error does not list any replicas', () => {
    expect(findReachableReplica(undefined, [member('r1')])).toBeNull();
  });
});

describe('listReplicasWithOtherCopies', () => {
  const copy = (replica: string, state: 'verified' | 'failed' | 'pending' = 'verified', isReachable = true) => ({
    replica,
    copiedFrom: null,
    isReachable,
    verification: { state, at: null, checks: [], restoreMs: null },
  });

  it('lists the other reachable replicas whose copies have not failed verification', () => {
    expect(
      listReplicasWithOtherCopies(
        { copies: [copy('r1'), copy('r2', 'failed'), copy('r3', 'verified', false), copy('r4', 'pending')] },
        'r1',
      ),
    ).toEqual(['r4']);
    expect(listReplicasWithOtherCopies(undefined, 'r1')).toEqual([]);
  });
});
