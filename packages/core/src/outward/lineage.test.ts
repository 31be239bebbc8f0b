import { describe, expect, it } from 'vitest';
import { begun, lineageOf, ORIGINAL, recovered, takenOver } from './lineage';

const hold = { why: 'restored', what: 'from a.db', sinceMs: 1 } as const;
const said = { by: 'ada', atMs: 2 };

describe('a line of descent', () => {
  it('begins anew with data of another cluster, and knows all that it comes from', () => {
    const copy = begun(ORIGINAL, { lineage: 'g2-aaaaaa', hold, said: null });
    expect(copy).toMatchObject({ lineage: 'g2-aaaaaa', former: [''], hold });
    expect(begun(copy, { lineage: 'g3-bbbbbb', hold, said: null }).former).toEqual(['', 'g2-aaaaaa']);
  });

  it('goes on when a copy takes over, and begins anew where somebody else has the same one', () => {
    const copy = begun(ORIGINAL, { lineage: 'g2-aaaaaa', hold, said: null });
    const taken = { lineage: 'g2-cccccc', said };
    expect(takenOver(copy, taken)).toEqual({ ...copy, hold: null, said });
    expect(takenOver({ ...copy, hold: { ...hold, why: 'cloned' } }, taken)).toMatchObject({
      lineage: 'g2-cccccc',
      former: ['', 'g2-aaaaaa'],
      hold: null,
    });
    const contested = { place: 'p', what: 'n0 writes there', sinceMs: 1 };
    expect(takenOver({ ...ORIGINAL, contested }, taken)).toMatchObject({
      lineage: 'g2-cccccc',
      former: [''],
      contested: null,
    });
  });

  it('begins anew once with a recovery, which acts at once unless it was held', () => {
    const after = recovered(ORIGINAL, { generation: 2, random: 'dddddd' });
    expect(after).toMatchObject({ lineage: lineageOf(2, 'dddddd'), former: [''], hold: null });
    expect(recovered(after ?? ORIGINAL, { generation: 2, random: 'eeeeee' })).toBeUndefined();
    expect(recovered({ ...ORIGINAL, hold }, { generation: 2, random: 'dddddd' })?.hold).toEqual(hold);
  });
});
