import { describe, expect, it } from 'vitest';
import { formatLineage, ORIGINAL_CLUSTER, withNewLineage, withRecoveryLineage, withTakeover } from './lineage';

const hold = { reason: 'restored', message: 'from a.db', sinceMs: 1 } as const;
const confirmation = { by: 'ada', atMs: 2 };

describe('lineage', () => {
  it('starts a new lineage for restored data and records all ancestors', () => {
    const copy = withNewLineage(ORIGINAL_CLUSTER, { lineage: 'g2-aaaaaa', hold, confirmation: null });
    expect(copy).toMatchObject({ lineage: 'g2-aaaaaa', former: [''], hold });
    expect(withNewLineage(copy, { lineage: 'g3-bbbbbb', hold, confirmation: null }).former).toEqual(['', 'g2-aaaaaa']);
  });

  it('keeps the lineage on takeover, unless another cluster uses the same lineage', () => {
    const copy = withNewLineage(ORIGINAL_CLUSTER, { lineage: 'g2-aaaaaa', hold, confirmation: null });
    const takeover = { lineage: 'g2-cccccc', confirmation };
    expect(withTakeover(copy, takeover)).toEqual({ ...copy, hold: null, confirmation });
    expect(withTakeover({ ...copy, hold: { ...hold, reason: 'cloned' } }, takeover)).toMatchObject({
      lineage: 'g2-cccccc',
      former: ['', 'g2-aaaaaa'],
      hold: null,
    });
    const contested = { place: 'p', message: 'n0 writes there', sinceMs: 1 };
    expect(withTakeover({ ...ORIGINAL_CLUSTER, contested }, takeover)).toMatchObject({
      lineage: 'g2-cccccc',
      former: [''],
      contested: null,
    });
  });

  it('starts one new lineage per recovery, and keeps an existing suspension', () => {
    const after = withRecoveryLineage(ORIGINAL_CLUSTER, { generation: 2, random: 'dddddd' });
    expect(after).toMatchObject({ lineage: formatLineage(2, 'dddddd'), former: [''], hold: null });
    expect(withRecoveryLineage(after ?? ORIGINAL_CLUSTER, { generation: 2, random: 'eeeeee' })).toBeUndefined();
    expect(withRecoveryLineage({ ...ORIGINAL_CLUSTER, hold }, { generation: 2, random: 'dddddd' })?.hold).toEqual(hold);
  });
});
