import type { RecordKind } from '@quorate/core/api/browse';
import { describe, expect, it } from 'vitest';
import { buildKindTree, getKindPrefix, sumKinds } from './kind-tree';

const kind = (name: string, records: number, bytes: number | null = records * 10): RecordKind => ({
  kind: name,
  family: name.split('/')[0] ?? '',
  records,
  bytes,
  isInternal: name === 'responses',
});

describe('record kind tree', () => {
  it('groups kinds by family and totals them', () => {
    const [access, events] = buildKindTree([kind('events', 5), kind('access/users', 2), kind('access/sessions', 3)]);
    expect(access).toMatchObject({ family: 'access', prefix: 'access/', records: 5, bytes: 50 });
    expect(access?.kinds.map(({ label, prefix }) => [label, prefix])).toEqual([
      ['sessions', 'access/sessions/'],
      ['users', 'access/users/'],
    ]);
    expect(events).toMatchObject({ family: 'events', prefix: 'events/', records: 5, kinds: [] });
  });

  it("keeps a family's only kind as a child if it has a different name", () => {
    expect(buildKindTree([kind('jobs/standalone', 2)])[0]).toMatchObject({
      prefix: 'jobs/',
      kinds: [{ label: 'standalone' }],
    });
  });

  it('lists keys that do not belong to Quorate last', () => {
    const families = buildKindTree([kind('other', 4), kind('zones', 1), kind('audit', 1)]).map(({ family }) => family);
    expect(families).toEqual(['audit', 'zones', 'other']);
    expect(buildKindTree([kind('other', 4)])[0]?.prefix).toBe('other:');
  });

  it('reports an unknown total size until every size is calculated', () => {
    expect(sumKinds([kind('a', 1), kind('b', 1, null)])).toEqual({ records: 2, bytes: null });
    expect(sumKinds([])).toEqual({ records: 0, bytes: 0 });
  });

  it('chooses a prefix that matches a single-record kind but not kinds with longer names', () => {
    expect(getKindPrefix(kind('access/setup', 1), ['access/setup'])).toBe('access/setup');
    expect(getKindPrefix(kind('audit', 1), ['audit', 'audit-head'])).toBe('audit/');
    expect(getKindPrefix(kind('jobs/standalone', 9), ['jobs/standalone'])).toBe('jobs/standalone/');
  });
});
