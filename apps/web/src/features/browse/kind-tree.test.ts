import type { RecordKind } from '@quorate/core/api/browse';
import { describe, expect, it } from 'vitest';
import { buildKindTree, prefixOfKind, sumKinds } from './kind-tree';

const kind = (name: string, records: number, bytes: number | null = records * 10): RecordKind => ({
  kind: name,
  family: name.split('/')[0] ?? '',
  records,
  bytes,
  isInternal: name === 'once',
});

describe('the tree of kinds', () => {
  it('puts kinds below their family, with sums', () => {
    const [access, events] = buildKindTree([kind('events', 5), kind('access/users', 2), kind('access/sessions', 3)]);
    expect(access).toMatchObject({ family: 'access', prefix: 'access/', records: 5, bytes: 50 });
    expect(access?.kinds.map(({ label, prefix }) => [label, prefix])).toEqual([
      ['sessions', 'access/sessions/'],
      ['users', 'access/users/'],
    ]);
    expect(events).toMatchObject({ family: 'events', prefix: 'events/', records: 5, kinds: [] });
  });

  it('keeps a family of one kind below it apart, when that has a name of its own', () => {
    expect(buildKindTree([kind('jobs/live', 2)])[0]).toMatchObject({ prefix: 'jobs/', kinds: [{ label: 'live' }] });
  });

  it('lists what is not of Quorate last', () => {
    const families = buildKindTree([kind('other', 4), kind('zones', 1), kind('audit', 1)]).map(({ family }) => family);
    expect(families).toEqual(['audit', 'zones', 'other']);
    expect(buildKindTree([kind('other', 4)])[0]?.prefix).toBe('other:');
  });

  it('does not know a sum before every part is measured', () => {
    expect(sumKinds([kind('a', 1), kind('b', 1, null)])).toEqual({ records: 2, bytes: null });
    expect(sumKinds([])).toEqual({ records: 0, bytes: 0 });
  });

  it('finds a record that is a kind by itself, and not those of a longer name', () => {
    expect(prefixOfKind(kind('access/setup', 1), ['access/setup'])).toBe('access/setup');
    expect(prefixOfKind(kind('once', 1), ['once', 'once-running'])).toBe('once/');
    expect(prefixOfKind(kind('jobs/live', 9), ['jobs/live'])).toBe('jobs/live/');
  });
});
