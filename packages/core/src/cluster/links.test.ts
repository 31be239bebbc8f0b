import { describe, expect, it } from 'vitest';
import { buildLinks, type PeerLink } from './links';

const up = (toId: string, rttMs: number | null = null): PeerLink => ({ toId, isUp: true, rttMs });
const down = (toId: string): PeerLink => ({ toId, isUp: false, rttMs: 3 });

describe('buildLinks', () => {
  it('builds one link per pair, which is up if both ends report it up and has the slower round trip', () => {
    const reports = new Map([
      ['a', [up('b', 1), up('c', 2)]],
      ['b', [up('a', 4), up('c')]],
      ['c', [up('a', 1), up('b')]],
    ]);
    expect(buildLinks(['a', 'b', 'c'], reports)).toEqual([
      { fromId: 'a', toId: 'b', state: 'up', rttMs: 4 },
      { fromId: 'a', toId: 'c', state: 'up', rttMs: 2 },
      { fromId: 'b', toId: 'c', state: 'up', rttMs: null },
    ]);
  });

  it('marks a link one-way if one end has lost the connection, and cut if both have', () => {
    expect(
      buildLinks(
        ['a', 'b'],
        new Map([
          ['a', [up('b', 1)]],
          ['b', [down('a')]],
        ]),
      ),
    ).toEqual([{ fromId: 'a', toId: 'b', state: 'one-way', rttMs: 1 }]);
    expect(
      buildLinks(
        ['a', 'b'],
        new Map([
          ['a', [down('b')]],
          ['b', [down('a')]],
        ]),
      )[0],
    ).toMatchObject({ state: 'cut', rttMs: null });
  });

  it('marks a link cut if the only report says it is down, and otherwise unknown without two reports', () => {
    expect(buildLinks(['a', 'b'], new Map([['a', [down('b')]]]))[0]?.state).toBe('cut');
    expect(buildLinks(['a', 'b'], new Map([['a', [up('b', 1)]]]))[0]?.state).toBe('unknown');
    expect(buildLinks(['a', 'b'], new Map())[0]?.state).toBe('unknown');
  });
});
