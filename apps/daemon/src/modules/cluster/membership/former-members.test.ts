import { describe, expect, it } from 'vitest';
import { requireSafeRestart, unaccountedFor } from './former-members';

describe('connections to the peer port after a removal', () => {
  const member = { address: '10.0.0.2', port: 40_000 };

  it('belong to a stranger if no member reports them, even at the address of a member', () => {
    const stranger = { ...member, port: 40_001 };
    expect(unaccountedFor({ unchecked: [member, stranger], open: [member, stranger], reported: [40_000] })).toEqual([
      stranger,
    ]);
  });

  it('are not hidden by using the source port of a member', () => {
    const stranger = { ...member, address: '10.0.0.9' };
    expect(unaccountedFor({ unchecked: [stranger], open: [member, stranger], reported: [40_000] })).toEqual([stranger]);
  });

  it('are ignored once they are closed, and if they began after the revocation', () => {
    expect(unaccountedFor({ unchecked: [member], open: [{ ...member, port: 40_002 }], reported: [] })).toEqual([]);
  });
});

describe('the restart of etcd that closes them', () => {
  const restartWith = (voters: number, down: number) => () =>
    requireSafeRestart(
      Array.from({ length: voters }, (_, at) => ({
        name: `n${at}`,
        isSelf: at === 0,
        role: 'voter',
        phase: at >= voters - down ? 'unreachable' : 'ready',
      })),
    );

  it('waits while the quorum depends on this replica because another voter is down', () => {
    expect(restartWith(3, 1)).toThrow('Start or remove n2');
    expect(restartWith(5, 2)).toThrow('Start or remove n3, n4');
  });

  it('goes ahead if the others keep the quorum, or if no voter is missing', () => {
    for (const restart of [restartWith(5, 1), restartWith(3, 0), restartWith(2, 0), restartWith(1, 0)])
      expect(restart).not.toThrow();
  });
});
