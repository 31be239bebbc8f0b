import { describe, expect, it } from 'vitest';
import { findUnreportedConnections, requireSafeRestart } from './disconnect-removed-members';

describe('findUnreportedConnections', () => {
  const member = { address: '10.0.0.2', port: 40_000 };

  it('returns a connection that no member reports, even from the address of a member', () => {
    const unknownPeer = { ...member, port: 40_001 };
    expect(
      findUnreportedConnections({ unchecked: [member, unknownPeer], open: [member, unknownPeer], reported: [40_000] }),
    ).toEqual([unknownPeer]);
  });

  it('returns a connection that uses the same source port as a member', () => {
    const unknownPeer = { ...member, address: '10.0.0.9' };
    expect(
      findUnreportedConnections({ unchecked: [unknownPeer], open: [member, unknownPeer], reported: [40_000] }),
    ).toEqual([unknownPeer]);
  });

  it('ignores closed connections and connections that were opened after the revocation', () => {
    expect(
      findUnreportedConnections({ unchecked: [member], open: [{ ...member, port: 40_002 }], reported: [] }),
    ).toEqual([]);
  });
});

describe('requireSafeRestart', () => {
  const restartWith = (voters: number, down: number) => () =>
    requireSafeRestart(
      Array.from({ length: voters }, (_, index) => ({
        name: `n${index}`,
        isSelf: index === 0,
        role: 'voter',
        phase: index >= voters - down ? 'unreachable' : 'ready',
      })),
    );

  it('throws if another voter is down and the quorum depends on this replica', () => {
    expect(restartWith(3, 1)).toThrow('Start or remove n2');
    expect(restartWith(5, 2)).toThrow('Start or remove n3, n4');
  });

  it('passes if the other voters keep the quorum, or if no voter is down', () => {
    for (const restart of [restartWith(5, 1), restartWith(3, 0), restartWith(2, 0), restartWith(1, 0)])
      expect(restart).not.toThrow();
  });
});
