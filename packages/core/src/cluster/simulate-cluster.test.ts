import { describe, expect, it } from 'vitest';
import { isAppError } from '../errors/app-error';
import { findCutLinks } from './partitions';
import type { QuorumMember } from './quorum';
import { simulateCluster } from './simulate-cluster';

const member = (id: string, overrides: Partial<QuorumMember> = {}): QuorumMember => ({
  id,
  name: `q-${id}`,
  role: 'voter',
  up: true,
  isLeader: id === 'a',
  ...overrides,
});
const members = ['a', 'b', 'c'].map((id) => member(id));
const simulate = (input: { down?: string[]; links?: string[] }, cut: [string, string][] = []) =>
  simulateCluster({ members, cut }, { down: [], links: [], ...input });
const describeThrown = (run: () => unknown): string => {
  try {
    run();
  } catch (error) {
    return isAppError(error) ? `${error.code}: ${error.message}` : String(error);
  }
  return 'nothing was thrown';
};

describe('simulateCluster', () => {
  it('accepts IDs and names, and lists each member once', () => {
    expect(simulate({ down: ['q-b', 'b'] })).toMatchObject({
      down: [{ id: 'b', name: 'q-b' }],
      then: { reachable: 2, toleranceNow: 0 },
    });
    expect(describeThrown(() => simulate({ down: ['q-z'] }))).toBe(
      'MEMBER_NOT_FOUND: no member has the ID or name "q-z"; the members are q-a, q-b, q-c',
    );
  });

  it('parses links between members whose names contain dashes', () => {
    const { cut } = simulate({ links: ['q-a-q-b', 'c-q-a', 'b-a'] });
    expect(cut.map(({ from, to }) => `${from.name} ${to.name}`)).toEqual(['q-b q-a', 'q-c q-a']);
  });

  it.each(['q-a', 'q-a-q-a', 'q-a-nobody', '', '-'])('rejects "%s" as a link', (link) => {
    expect(describeThrown(() => simulate({ links: [link] }))).toMatch(/^INVALID_INPUT: ".*" must be two member names/);
  });

  it('rejects a link whose names are ambiguous', () => {
    const ambiguous = ['x', 'x-y', 'y-z', 'z'].map((name, index) => member(`${index}`, { name }));
    expect(
      describeThrown(() => simulateCluster({ members: ambiguous, cut: [] }, { down: [], links: ['x-y-z'] })),
    ).toMatch(/is ambiguous/);
  });

  it('includes the links that are already cut', () => {
    const result = simulate({ down: ['c'] }, [['a', 'b']]);
    expect(result).toMatchObject({
      now: { hasQuorum: true, toleranceNow: 0 },
      then: { hasQuorum: false },
      cut: [{ from: { id: 'a' }, to: { id: 'b' } }],
    });
  });

  it('describes the election, the partitions and what each replica can do', () => {
    const { consequences } = simulate({ links: ['a-b', 'a-c'] });
    expect(consequences[0]).toBe(
      'The remaining voters elect q-b or q-c as the new leader. Writes pause for about one or two election timeouts.',
    );
    expect(consequences[1]).toBe('The cluster is split into 2 network partitions: q-b + q-c (has quorum) | q-a.');
    expect(consequences).toContain(
      'q-a: Cannot reach a leader. Rejects writes and linearizable reads, and serves its last known data.',
    );
  });

  it('describes when writes resume, or that all replicas are down', () => {
    expect(simulate({ down: ['a', 'b'] }).consequences.at(-1)).toMatch(
      /as soon as one voter can reach 2 of the 3 voters/,
    );
    expect(simulate({ down: ['a', 'b', 'c'] }).consequences).toContain(
      'All replicas are down. The cluster is unavailable until a replica is started.',
    );
  });
});

describe('findCutLinks', () => {
  const link = (toId: string, state: 'up' | 'one-way' | 'cut' | 'unknown') => ({
    fromId: 'a',
    toId,
    state,
    rttMs: null,
  });
  it('returns the cut and one-way links between running members', () => {
    const down = [member('a'), member('b'), member('c'), member('d', { up: false }), member('e')];
    expect(
      findCutLinks(down, [link('b', 'cut'), link('c', 'one-way'), link('d', 'cut'), link('e', 'unknown')]),
    ).toEqual([
      ['a', 'b'],
      ['a', 'c'],
    ]);
  });
});
